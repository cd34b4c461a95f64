//! The headers of a call.

use std::rc::Rc;

use http_types::{HeaderMap, HeaderValue};
use remoting::grpc::{SIGNED_DATE, date_signature, is_date_signed_with};
use remoting::outgoing::AccessKeys;
use remoting::signature::{ACCESS_KEY, SIGNATURE};
use remoting::{FrameWriter, Language};

use crate::call_slots::WeakCallSlot;
use crate::limits;
use crate::proto::{Status, code};

/// Of the client id, the authorization and the date. Together they fit a frame of an unauthenticated peer.
const HEADER_BYTES_MAX: usize = 512;
/// The user of a call whose credentials no broker checks.
pub const ANONYMOUS: &str = "anonymous";

#[derive(Clone, Debug)]
pub struct CallMetadata {
    pub client_id: String,
    pub language: Language,
    /// How long the client waits for the answer.
    pub timeout_ms: Option<i64>,
    pub signature: Option<CallSignature>,
    /// Whom the signature, or its absence, stands for. `None` until the call is admitted.
    pub user: Option<Rc<str>>,
    /// Each request of the call holds it.
    pub(crate) slot: WeakCallSlot,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CallSignature {
    pub access_key: String,
    date: String,
    hex: String,
}

/// The first value of a name in lower case. A call has few headers, so this is faster than to hash the name.
pub fn header<'h>(headers: &'h HeaderMap, name: &str) -> Option<&'h HeaderValue> {
    let found = headers.iter().find(|(key, _)| key.as_str() == name);
    found.map(|(_, value)| value)
}

impl CallMetadata {
    pub fn of(headers: &HeaderMap) -> Result<CallMetadata, Status> {
        let text = |name: &str| {
            let value = header(headers, name).map(|value| value.as_bytes());
            let value = value.filter(|value| value.len() <= HEADER_BYTES_MAX);
            value.and_then(|value| str::from_utf8(value).ok())
        };
        let is_long =
            |name: &str| header(headers, name).is_some_and(|it| it.len() > HEADER_BYTES_MAX);
        let client_id = text("x-mq-client-id").filter(|id| !id.trim().is_empty());
        let client_id = client_id.ok_or_else(|| {
            let message = format!(
                "client id cannot be empty: x-mq-client-id must have 1 to {HEADER_BYTES_MAX} bytes"
            );
            Status::new(code::CLIENT_ID_REQUIRED, message)
                .at_if(is_long("x-mq-client-id"), limits::HEADER)
        })?;
        let is_signed = header(headers, "authorization").is_some_and(|value| !value.is_empty());
        let signature = match is_signed {
            true => {
                let parts = text("authorization").zip(text("x-mq-date-time"));
                let parsed = parts.and_then(|(text, date)| CallSignature::parse(text, date));
                let message = "authorization or x-mq-date-time is malformed";
                Some(parsed.ok_or_else(|| {
                    let is_long = is_long("authorization") || is_long("x-mq-date-time");
                    Status::new(code::UNAUTHORIZED, message).at_if(is_long, limits::HEADER)
                })?)
            }
            false => None,
        };
        Ok(CallMetadata {
            client_id: client_id.to_owned(),
            language: match text("x-mq-language").unwrap_or_default() {
                "GOLANG" => Language::Go,
                "DOT_NET" => Language::Dotnet,
                name => Language::from_name(name).unwrap_or(Language::Other),
            },
            timeout_ms: text("grpc-timeout").and_then(timeout_ms),
            signature,
            user: None,
            slot: WeakCallSlot::default(),
        })
    }

    /// Adds the credentials to a request, for the front end to check.
    pub fn sign(&self, writer: &mut FrameWriter<'_, '_>) {
        if let Some(signature) = &self.signature {
            writer.field(ACCESS_KEY, &signature.access_key);
            writer.field(SIGNED_DATE, &signature.date);
            writer.field(SIGNATURE, &signature.hex);
        }
    }
}

impl CallSignature {
    /// No broker compares the date with its clock.
    pub fn made_with(keys: &AccessKeys) -> CallSignature {
        let date = "19700101T000000Z";
        CallSignature {
            access_key: keys.access_key.clone(),
            date: date.to_owned(),
            hex: date_signature(date, &keys.secret_key),
        }
    }

    pub fn is_made_with(&self, secret: &str) -> bool {
        is_date_signed_with(&self.date, &self.hex, secret)
    }

    /// `MQv2-HMAC-SHA1 Credential=KEY[/region/service], SignedHeaders=x-mq-date-time, Signature=HEX`
    fn parse(authorization: &str, date: &str) -> Option<CallSignature> {
        let (_, parts) = authorization.split_once(' ')?;
        let part = |name: &str| {
            parts
                .split(',')
                .find_map(|part| part.trim().strip_prefix(name))
        };
        Some(CallSignature {
            access_key: part("Credential=")?.split('/').next()?.to_owned(),
            date: date.to_owned(),
            hex: part("Signature=")?.to_owned(),
        })
    }
}

/// At most eight digits, and a unit.
fn timeout_ms(text: &str) -> Option<i64> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let count = i64::from(digits.parse::<u32>().ok()?);
    match unit {
        "H" => Some(count * 3_600_000),
        "M" => Some(count * 60_000),
        "S" => Some(count * 1000),
        "m" => Some(count),
        "u" => Some(count / 1000),
        "n" => Some(count / 1_000_000),
        _ => None,
    }
}
