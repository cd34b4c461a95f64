//! Sends and receives messages, as ActiveMQ's `MessageServlet` does.
//!
//! ```text
//! POST   /api/message/orders?type=queue          body, or the form field `body`
//! GET    /api/message/orders?type=queue&readTimeout=1000
//! ```
//!
//! GET and DELETE take a message and acknowledge it before the client has it, as in ActiveMQ: if the
//! client has gone, the message is lost.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::{RawPathParams, Request, State};
use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, COOKIE, EXPIRES, HeaderName, HeaderValue,
    PRAGMA, SET_COOKIE, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderMap, Method, Response, StatusCode};
use broker::limits_met::Limit;
use gateway::access::BACKEND_SILENT;
use openwire::primitive::{OpenwireValue, PrimitiveLimits, PrimitiveMap};
use openwire::{Destination, Message};

use super::session::{OpenwireFailure, OpenwireSession};
use super::subscribers::{ClientName, Subscriber, SubscriberKey};
use super::text_message::{MessageDefaults, MessageHeaders, parse_number, property_text};
use super::{ActivemqSite, ActivemqUser, hides_page, response, rest, servlet_body};
use crate::service::BODY_BYTES_MAX;

/// Default and limit of `readTimeout`.
const WAIT_MAX: Duration = Duration::from_secs(20);
/// Messages that are read or sent at the same time. They wait while an alarm blocks producers, so
/// they must not keep operators from their work at the management API.
pub(super) const SENDS_MAX: usize = 8;
/// More fields of a form are refused: each needs much more memory than its text.
const FIELDS_MAX: usize = 10_000;
/// Longer names of clients are refused: the server keeps them.
const CLIENT_BYTES_MAX: usize = 255;
const SESSION_COOKIE: &str = "JSESSIONID";
/// Properties beyond this size are left out: clients limit the headers of a response.
const PROPERTY_BYTES_MAX: usize = 16 << 10;
/// A browser must not run a script that it finds in a message.
const FIXED_HEADERS: [(HeaderName, &str); 5] = [
    (CACHE_CONTROL, "no-cache, no-store, must-revalidate"),
    (PRAGMA, "no-cache"),
    (EXPIRES, "Thu, 01 Jan 1970 00:00:00 GMT"),
    (CONTENT_SECURITY_POLICY, "default-src 'none'; sandbox"),
    (X_CONTENT_TYPE_OPTIONS, "nosniff"),
];
/// Parameters that say where a message goes and what is its text.
const OF_REQUEST: [&str; 3] = ["destination", "type", "body"];
const DEFAULTS: MessageDefaults = MessageDefaults {
    persistent: true,
    priority: 5,
};

/// A request that failed. ActiveMQ's servlet answers every exception with status 500.
struct ServletFailure(String);

impl ServletFailure {
    fn new(text: impl Into<String>) -> ServletFailure {
        ServletFailure(text.into())
    }
}

impl From<OpenwireFailure> for ServletFailure {
    fn from(failure: OpenwireFailure) -> ServletFailure {
        ServletFailure(match failure {
            OpenwireFailure::Refused { class, text } => {
                format!("Could not post JMS message: {class}: {text}")
            }
            OpenwireFailure::NoAnswer(error) => format!("Could not post JMS message: {error}"),
        })
    }
}

pub(super) async fn answer(
    State(site): State<Arc<ActivemqSite>>,
    path: RawPathParams,
    request: Request,
) -> Response<Body> {
    let (parts, body) = request.into_parts();
    let user = match site.admit(&parts.headers, &parts.extensions).await {
        Ok(user) => user,
        Err(refusal) => return refusal,
    };
    let Some(user) = user.into_client() else {
        let text = "the broker has no user with this name and password\n";
        return response(StatusCode::FORBIDDEN, text);
    };
    let (query, memory) = (
        parts.uri.query().unwrap_or_default(),
        Arc::clone(&user.memory),
    );
    let mut request = MessageRequest {
        user,
        path: rest(&path),
        parameters: pairs(query.as_bytes()),
        headers: parts.headers,
    };
    let done = match parts.method {
        Method::POST => {
            let max = (
                Limit::fixed("bytes of a message over ActiveMQ's API"),
                BODY_BYTES_MAX,
            );
            let read = site
                .sends
                .read(&request.user.login, &memory, body, max)
                .await;
            match read.inspect_err(|error| request.user.count(error.limit())) {
                Ok((body, _slot)) => request.post(&site, &body).await,
                Err(error) => return error.into_reply().into_response(),
            }
        }
        Method::GET if hides_page(&request.headers) => {
            let text = "a browser may only take messages if it says which page asks\n";
            return response(StatusCode::FORBIDDEN, text);
        }
        Method::GET | Method::DELETE => request.receive(&site).await,
        _ => return response(StatusCode::METHOD_NOT_ALLOWED, ""),
    };
    let done = done.map_err(|ServletFailure(text)| (StatusCode::INTERNAL_SERVER_ERROR, text));
    let undecided = || (StatusCode::SERVICE_UNAVAILABLE, BACKEND_SILENT.to_owned());
    let done = (request.user.login.identity).unless_undecided(done, undecided);
    let answer = done.unwrap_or_else(|(status, text)| response(status, text + "\n"));
    memory.charge_answer(answer).await
}

fn pairs(encoded: &[u8]) -> Vec<(String, String)> {
    form_urlencoded::parse(encoded).into_owned().collect()
}

struct MessageRequest {
    user: ActivemqUser,
    path: String,
    parameters: Vec<(String, String)>,
    headers: HeaderMap,
}

impl MessageRequest {
    fn parameter(&self, name: &str) -> Option<&str> {
        let mut parameters = self.parameters.iter();
        let found = parameters.find(|(known, _)| known == name)?;
        Some(&found.1)
    }

    fn header(&self, name: HeaderName) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    fn number(&self, name: &str) -> Result<Option<i64>, ServletFailure> {
        let number = self.parameter(name).map(parse_number).transpose();
        number.map_err(ServletFailure::new)
    }

    /// The parameter `destination`, or the path with dots instead of slashes.
    fn destination(&self) -> Result<Destination, ServletFailure> {
        let given = self.parameter("destination");
        let name = match given.filter(|name| !name.is_empty()) {
            Some(name) => name.to_owned(),
            None => self.path.replace('/', "."),
        };
        let (prefix, name) = match name.split_once("://") {
            Some((prefix, name)) => (Some(prefix), name),
            None => (None, &*name),
        };
        let is_topic = match prefix {
            Some("topic") => true,
            Some("queue" | "channel") => false,
            _ => self
                .parameter("type")
                .is_none_or(|kind| kind.eq_ignore_ascii_case("topic")),
        };
        match (name, is_topic) {
            ("", _) => Err(ServletFailure::new(
                "No JMS Destination specified for this request",
            )),
            (name, true) => Ok(Destination::topic(name)),
            (name, false) => Ok(Destination::queue(name)),
        }
    }

    /// Which client has sent the request, if it says so.
    fn client(&self) -> Result<Option<ClientName>, ServletFailure> {
        let client = match self.parameter("clientId") {
            Some(id) => Some(ClientName::Chosen(id.to_owned())),
            None => self
                .header(COOKIE)
                .and_then(session_cookie)
                .map(|id| ClientName::Cookie(id.to_owned())),
        };
        match &client {
            Some(ClientName::Chosen(id) | ClientName::Cookie(id))
                if id.len() > CLIENT_BYTES_MAX =>
            {
                self.user.count(Some(Limit::NAME));
                Err(ServletFailure::new("the name of the client is too long"))
            }
            _ => Ok(client),
        }
    }

    fn key(&self, client: ClientName) -> SubscriberKey {
        SubscriberKey {
            user: self.user.login.identity.id().to_string(),
            client,
        }
    }

    async fn post(
        &mut self,
        site: &ActivemqSite,
        body: &Bytes,
    ) -> Result<Response<Body>, ServletFailure> {
        let content_type = self.header(CONTENT_TYPE).map(str::to_owned);
        let is_form = servlet_body::is_form(content_type.as_deref(), body);
        if is_form {
            if body.iter().filter(|byte| **byte == b'&').count() >= FIELDS_MAX {
                self.user
                    .count(Some(Limit::fixed("fields of an HTTP form")));
                return Err(ServletFailure::new("the form has too many fields"));
            }
            self.parameters.extend(pairs(body));
        }
        if self.parameter("action") == Some("unsubscribe")
            && let Some(client @ ClientName::Chosen(_)) = self.client()?
        {
            site.subscribers.remove(&self.key(client));
            return Ok(response(StatusCode::OK, ""));
        }
        let destination = self.destination()?;
        let text = self.parameter("body");
        let message = self.message_headers();
        let message = message.message(destination, text.unwrap_or_default(), DEFAULTS);
        let mut message = message.map_err(ServletFailure)?;
        if text.is_none() && !is_form {
            let (kind, content) = servlet_body::posted(content_type.as_deref(), body);
            (message.kind, message.content) = (kind, Some(content.into()));
        }
        let session = OpenwireSession::open_sender(&self.user).await?;
        if let Some((limit, text)) = &self.user.block {
            self.user.count(Some(*limit));
            return Ok(response(
                StatusCode::SERVICE_UNAVAILABLE,
                format!("{text}\n"),
            ));
        }
        let id = session.send(&self.user, message).await?;
        let mut sent = response(StatusCode::OK, "Message sent");
        if let Ok(id) = HeaderValue::from_str(&id) {
            let name = HeaderName::from_static("messageid");
            sent.headers_mut().insert(name, id);
        }
        Ok(sent)
    }

    /// All other parameters are text properties. One that is given twice is left out.
    fn message_headers(&self) -> MessageHeaders {
        let mut values: BTreeMap<&str, Option<&str>> = BTreeMap::new();
        for (name, value) in &self.parameters {
            let known = values.entry(name);
            known
                .and_modify(|known| *known = None)
                .or_insert(Some(value));
        }
        let values = values.into_iter().filter_map(|(name, value)| {
            let is_header = !OF_REQUEST.contains(&name);
            let value = value.filter(|_| is_header)?;
            Some((name.to_owned(), OpenwireValue::String(value.into())))
        });
        MessageHeaders(values.collect())
    }

    async fn receive(&self, site: &ActivemqSite) -> Result<Response<Body>, ServletFailure> {
        let source = self.destination()?;
        let wait = match self.number("readTimeout")? {
            Some(millis @ 0..) => Duration::from_millis(millis as u64).min(WAIT_MAX),
            Some(_) | None => WAIT_MAX,
        };
        if source.kind.is_topic() {
            return self.receive_from_topic(site, &source, wait).await;
        }
        let mut session = OpenwireSession::open(&self.user).await?;
        let selector = self.header(HeaderName::from_static("selector"));
        let consumer = session.consume(&source, selector).await?;
        self.take(&mut session, &consumer, &source, wait).await
    }

    /// The subscription stays for the next request of the client.
    async fn receive_from_topic(
        &self,
        site: &ActivemqSite,
        source: &Destination,
        wait: Duration,
    ) -> Result<Response<Body>, ServletFailure> {
        let known = self.client()?;
        let given = match &known {
            Some(_) => None,
            None => Some(random_name()?),
        };
        let new = given.clone().map(ClientName::Cookie);
        let client = known.or(new).expect("one of both");
        let key = self.key(client);
        self.user.count(site.subscribers.limit_met(&key));
        let Some((taken, subscriber)) = site.subscribers.take(key) else {
            let text = "Concurrent access to consumer is not supported";
            return Err(ServletFailure::new(text));
        };
        let mut subscriber = match subscriber {
            Some(subscriber) => subscriber,
            None => Subscriber::new(OpenwireSession::open(&self.user).await?),
        };
        let consumer = match subscriber.consumer(source) {
            Some(consumer) => consumer,
            None => {
                let selector = self.header(HeaderName::from_static("selector"));
                let consumer = subscriber.session.consume(source, selector).await?;
                if !subscriber.add(source, &consumer) {
                    self.user
                        .count(Some(Limit::fixed("topics of an HTTP client")));
                    return Err(ServletFailure::new("the client has too many topics"));
                }
                consumer
            }
        };
        let mut received = self
            .take(&mut subscriber.session, &consumer, source, wait)
            .await?;
        if self.parameter("oneShot") == Some("true")
            && let Some(consumer) = subscriber.remove(source)
        {
            subscriber.session.close_consumer(consumer).await?;
        }
        if !subscriber.is_empty() {
            taken.keep(subscriber);
            let cookie = given.map(|id| format!("{SESSION_COOKIE}={id};Path=/api;HttpOnly"));
            if let Some(Ok(cookie)) = cookie.map(HeaderValue::try_from) {
                received.headers_mut().insert(SET_COOKIE, cookie);
            }
        }
        Ok(received)
    }

    /// Takes one message.
    async fn take(
        &self,
        session: &mut OpenwireSession,
        consumer: &openwire::ConsumerId,
        source: &Destination,
        wait: Duration,
    ) -> Result<Response<Body>, ServletFailure> {
        let format = if self.parameter("xml") == Some("true") {
            Some(servlet_body::XML)
        } else if self.parameter("json") == Some("true") {
            Some(servlet_body::JSON)
        } else {
            None
        };
        self.user.memory.await_read_answers().await;
        session.charge_input(&self.user.memory);
        let pulled = session.pull(consumer, source, wait, |message, _| shown(message, format));
        let Some((id, received)) = pulled.await? else {
            return Ok(response(StatusCode::NO_CONTENT, ""));
        };
        let received = received?;
        session.acknowledge(consumer, source, id).await?;
        Ok(received)
    }
}

/// The value of the cookie that the server has given.
fn session_cookie(cookies: &str) -> Option<&str> {
    let mut cookies = cookies.split(';').map(str::trim);
    cookies.find_map(|cookie| {
        let (name, value) = cookie.split_once('=')?;
        (name == SESSION_COOKIE).then_some(value)
    })
}

fn random_name() -> Result<String, ServletFailure> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| ServletFailure::new(error.to_string()))?;
    Ok(format!("{:032x}", u128::from_be_bytes(bytes)))
}

/// The message as a response: its body, with id, destination and properties as headers.
fn shown(
    message: &Message<'_>,
    format: Option<&'static str>,
) -> Result<Response<Body>, ServletFailure> {
    let (own_format, body) =
        servlet_body::taken(message).map_err(|error| ServletFailure::new(error.to_string()))?;
    let format = format.unwrap_or(own_format);
    let mut response = response(StatusCode::OK, body);
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(format));
    for (name, value) in FIXED_HEADERS {
        headers.insert(name, HeaderValue::from_static(value));
    }
    if let Some(destination) = &message.destination {
        add_header(headers, "destination", &destination.to_string());
    }
    if let Some(id) = &message.message_id {
        add_header(headers, "id", &id.to_string());
    }
    let properties = message.marshalled_properties.as_deref().unwrap_or_default();
    let entries = PrimitiveMap::parse(properties, PrimitiveLimits::default());
    let mut room = PROPERTY_BYTES_MAX;
    for (name, value) in entries.into_iter().flatten().flatten() {
        let Some((name, value)) = name.as_str().zip(property_text(value)) else {
            continue;
        };
        let size = name.len() + value.len();
        if size <= room && may_be_header(name) {
            room -= size;
            add_header(headers, name, &value);
        }
    }
    Ok(response)
}

/// A value that no header can have is left out. An earlier header stays.
fn add_header(headers: &mut HeaderMap, name: &str, value: &str) {
    let value = HeaderValue::from_bytes(value.as_bytes());
    if let (Ok(name), Ok(value)) = (HeaderName::try_from(name), value) {
        headers.entry(name).or_insert(value);
    }
}

/// Producers choose the names of properties, so they must not change how the response is read. JMS
/// allows no hyphens in them.
fn may_be_header(property: &str) -> bool {
    const WITH_EFFECT: [&str; 7] = [
        "connection",
        "link",
        "location",
        "refresh",
        "te",
        "trailer",
        "upgrade",
    ];
    let has_effect = |name: &&str| property.eq_ignore_ascii_case(name);
    !property.contains('-') && !WITH_EFFECT.iter().any(has_effect)
}
