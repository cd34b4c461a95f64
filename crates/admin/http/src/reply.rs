//! Answers of the HTTP API, with RabbitMQ's status codes.

mod error;

use std::marker::PhantomData;
use std::sync::OnceLock;

use api::field;
use api::json::to_json;
use api::rabbitmq::{HealthCheck, HealthStatus, RabbitError};
use api::schema::{AnswerLines, BodyShape, Described, EventStream, PlainText, RowList};
use axum::body::{Body, Bytes};
use axum::http::header::{
    ALLOW, CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_TYPE, ETAG, HeaderName, HeaderValue,
    LOCATION, SET_COOKIE, VARY, WARNING,
};
use axum::http::{Response, StatusCode};
use serde::Serialize;
use serde_json::Value;

use super::columns::Columns;
use super::events::{self, OpenPage};
use super::warnings::RequestWarnings;
pub(super) use error::ApiError;

pub(super) const JSON: &str = "application/json";

pub(super) type ApiResult<T = ()> = Result<ApiReply<T>, ApiError>;

/// A reply whose body is a `T`. The description of a route has this type, so a reply is made only from
/// a value of it.
pub(super) struct ApiReply<T = ()>(EncodedReply, PhantomData<T>);

#[derive(Debug)]
pub(super) struct EncodedReply {
    status: StatusCode,
    headers: Vec<(HeaderName, HeaderValue)>,
    body: ReplyBody,
}

#[derive(Debug)]
enum ReplyBody {
    Whole(Vec<u8>),
    Constant(&'static [u8]),
    /// One line for each change, until the client leaves.
    Events(OpenPage),
}

impl From<ReplyBody> for Body {
    fn from(body: ReplyBody) -> Body {
        match body {
            // The answer may wait long for its client, and only its length is charged.
            ReplyBody::Whole(bytes) => Body::from(Bytes::from(bytes.into_boxed_slice())),
            ReplyBody::Constant(bytes) => Body::from(bytes),
            ReplyBody::Events(page) => Body::from_stream(events::lines(page)),
        }
    }
}

pub(super) fn encode(answer: &Value) -> Vec<u8> {
    serde_json::to_vec(answer).expect("a buffer accepts everything")
}

/// An answer that never changes, encoded at its first use.
pub(super) struct ConstantAnswer<T> {
    make: fn() -> T,
    text: OnceLock<Vec<u8>>,
}

impl<T: Serialize> ConstantAnswer<T> {
    pub const fn new(make: fn() -> T) -> ConstantAnswer<T> {
        ConstantAnswer {
            make,
            text: OnceLock::new(),
        }
    }

    pub fn reply(&'static self) -> ApiReply<T> {
        let text = self.text.get_or_init(|| encode(&to_json(&(self.make)())));
        ApiReply::of(EncodedReply {
            body: ReplyBody::Constant(text),
            ..EncodedReply::json_text(Vec::new())
        })
    }
}

/// A list that is encoded item by item, because items need much less memory as text.
pub(super) struct EncodedList<T> {
    /// Without the closing bracket.
    text: Vec<u8>,
    items: PhantomData<T>,
}

impl<T: Serialize> EncodedList<T> {
    pub fn new() -> EncodedList<T> {
        EncodedList {
            text: vec![b'['],
            items: PhantomData,
        }
    }

    pub fn push(&mut self, item: &T) {
        if self.text.len() > 1 {
            self.text.push(b',');
        }
        self.text.append(&mut encode(&to_json(item)));
    }

    pub fn bytes(&self) -> usize {
        self.text.len()
    }

    pub fn into_reply(mut self) -> ApiReply<Vec<T>> {
        self.text.push(b']');
        ApiReply::of(EncodedReply::json_text(self.text))
    }
}

impl ApiReply {
    /// The object exists since this request.
    pub fn created() -> ApiReply {
        ApiReply::of(EncodedReply::empty(StatusCode::CREATED))
    }

    /// `location` is relative to the path of the request.
    pub fn created_at(location: &str) -> ApiReply {
        ApiReply::of(ApiReply::created().0.with(LOCATION, location))
    }

    pub fn done() -> ApiReply {
        ApiReply::of(EncodedReply::empty(StatusCode::NO_CONTENT))
    }

    /// The reply to a PUT.
    pub fn put(is_new: bool) -> ApiReply {
        match is_new {
            true => ApiReply::created(),
            false => ApiReply::done(),
        }
    }
}

impl<T> ApiReply<T> {
    fn of(reply: EncodedReply) -> ApiReply<T> {
        ApiReply(reply, PhantomData)
    }

    pub fn with_status(mut self, status: StatusCode) -> ApiReply<T> {
        self.0.status = status;
        self
    }

    /// 503 instead of the answer.
    pub fn failed(check: &HealthCheck) -> ApiReply<T> {
        ApiReply::of(EncodedReply::json(
            StatusCode::SERVICE_UNAVAILABLE,
            &to_json(check),
        ))
    }

    /// Browsers store the body under this name.
    pub fn download(self, name: &str) -> ApiReply<T> {
        let name = name.replace(['"', '\\'], "");
        let disposition = format!("attachment; filename=\"{name}\"");
        ApiReply::of(self.0.with(CONTENT_DISPOSITION, &disposition))
    }

    pub fn with_cookie(self, cookie: &str) -> ApiReply<T> {
        ApiReply::of(self.0.with(SET_COOKIE, cookie))
    }

    /// A reply in JSON, without its body.
    pub fn json_head() -> ApiReply<T> {
        ApiReply::of(EncodedReply::json_text(Vec::new()))
    }

    /// For an [`AnswerWriter`](super::answer_writer::AnswerWriter), which has encoded a `T`.
    pub fn with_text(mut self, text: Vec<u8>) -> ApiReply<T> {
        self.0.body = ReplyBody::Whole(text);
        self
    }

    /// The status and the headers of this reply, with another body.
    pub fn response_with(&self, body: Body) -> Response<Body> {
        let head = EncodedReply {
            headers: self.0.headers.clone(),
            ..EncodedReply::empty(self.0.status)
        };
        head.into_response().map(|_| body)
    }

    pub fn encoded(self) -> EncodedReply {
        self.0
    }
}

impl<T: Serialize> ApiReply<T> {
    pub fn json(answer: &T) -> ApiReply<T> {
        ApiReply::selected(answer, &Columns::default())
    }

    /// Only some fields of the answer.
    pub fn selected(answer: &T, columns: &Columns) -> ApiReply<T> {
        ApiReply::of(EncodedReply::json(
            StatusCode::OK,
            &columns.select(to_json(answer)),
        ))
    }

    /// For people to read.
    pub fn indented(answer: &T) -> ApiReply<T> {
        let text = format!("{:#}", to_json(answer));
        ApiReply::of(EncodedReply::json_text(text.into_bytes()))
    }

    /// A part of the work was not done. The result says which one.
    pub fn incomplete(reason: &str, result: &T) -> ApiReply<T> {
        let mut result = to_json(result);
        result[field!(RabbitError, error)] = "incomplete".into();
        result[field!(RabbitError, reason)] = reason.into();
        ApiReply::of(EncodedReply::json(StatusCode::CONFLICT, &result))
    }
}

impl<T: Serialize> ApiReply<Option<T>> {
    /// 204 without an answer.
    pub fn optional(answer: Option<T>) -> ApiReply<Option<T>> {
        ApiReply::of(answer.map_or_else(|| ApiReply::done().0, |answer| ApiReply::json(&answer).0))
    }
}

/// The sorted rows of a [list](super::list), whose code is the same for all types.
pub(super) struct EncodedRows;

impl ApiReply<EncodedRows> {
    pub fn into_rows<Row>(self) -> ApiReply<RowList<Row>> {
        ApiReply::of(self.0)
    }
}

impl ApiReply<HealthCheck> {
    pub fn health(check: &HealthCheck) -> ApiReply<HealthCheck> {
        match check.status {
            HealthStatus::Ok => ApiReply::json(check),
            HealthStatus::Failed => ApiReply::failed(check),
        }
    }
}

impl ApiReply<EventStream> {
    pub fn events(page: OpenPage) -> ApiReply<EventStream> {
        ApiReply::of(EncodedReply::new(
            EventStream::SHAPE,
            ReplyBody::Events(page),
        ))
    }
}

impl ApiReply<PlainText> {
    pub fn text(body: String) -> ApiReply<PlainText> {
        ApiReply::of(EncodedReply::new(
            PlainText::SHAPE,
            ReplyBody::Whole(body.into_bytes()),
        ))
    }
}

impl ApiReply<AnswerLines> {
    /// The reply without its body.
    pub fn lines_head() -> ApiReply<AnswerLines> {
        ApiReply::of(EncodedReply::new(
            AnswerLines::SHAPE,
            ReplyBody::Whole(Vec::new()),
        ))
    }
}

impl EncodedReply {
    fn empty(status: StatusCode) -> EncodedReply {
        EncodedReply {
            status,
            headers: Vec::new(),
            body: ReplyBody::Whole(Vec::new()),
        }
    }

    fn new(shape: BodyShape, body: ReplyBody) -> EncodedReply {
        let media_type = match shape {
            BodyShape::Media(name) => name,
            _ => JSON,
        };
        EncodedReply {
            status: StatusCode::OK,
            headers: vec![(CONTENT_TYPE, HeaderValue::from_static(media_type))],
            body,
        }
    }

    fn json_text(text: Vec<u8>) -> EncodedReply {
        EncodedReply::new(BodyShape::Object, ReplyBody::Whole(text))
    }

    fn json(status: StatusCode, answer: &Value) -> EncodedReply {
        EncodedReply {
            status,
            ..EncodedReply::json_text(encode(answer))
        }
    }

    /// The methods of a route.
    pub fn options(allowed: &str) -> EncodedReply {
        EncodedReply::empty(StatusCode::OK).with(ALLOW, allowed)
    }

    pub fn method_not_allowed(allowed: &str) -> EncodedReply {
        EncodedReply::empty(StatusCode::METHOD_NOT_ALLOWED).with(ALLOW, allowed)
    }

    pub fn with_warnings(self, warnings: RequestWarnings) -> EncodedReply {
        let headers = warnings.into_headers();
        headers.fold(self, |reply, text| reply.with(WARNING, &text))
    }

    pub fn with_version(self, version: Option<String>) -> EncodedReply {
        match version {
            Some(version) => self.with(ETAG, &format!("\"{version}\"")),
            None => self,
        }
    }

    /// A value that no header can have is left out.
    fn with(mut self, name: HeaderName, value: &str) -> EncodedReply {
        if let Ok(value) = HeaderValue::from_str(value) {
            self.headers.push((name, value));
        }
        self
    }

    pub fn into_response(self) -> Response<Body> {
        let mut response = Response::new(Body::from(self.body));
        *response.status_mut() = self.status;
        let headers = response.headers_mut();
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
        headers.insert(VARY, HeaderValue::from_static("accept-encoding, origin"));
        headers.extend(self.headers);
        response
    }
}
