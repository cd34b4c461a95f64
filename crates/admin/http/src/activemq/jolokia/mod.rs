//! Jolokia: MBeans over HTTP, as ActiveMQ's monitoring tools and scripts read them.
//!
//! [`request`] → [`read`], [`list`] or [`execute`] → value, or error. The HTTP status is always 200.
//!
//! Caveats: there are no MBeans of the Java machine and of producers. Attributes
//! cannot be written, and answers have no stack traces.

mod execute;
mod list;
mod read;
mod request;
mod room;

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{RawPathParams, Request, State};
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderValue, ORIGIN, REFERER};
use axum::http::{Method, Response, StatusCode};
use broker::limits_met::Limit;
use declarations::activemq::names::ACTIVEMQ_VERSION;
use engine::clock::since_1970;
use serde_json::{Value, json};
use tokio::task::spawn_blocking;

use super::mbeans::{JmxBudget, JmxFailure, MbeanServer};
use super::{ActivemqSite, ActivemqUser, response, rest};
use crate::service::failed;
use request::JolokiaRequest;
use room::AnswerRoom;

/// The version of Jolokia in ActiveMQ 5.18, and that of its protocol.
const AGENT_VERSION: &str = "1.7.1";
const PROTOCOL_VERSION: &str = "7.2";
/// The maximum size of a POST. Parsed JSON needs up to 16 times as much.
const REQUEST_BYTES_MAX: usize = 1 << 20;
/// Requests in one POST.
const BULK_MAX: usize = 1000;
/// Their answers are made in memory. A value that does not fit is refused, and so are later requests.
const ANSWERS_BYTES_MAX: usize = 64 << 20;
/// A value is copied into the one that contains it.
const TEXT_COPIES: usize = 2;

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
    let Some(origin) = parts.headers.get(ORIGIN).or(parts.headers.get(REFERER)) else {
        let text = "Origin null is not allowed to call this agent";
        return reply(JmxFailure::forbidden(text).json().to_string());
    };
    let (address, origin) = (user.peer.remote.ip(), origin.to_str().unwrap_or_default());
    if let Err(failure) = user
        .node
        .jolokia
        .check_client(address, parts.method.as_str(), origin)
    {
        return reply(failure.json().to_string());
    }
    let query = form_urlencoded::parse(parts.uri.query().unwrap_or_default().as_bytes());
    let query: Vec<_> = query.into_owned().collect();
    let memory = Arc::clone(&user.memory);
    let answered = match parts.method {
        Method::GET => {
            let request = JolokiaRequest::of_path(&rest(&path), &query);
            let slots = match &request {
                // It can take as long as one with a body.
                Ok(JolokiaRequest::Execute { .. }) => &site.api.bodies,
                _ => &site.api.lookups,
            };
            let slot = slots.begin(&user.login, &memory).await;
            let answer = move || {
                let _slot = slot;
                let admits = |bytes: usize| user.memory.admits_answer(TEXT_COPIES * bytes);
                JolokiaAgent::new(&user, &JmxBudget::default(), &admits).handle(request)
            };
            spawn_blocking(answer).await
        }
        Method::POST => {
            let max = (
                Limit::fixed("bytes of a Jolokia request"),
                REQUEST_BYTES_MAX,
            );
            let read = site.api.bodies.read(&user.login, &memory, body, max).await;
            let (body, slot) = match read.inspect_err(|error| user.count(error.limit())) {
                Ok(read) => read,
                Err(error) => return error.into_reply().into_response(),
            };
            let answer = move || {
                let _slot = slot;
                let admits = |bytes: usize| user.memory.admits_answer(TEXT_COPIES * bytes);
                JolokiaAgent::new(&user, &JmxBudget::default(), &admits).handle_json(&body, &query)
            };
            spawn_blocking(answer).await
        }
        _ => return response(StatusCode::METHOD_NOT_ALLOWED, ""),
    };
    match answered {
        Ok(answer) => memory.charge_answer(reply(answer)).await,
        Err(error) => failed(error).into_reply().into_response(),
    }
}

/// Errors, too, have HTTP status 200.
fn reply(answer: String) -> Response<Body> {
    let mut reply = response(StatusCode::OK, answer);
    let headers = reply.headers_mut();
    let text = HeaderValue::from_static("text/plain;charset=utf-8");
    headers.insert(CONTENT_TYPE, text);
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    reply
}

/// Answers the requests of one HTTP request.
struct JolokiaAgent<'r> {
    user: &'r ActivemqUser,
    budget: &'r JmxBudget,
    /// Requests share it until an operation may have changed something.
    server: Option<MbeanServer<'r>>,
    room: AnswerRoom<'r>,
}

impl<'r> JolokiaAgent<'r> {
    fn new(
        user: &'r ActivemqUser,
        budget: &'r JmxBudget,
        admits: &'r dyn Fn(usize) -> bool,
    ) -> JolokiaAgent<'r> {
        JolokiaAgent {
            user,
            budget,
            server: None,
            room: AnswerRoom::new(ANSWERS_BYTES_MAX, admits),
        }
    }

    /// Answers one request, or an array of them.
    fn handle_json(&mut self, body: &[u8], query: &[(String, String)]) -> String {
        let invalid = match serde_json::from_slice(body) {
            Ok(Value::Array(requests)) if requests.len() > BULK_MAX => {
                self.user
                    .count(Some(Limit::fixed("Jolokia requests at once")));
                format!("more than {BULK_MAX} requests at once")
            }
            Ok(Value::Array(requests)) => return self.handle_all(&requests, query),
            Ok(Value::Object(fields)) => {
                return self.handle(JolokiaRequest::of_json(&fields, query));
            }
            Ok(other) => format!("Invalid JSON Request {other}"),
            Err(error) => format!("Invalid JSON request: {error}"),
        };
        JmxFailure::illegal_argument(invalid).json().to_string()
    }

    /// An array with the answer to each request.
    fn handle_all(&mut self, requests: &[Value], query: &[(String, String)]) -> String {
        let mut text = String::from("[");
        for (number, request) in requests.iter().enumerate() {
            if number > 0 {
                text.push(',');
            }
            self.room.bytes = (self.room.bytes).min(ANSWERS_BYTES_MAX.saturating_sub(text.len()));
            self.room.earlier_bytes = text.len();
            text += &self.handle(match request {
                _ if self.room.bytes == 0 => Err(JmxFailure::unsupported(
                    "the answers before this one are too large",
                )),
                Value::Object(fields) => JolokiaRequest::of_json(fields, query),
                other => Err(JmxFailure::illegal_argument(format!(
                    "Not a request within the list of requests. Expected map, but found: {other}"
                ))),
            });
        }
        text.push(']');
        text
    }

    fn handle(&mut self, request: Result<JolokiaRequest, JmxFailure>) -> String {
        let request = match request {
            Ok(request) => request,
            Err(failure) => {
                self.user.count(failure.limit);
                return failure.json().to_string();
            }
        };
        // After a missing answer, no further request of an array is executed.
        let user = self.user;
        let decided = |value| (user.login.identity).unless_undecided(value, JmxFailure::undecided);
        match decided(Ok(String::new())).and_then(|_| decided(self.value(&request))) {
            Ok(mut text) => {
                let (request, seconds) = (request.json(), since_1970().as_secs());
                let head =
                    format!(r#"{{"request":{request},"status":200,"timestamp":{seconds},"value":"#);
                text.insert_str(0, &head);
                text + "}"
            }
            Err(failure) => {
                self.user.count(failure.limit);
                if room::is_exceeded(&failure) {
                    // It was made up to the limit. A thousand such values must not be.
                    self.room.bytes = 0;
                }
                let mut answer = failure.json();
                answer["request"] = request.json();
                answer.to_string()
            }
        }
    }

    /// As JSON.
    fn value(&mut self, request: &JolokiaRequest) -> Result<String, JmxFailure> {
        let policy = &self.user.node.jolokia;
        match request {
            JolokiaRequest::Version => policy.check_command("version")?,
            JolokiaRequest::Search(_) => policy.check_command("search")?,
            JolokiaRequest::List { .. } => policy.check_command("list")?,
            // These are checked for each attribute and operation.
            JolokiaRequest::Read(_) | JolokiaRequest::Execute { .. } => {}
        }
        let server = match self.server.take() {
            Some(server) => server,
            None => MbeanServer::open(self.user, self.budget)?,
        };
        let room = self.room;
        let value = match request {
            JolokiaRequest::Version => room.value(&json!({
                "agent": AGENT_VERSION,
                "protocol": PROTOCOL_VERSION,
                "info": { "product": "activemq", "vendor": "Apache", "version": ACTIVEMQ_VERSION },
                "config": {},
            })),
            JolokiaRequest::Search(pattern) => server.find(pattern).and_then(|found| {
                let names = found
                    .iter()
                    .map(|mbean| mbean.object_name(&server).canonical());
                room.array(names.map(|name| Value::from(name).to_string()))
            }),
            JolokiaRequest::Read(read) => read.value(&server, room),
            JolokiaRequest::List { path, depth_max } => list::at(&server, path, *depth_max, room),
            JolokiaRequest::Execute {
                mbean,
                operation,
                arguments,
            } => {
                // It is done, so its result is not refused. Operations limit their own.
                let result = execute::execute(&server, mbean, operation, arguments)?;
                return Ok(result.to_string());
            }
        };
        self.server = Some(server);
        value
    }
}
