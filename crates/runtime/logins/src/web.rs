//! A client of HTTP/1.1, with limits on time and size. It keeps connections open, and uses no proxy.
//!
//! It follows no redirect: one could send a password to another host. No error quotes a query or a body.

use std::error::Error;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use http_types::header::{CONTENT_TYPE, HOST, USER_AGENT};
use http_types::{HeaderMap, HeaderValue, Request, Response, Uri};
use hyper::body::{Body, Incoming};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::AbortHandle;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::net;

const HEAD_BYTES_MAX: usize = 64 << 10;
const IDLE_CONNECTIONS_MAX: usize = 64;
/// A firewall may have forgotten an older connection, which would then hang.
const IDLE_TIME_MAX: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug)]
pub struct WebLimits {
    /// With the handshake of TLS.
    pub connect: Duration,
    /// From the start to the last byte of the answer.
    pub request: Duration,
    pub body_bytes: usize,
}

pub struct WebAnswer {
    pub status: u16,
    pub headers: HeaderMap,
    pub body: Vec<u8>,
}

pub struct WebClient {
    tls: Arc<ClientConfig>,
    server_name: Option<String>,
    limits: WebLimits,
    /// The last one was used last.
    idle: Mutex<Vec<WebConnection>>,
}

#[derive(Clone, PartialEq, Eq)]
struct WebOrigin {
    is_encrypted: bool,
    host: String,
    port: u16,
}

/// Its socket is closed when it is dropped.
struct WebConnection {
    origin: WebOrigin,
    sender: SendRequest<String>,
    task: AbortHandle,
    used: Instant,
}

impl Drop for WebConnection {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// An absolute URL of HTTP or HTTPS, without a user.
pub fn parse_url(text: &str) -> Result<Uri, String> {
    let url = text.parse().map_err(|error| format!("no URL: {error}"))?;
    WebOrigin::of(&url).map(|_| url)
}

impl WebOrigin {
    fn of(url: &Uri) -> Result<WebOrigin, String> {
        let is_encrypted = match url.scheme_str() {
            Some("https") => true,
            Some("http") => false,
            _ => return Err("a URL must begin with https:// or http://".into()),
        };
        let authority = url.authority().filter(|it| !it.as_str().contains('@'));
        let authority = authority.ok_or("a URL needs a host, and must not have a user")?;
        let port = match authority.port_u16() {
            Some(port) => port,
            None if authority.as_str() != authority.host() => {
                return Err("the port of a URL must be a number up to 65535".into());
            }
            None if is_encrypted => 443,
            None => 80,
        };
        Ok(WebOrigin {
            is_encrypted,
            host: authority.host().to_owned(),
            port,
        })
    }
}

impl WebClient {
    pub fn new(tls: Arc<ClientConfig>, limits: WebLimits) -> WebClient {
        WebClient {
            tls,
            server_name: None,
            limits,
            idle: Mutex::default(),
        }
    }

    /// TLS asks for this name and verifies it, instead of the host.
    pub fn with_server_name(mut self, name: Option<String>) -> WebClient {
        self.server_name = name;
        self
    }

    pub async fn get(&self, url: &Uri) -> Result<WebAnswer, String> {
        let request = Request::get(url).body(String::new());
        self.send(request.map_err(|error| error.to_string())?).await
    }

    /// `form` is encoded already.
    pub async fn post_form(&self, url: &Uri, form: String) -> Result<WebAnswer, String> {
        let request = Request::post(url).header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        let request = request.body(form).map_err(|error| error.to_string())?;
        self.send(request).await
    }

    /// The request has an absolute URL. It is repeated once if a reused connection ends without an answer.
    pub async fn send(&self, mut request: Request<String>) -> Result<WebAnswer, String> {
        let url = std::mem::take(request.uri_mut());
        let origin = WebOrigin::of(&url)?;
        if let Some(path) = url.path_and_query() {
            *request.uri_mut() = path.clone().into();
        }
        let host = url.authority().map(|it| HeaderValue::from_str(it.as_str()));
        let headers = request.headers_mut();
        headers.extend(host.and_then(Result::ok).map(|host| (HOST, host)));
        headers.insert(USER_AGENT, HeaderValue::from_static("Troika"));
        let limit = self.limits.request;
        let answer = timeout(limit, self.exchange(&origin, request)).await;
        let late = |_| Err(format!("no answer within {} ms", limit.as_millis()));
        let answer = answer.unwrap_or_else(late);
        answer.map_err(|why| format!("{}:{}: {why}", origin.host, origin.port))
    }

    async fn exchange(
        &self,
        origin: &WebOrigin,
        request: Request<String>,
    ) -> Result<WebAnswer, String> {
        if let Some(mut connection) = self.take_idle(origin) {
            match connection.ask(request.clone()).await {
                Ok(response) => return self.read(response, connection).await,
                Err(error) if error.is_parse() => return Err(explained(&error)),
                // The server may close an idle connection at any time.
                Err(_) => {}
            }
        }
        let limit = self.limits.connect;
        let connection = timeout(limit, self.connect(origin)).await;
        let late = |_| format!("no connection within {} ms", limit.as_millis());
        let mut connection = connection.map_err(late)??;
        let response = connection.ask(request).await;
        let response = response.map_err(|error| explained(&error))?;
        self.read(response, connection).await
    }

    async fn connect(&self, origin: &WebOrigin) -> Result<WebConnection, String> {
        let socket = net::connect(&origin.host, origin.port).await;
        let socket = socket.map_err(|error| format!("cannot connect: {error}"))?;
        if !origin.is_encrypted {
            return WebConnection::over(socket, origin).await;
        }
        let name = self.server_name.as_ref().unwrap_or(&origin.host);
        let name = ServerName::try_from(name.trim_matches(['[', ']']).to_owned());
        let name = name.map_err(|_| "no certificate can have this name")?;
        let stream = TlsConnector::from(Arc::clone(&self.tls)).connect(name, socket);
        let stream = stream.await;
        let stream = stream.map_err(|error| format!("the TLS handshake has failed: {error}"))?;
        WebConnection::over(stream, origin).await
    }

    async fn read(
        &self,
        response: Response<Incoming>,
        mut connection: WebConnection,
    ) -> Result<WebAnswer, String> {
        let bytes_max = self.limits.body_bytes;
        let too_long = || format!("the answer has more than {bytes_max} bytes");
        let (head, mut incoming) = response.into_parts();
        if incoming.size_hint().lower() > bytes_max as u64 {
            return Err(too_long());
        }
        let mut body = Vec::new();
        while let Some(frame) = poll_fn(|cx| Pin::new(&mut incoming).poll_frame(cx)).await {
            let frame = frame.map_err(|error| explained(&error))?;
            let bytes = frame.into_data().unwrap_or_default();
            if body.len() + bytes.len() > bytes_max {
                return Err(too_long());
            }
            body.extend_from_slice(&bytes);
        }
        connection.used = Instant::now();
        let mut idle = self.idle();
        if idle.len() < IDLE_CONNECTIONS_MAX {
            idle.push(connection);
        }
        Ok(WebAnswer {
            status: head.status.as_u16(),
            headers: head.headers,
            body,
        })
    }

    fn take_idle(&self, origin: &WebOrigin) -> Option<WebConnection> {
        let mut idle = self.idle();
        idle.retain(|it| !it.sender.is_closed() && it.used.elapsed() < IDLE_TIME_MAX);
        let at = idle.iter().rposition(|it| it.origin == *origin)?;
        Some(idle.remove(at))
    }

    fn idle(&self) -> MutexGuard<'_, Vec<WebConnection>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl WebConnection {
    async fn over(
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        origin: &WebOrigin,
    ) -> Result<WebConnection, String> {
        let mut builder = http1::Builder::new();
        builder
            .max_buf_size(HEAD_BYTES_MAX)
            .title_case_headers(true);
        let opened = builder.handshake(TokioIo::new(stream)).await;
        let (sender, connection) = opened.map_err(|error| explained(&error))?;
        Ok(WebConnection {
            origin: origin.clone(),
            sender,
            task: tokio::spawn(connection).abort_handle(),
            used: Instant::now(),
        })
    }

    async fn ask(&mut self, request: Request<String>) -> hyper::Result<Response<Incoming>> {
        self.sender.ready().await?;
        self.sender.send_request(request).await
    }
}

/// With its cause, such as an alert of TLS.
fn explained(error: &hyper::Error) -> String {
    match error.source() {
        Some(cause) => format!("{error}: {cause}"),
        None => error.to_string(),
    }
}
