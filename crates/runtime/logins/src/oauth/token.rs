//! A JSON Web Token (RFC 7519): its parts, its signature and its times.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use gateway::access::TOKEN_BYTES_MAX;
use jsonwebtoken::{Algorithm, DecodingKey, crypto};
use serde_json::{Map, Value};

/// How far the provider's clock may be ahead. The expiry has no such allowance.
const CLOCK_SKEW: Duration = Duration::from_secs(60);
/// Later times are taken as this one, in the year 5138.
const SECONDS_MAX: f64 = 1e11;
/// `{"a":0}`, encoded.
const PART_BYTES_MIN: usize = 10;
const SHOWN_CHARACTERS_MAX: usize = 128;
const SCHEME: &str = "Bearer ";

pub(super) type Claims = Map<String, Value>;

/// Nothing in it is trusted before [`Token::verify`].
pub(super) struct Token<'a> {
    text: &'a str,
    header: Claims,
    pub claims: Claims,
}

impl<'a> Token<'a> {
    /// `Ok(None)` if the text is no token, and may be a password.
    pub fn parse(text: &'a str) -> Result<Option<Token<'a>>, String> {
        let text = text.trim_ascii();
        let Some([header, claims]) = signed_parts(text) else {
            return match Token::has_form(text) {
                true => Err(format!(
                    "the password must be the token alone, without {SCHEME:?}"
                )),
                false => Ok(None),
            };
        };
        if text.len() > TOKEN_BYTES_MAX {
            return Err(format!("the token has more than {TOKEN_BYTES_MAX} bytes"));
        }
        let object = |part| serde_json::from_slice::<Claims>(&BASE64.decode(part).ok()?).ok();
        match (object(header), object(claims)) {
            (Some(header), Some(claims)) if header.contains_key("alg") => Ok(Some(Token {
                text,
                header,
                claims,
            })),
            _ => Err("the token is malformed".into()),
        }
    }

    /// Also with the word before it that an HTTP header has.
    pub fn has_form(text: &str) -> bool {
        let text = text.trim_ascii();
        signed_parts(text.strip_prefix(SCHEME).unwrap_or(text)).is_some()
    }

    pub fn algorithm(&self) -> Result<Algorithm, String> {
        let name = self.header["alg"].as_str().unwrap_or_default();
        name.parse().map_err(|_| match name {
            _ if name.eq_ignore_ascii_case("none") => "the token is not signed".into(),
            _ => format!("the token's algorithm {} is not supported", shown(name)),
        })
    }

    pub fn key_id(&self) -> Option<&str> {
        self.header.get("kid")?.as_str()
    }

    pub fn thumbprint(&self) -> Option<&str> {
        self.header.get("x5t")?.as_str()
    }

    pub fn text_of(&self, claim: &str) -> Option<&str> {
        self.claims.get(claim)?.as_str()
    }

    /// As in RabbitMQ, a text may name several audiences.
    pub fn audiences(&self) -> Vec<&str> {
        match self.claims.get("aud") {
            Some(Value::String(text)) => text.split(' ').collect(),
            Some(Value::Array(list)) => list.iter().filter_map(Value::as_str).collect(),
            _ => Vec::new(),
        }
    }

    /// Other parameters of the header may have any type, unless `crit` demands that they are understood.
    pub fn verify(&self, key: &DecodingKey) -> Result<(), String> {
        if self.header.contains_key("crit") {
            return Err("the token's header demands an extension by \"crit\"".into());
        }
        let (signed, signature) = self.text.rsplit_once('.').unwrap_or_default();
        match crypto::verify(signature, signed.as_bytes(), key, self.algorithm()?) {
            Ok(true) => Ok(()),
            Ok(false) => Err("the token's signature is not that of its key".into()),
            Err(error) => Err(format!("the token's signature cannot be checked: {error}")),
        }
    }

    /// Returns the expiry of a token that is valid now.
    pub fn check_times(&self, now: SystemTime) -> Result<Option<SystemTime>, String> {
        let early = self.time("nbf")?.and_then(|it| it.duration_since(now).ok());
        if let Some(early) = early.filter(|early| *early > CLOCK_SKEW) {
            return Err(format!("the token is valid only in {} s", early.as_secs()));
        }
        let expires = self.time("exp")?;
        match expires.and_then(|it| now.duration_since(it).ok()) {
            Some(late) => Err(format!("the token expired {} s ago", late.as_secs())),
            None => Ok(expires),
        }
    }

    pub fn time(&self, claim: &str) -> Result<Option<SystemTime>, String> {
        let time = self.claims.get(claim).map(|value| {
            let seconds = value.as_f64().map(|it| it.clamp(0.0, SECONDS_MAX) as u64);
            let seconds = seconds.ok_or_else(|| format!("the token's {claim} is not a number"))?;
            Ok(UNIX_EPOCH + Duration::from_secs(seconds))
        });
        time.transpose()
    }
}

/// The header and the claims, still encoded. A token has three parts, and the first two are objects of JSON.
fn signed_parts(text: &str) -> Option<[&str; 2]> {
    let is_object = |part: &str| {
        let start = part.get(..4).and_then(|start| BASE64.decode(start).ok());
        start.is_some_and(|start| start[..].starts_with(b"{") && part.len() >= PART_BYTES_MIN)
    };
    match text.splitn(4, '.').collect::<Vec<_>>()[..] {
        [header, claims, _] if is_object(header) && is_object(claims) => Some([header, claims]),
        _ => None,
    }
}

/// A stranger's text, for the log.
pub(super) fn shown(text: &str) -> String {
    let start: String = text.chars().take(SHOWN_CHARACTERS_MAX).collect();
    format!("{start:?}")
}
