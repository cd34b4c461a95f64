//! Signatures of requests, as in Apache RocketMQ's ACL 1.0 and 2.0. A signed request has two extra
//! fields, `AccessKey` and `Signature`. The signature is
//!
//! ```text
//! base64(HMAC-SHA1(SecretKey, values of all other fields in the order of their keys, body))
//! ```
//!
//! The field names, code, opaque and flag are not signed.
//!
//! Caveat: field names are sorted by their bytes, but Java sorts by UTF-16 units. All field names
//! of the protocol are ASCII.

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use hmac::{Hmac, Mac};
use sha1::Sha1;

use crate::code::Version;
use crate::command::CommandRef;

/// The field with the user's name.
pub const ACCESS_KEY: &str = "AccessKey";
pub const SIGNATURE: &str = "Signature";

/// Clients up to 4.9.3 add this field after signing.
const UNIQUE_KEY_QUERY: &str = "_UNIQUE_KEY_QUERY";

impl CommandRef<'_> {
    /// The access key of the request; `None` if it is not signed.
    pub fn access_key(&self) -> Option<Cow<'_, str>> {
        self.ext.get(ACCESS_KEY)
    }

    /// Whether the signature of the request is correct for this secret. The comparison takes
    /// constant time.
    pub fn is_signed_with(&self, secret: &str) -> bool {
        let Some(signature) = self.ext.get(SIGNATURE) else {
            return false;
        };
        let Ok(signature) = BASE64.decode(signature.as_bytes()) else {
            return false;
        };
        let mac = self.mac(secret);
        mac.is_some_and(|mac| mac.verify_slice(&signature).is_ok())
    }

    /// The signature with this secret, which a client adds to the request.
    pub fn signature(&self, secret: &str) -> Option<String> {
        let mac = self.mac(secret)?;
        Some(BASE64.encode(mac.finalize().into_bytes()))
    }

    fn mac(&self, secret: &str) -> Option<Hmac<Sha1>> {
        let is_signed = |key: &str| {
            let is_late = key == UNIQUE_KEY_QUERY && self.version <= Version::V4_9_3;
            key != SIGNATURE && !is_late
        };
        let mut fields: Vec<_> = self.ext.iter().filter(|(key, _)| is_signed(key)).collect();
        // The sort is stable, so the last of equal keys stays the last.
        fields.sort_by(|(one, _), (other, _)| one.cmp(other));
        // HMAC accepts a key of any length.
        let mut mac = Hmac::<Sha1>::new_from_slice(secret.as_bytes()).ok()?;
        for (at, (key, value)) in fields.iter().enumerate() {
            let is_replaced = fields.get(at + 1).is_some_and(|(next, _)| next == key);
            if !is_replaced {
                mac.update(value.as_bytes());
            }
        }
        mac.update(self.body);
        Some(mac)
    }
}
