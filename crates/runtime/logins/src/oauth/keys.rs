//! The keys that verify signatures: from the settings, and from a provider's key set (RFC 7517).
//!
//! A key has one family of algorithms, so a public key is never used as a shared secret.

use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use config::logins::oauth::TokenKey;
use jsonwebtoken::{Algorithm, DecodingKey};
use serde_json::Value;
use x509_cert::Certificate;
use x509_cert::der::asn1::ObjectIdentifier;
use x509_cert::spki::SubjectPublicKeyInfoOwned;

use super::token::shown;

/// Of one key set.
pub(super) const KEYS_MAX: usize = 256;

const RSA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.1");
const ELLIPTIC_CURVE: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.2.1");
const ED25519: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.101.112");
/// Of an uncompressed point on P-256 and on P-384.
const POINT_BYTES: [usize; 2] = [65, 97];
/// Shorter and longer moduli verify nothing.
const MODULUS_BYTES: RangeInclusive<usize> = 256..=1024;
const UNSUPPORTED: &str = "the key must be of RSA, P-256, P-384 or Ed25519";
const MALFORMED: &str = "the key is malformed";

pub(super) struct SigningKey {
    pub id: Option<String>,
    pub key: DecodingKey,
    /// The only one that may be used with it, if it names one.
    algorithm: Option<Algorithm>,
}

impl SigningKey {
    pub fn of_secret(secret: &[u8]) -> Result<SigningKey, String> {
        let key = DecodingKey::from_secret(secret).map_err(|_| "the secret is empty")?;
        Ok(SigningKey::unnamed(key))
    }

    pub fn of_setting(id: &str, setting: &TokenKey) -> Result<SigningKey, String> {
        let key = match setting.path() {
            Some(path) => {
                SigningKey::of_file(path).map_err(|reason| format!("{}: {reason}", path.display()))
            }
            None => SigningKey::of_text(&setting.0)
                .map_err(|reason| format!("the key \"{id}\": {reason}")),
        };
        let id = Some(id.to_owned());
        Ok(SigningKey { id, ..key? })
    }

    fn of_file(path: &Path) -> Result<SigningKey, String> {
        let json = config::text_file::read(path).ok().filter(|it| is_json(it));
        let text = json.map_or_else(|| config::text_file::read_pem(path), Ok);
        SigningKey::of_text(&text.map_err(|error| error.to_string())?)
    }

    /// Reads a public key or a certificate in PEM, or a JSON Web Key.
    fn of_text(text: &str) -> Result<SigningKey, String> {
        if !is_json(text) {
            return SigningKey::of_pem(text);
        }
        let jwk = serde_json::from_str(text).map_err(|_| "it is not valid JSON")?;
        SigningKey::of_jwk(&jwk)
    }

    fn unnamed(key: DecodingKey) -> SigningKey {
        SigningKey {
            id: None,
            key,
            algorithm: None,
        }
    }

    fn of_pem(text: &str) -> Result<SigningKey, String> {
        let mut sections = text.split("-----BEGIN ").skip(1).filter_map(|section| {
            let (label, rest) = section.split_once("-----")?;
            let encoded: String = rest.split_once("-----END")?.0.split_whitespace().collect();
            Some((label, STANDARD.decode(encoded).ok()?))
        });
        let key = sections.find_map(|(label, der)| match label {
            "RSA PUBLIC KEY" => Some(Ok(DecodingKey::from_rsa_der(&der))),
            "PUBLIC KEY" => Some(public_key(
                crate::der::decode::<SubjectPublicKeyInfoOwned>(&der).ok(),
            )),
            "CERTIFICATE" => Some(key_in_certificate(&der)),
            _ => None,
        });
        let missing = "it has no public key or certificate in PEM, and is no JSON Web Key";
        Ok(SigningKey::unnamed(key.ok_or(missing)??))
    }

    fn of_jwk(jwk: &Value) -> Result<SigningKey, String> {
        let text = |name: &str| jwk[name].as_str();
        let field = |name: &str| {
            let value = text(name).map(|value| value.trim_end_matches('='));
            value.ok_or_else(|| format!("the key has no field \"{name}\""))
        };
        let number = |name: &str| {
            let bytes = URL_SAFE_NO_PAD.decode(field(name)?.replace('+', "-").replace('/', "_"));
            let bytes = bytes.map_err(|_| format!("the key's \"{name}\" is not in Base64"))?;
            // Java writes a zero byte for the sign, and drops those with which a coordinate begins.
            Ok::<_, String>(Vec::from_iter(bytes.into_iter().skip_while(|it| *it == 0)))
        };
        let point = |size: usize| {
            let mut point = vec![4];
            for coordinate in [number("x")?, number("y")?] {
                point.extend(vec![
                    0;
                    size.checked_sub(coordinate.len()).ok_or(MALFORMED)?
                ]);
                point.extend(coordinate);
            }
            Ok::<_, String>(DecodingKey::from_ec_der(&point))
        };
        if text("use").is_some_and(|purpose| purpose != "sig") {
            return Err("the key is not for signatures".into());
        }
        let key = match (field("kty")?, text("crv")) {
            ("RSA", _) if text("n").is_none() && jwk["x5c"][0].is_string() => {
                let der = STANDARD.decode(jwk["x5c"][0].as_str().unwrap_or_default());
                Ok(key_in_certificate(&der.unwrap_or_default())?)
            }
            ("RSA", _) => Ok(rsa_key(&number("n")?, &number("e")?)?),
            ("EC", Some("P-256")) => Ok(point(32)?),
            ("EC", Some("P-384")) => Ok(point(48)?),
            ("OKP", Some("Ed25519")) => DecodingKey::from_ed_components(field("x")?),
            ("oct", _) => {
                DecodingKey::from_secret(&URL_SAFE_NO_PAD.decode(field("k")?).unwrap_or_default())
            }
            // The form of Cloud Foundry's UAA.
            ("MAC", _) => DecodingKey::from_secret(text("value").unwrap_or_default().as_bytes()),
            _ => return Err(UNSUPPORTED.into()),
        };
        Ok(SigningKey {
            id: text("kid").map(str::to_owned),
            key: key.map_err(|_| MALFORMED)?,
            algorithm: text("alg").map(algorithm_of_key).transpose()?,
        })
    }

    pub fn suits(&self, algorithm: Algorithm) -> bool {
        self.key.family() == algorithm.family() && self.algorithm.is_none_or(|it| it == algorithm)
    }
}

/// What a provider publishes.
#[derive(Clone, Default)]
pub(super) struct ProviderKeys {
    pub usable: Vec<Arc<SigningKey>>,
    /// The id of each other key, and why it is left out.
    pub unusable: Vec<(String, String)>,
}

/// Shared secrets are left out, because anybody can read the set.
pub(super) fn published_keys(set: &Value) -> Result<ProviderKeys, String> {
    let all = set["keys"].as_array().ok_or("the answer is no key set")?;
    if all.len() > KEYS_MAX {
        return Err(format!("the key set has more than {KEYS_MAX} keys"));
    }
    let mut keys = ProviderKeys::default();
    for jwk in all {
        let key = match jwk["kty"].as_str() {
            Some("oct" | "MAC") => Err("a published secret proves nothing".to_owned()),
            _ => SigningKey::of_jwk(jwk),
        };
        let id = jwk["kid"].as_str().unwrap_or_default();
        match key {
            Ok(key) => keys.usable.push(Arc::new(key)),
            Err(why) => keys.unusable.push((id.to_owned(), why)),
        }
    }
    if keys.usable.is_empty() {
        let first = keys.unusable.first();
        let why = first.map(|(id, why)| format!("; {}: {why}", shown(id)));
        return Err(format!(
            "the key set has no public key for signatures{}",
            why.unwrap_or_default()
        ));
    }
    Ok(keys)
}

fn is_json(text: &str) -> bool {
    text.trim_start().starts_with('{')
}

fn rsa_key(modulus: &[u8], exponent: &[u8]) -> Result<DecodingKey, String> {
    if !MODULUS_BYTES.contains(&modulus.len()) {
        let bits = 8 * modulus.len();
        return Err(format!(
            "the key has {bits} bits, and RSA needs 2048 to 8192"
        ));
    }
    Ok(DecodingKey::from_rsa_raw_components(modulus, exponent))
}

fn key_in_certificate(der: &[u8]) -> Result<DecodingKey, &'static str> {
    let certificate = crate::der::decode::<Certificate>(der).ok();
    public_key(certificate.map(|it| it.tbs_certificate.subject_public_key_info))
}

fn public_key(info: Option<SubjectPublicKeyInfoOwned>) -> Result<DecodingKey, &'static str> {
    let info = info.ok_or(MALFORMED)?;
    let bytes = info.subject_public_key.raw_bytes();
    match info.algorithm.oid {
        RSA => Ok(DecodingKey::from_rsa_der(bytes)),
        ELLIPTIC_CURVE if POINT_BYTES.contains(&bytes.len()) => Ok(DecodingKey::from_ec_der(bytes)),
        ED25519 => Ok(DecodingKey::from_ed_der(bytes)),
        _ => Err(UNSUPPORTED),
    }
}

/// UAA has Java's names.
fn algorithm_of_key(name: &str) -> Result<Algorithm, String> {
    match name {
        "HMACSHA256" => Ok(Algorithm::HS256),
        "HMACSHA384" => Ok(Algorithm::HS384),
        "HMACSHA512" => Ok(Algorithm::HS512),
        "SHA256withRSA" => Ok(Algorithm::RS256),
        "SHA512withRSA" => Ok(Algorithm::RS512),
        _ => (name.parse()).map_err(|_| "the algorithm of the key is not supported".into()),
    }
}
