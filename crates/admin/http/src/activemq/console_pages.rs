//! Leads from the pages of ActiveMQ's web console to those of Troika's.

use axum::body::Body;
use axum::http::header::{HOST, HeaderMap, HeaderValue, LOCATION};
use axum::http::{Method, Response, StatusCode, Uri};
use config::{ListenerName, ServerConfig};
use server::parts::HttpPort;

use super::response;
use crate::request::host_name;

/// Pages that show the same.
const PAGES: [(&str, &str); 5] = [
    ("/admin/queues.jsp", "#/queues?kind=queue"),
    ("/admin/topics.jsp", "#/queues?kind=topic"),
    ("/admin/subscribers.jsp", "#/queues?kind=subscription"),
    ("/admin/connections.jsp", "#/connections"),
    ("/admin/browse.jsp", "#/messages"),
];

/// Where the console is, apart from the name of the host.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ConsolePort {
    /// Firewalls and compose files for ActiveMQ open no other port.
    Same,
    /// The operator has restricted the management port more than ActiveMQ's.
    Other { scheme: &'static str, port: u16 },
}

impl ConsolePort {
    /// Of other ports, it prefers the usual one, which may require TLS, too.
    pub fn find(config: &ServerConfig, ports: &[HttpPort]) -> Option<ConsolePort> {
        if config.has_console_at_activemq_port() {
            return Some(ConsolePort::Same);
        }
        let find = |name| {
            let port = ports.iter().find(|port| port.name == name)?;
            let scheme = port.tls.as_ref().map_or("http", |_| "https");
            let port = port.number();
            Some(ConsolePort::Other { scheme, port })
        };
        find(ListenerName::Management).or_else(|| find(ListenerName::ManagementTls))
    }

    /// Answers what no other route does.
    pub fn answer(self, method: &Method, uri: &Uri, headers: &HeaderMap) -> Response<Body> {
        let location = match *method {
            Method::GET | Method::HEAD => self.location(uri.path(), headers),
            _ => None,
        };
        let Some(location) = location else {
            return response(StatusCode::NOT_FOUND, "");
        };
        let mut reply = response(StatusCode::FOUND, "");
        reply.headers_mut().insert(LOCATION, location);
        reply
    }

    fn location(self, path: &str, headers: &HeaderMap) -> Option<HeaderValue> {
        let is_console =
            matches!(path, "/" | "/index.html" | "/admin") || path.starts_with("/admin/");
        let origin = match self {
            _ if !is_console => return None,
            ConsolePort::Same => String::new(),
            ConsolePort::Other { scheme, port } => {
                let host = headers.get(HOST)?.to_str().ok()?;
                format!("{scheme}://{}:{port}", host_name(host))
            }
        };
        let page = PAGES.iter().find(|(old, _)| *old == path);
        let page = page.map_or("", |(_, page)| page);
        HeaderValue::try_from(format!("{origin}/{page}")).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_browser_is_led_to_the_console() {
        let console = ConsolePort::Other {
            scheme: "http",
            port: 15672,
        };
        for (method, path, location) in [
            (Method::GET, "/", Some("http://[::1]:15672/")),
            (Method::GET, "/admin", Some("http://[::1]:15672/")),
            (
                Method::GET,
                "/admin/queues.jsp",
                Some("http://[::1]:15672/#/queues?kind=queue"),
            ),
            (Method::GET, "/api/other", None),
            // A purge, in ActiveMQ.
            (Method::POST, "/admin/purgeDestination.action", None),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(HOST, HeaderValue::from_static("[::1]:8161"));
            let reply = console.answer(&method, &Uri::from_static(path), &headers);
            let found = reply.headers().get(LOCATION);
            let found = found.map(|location| location.to_str().unwrap());
            assert_eq!(found, location, "{path}");
        }
    }
}
