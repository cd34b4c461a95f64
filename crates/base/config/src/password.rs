//! Password hashes. By default, new ones are Argon2id in the usual text form, `$argon2id$v=19$…`. Each guess
//! costs 19 MB of memory and some ten milliseconds, also for the server.
//!
//! RabbitMQ's hashes are kept as they are: `sha256$<base64 salt>$<base64 hash>`. They are one round
//! of a digest over the salt and the password, so that checking them costs nothing. Only its PBKDF2 is slow.
//! A [`GeneratedPassword`] gets a fast hash, and [`PasswordHashing`] can choose one of them for all new passwords.
//!
//! Caveat: RabbitMQ cannot check Argon2id. It imports such a user, who then needs a new password.

mod turns;

use std::num::NonZeroU32;

use argon2::password_hash::{self as phc, Output, PasswordHasher, Salt, SaltString};
use argon2::{ARGON2ID_IDENT, Algorithm, Argon2, Block, Params, Version};
use aws_lc_rs::pbkdf2;
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD as BASE64};
use md5::Md5;
use serde::{Deserialize, Serialize};
use settings::Setting;
use sha2::{Digest, Sha256, Sha512};

use turns::HashingTurns;

/// OWASP's first recommendation for Argon2id with little memory: 19 MB, two passes, one lane.
const MEMORY_KIB: u32 = 19 << 10;
const PASSES: u32 = 2;
const LANES: u32 = 1;
const SLOW_SALT_BYTES: usize = 16;
/// Hashes of other programs may cost more than ours, up to this.
const MEMORY_KIB_MAX: u32 = 64 << 10;
const PASSES_MAX: u32 = 8;

/// Checked for a user who does not exist or has no slow hash, so that a refusal always takes as long.
/// No known password has this hash.
pub const DUMMY_HASH: &str = "$argon2id$v=19$m=19456,t=2,p=1$AAAAAAAAAAAAAAAAAAAAAA\
     $AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";

/// Limits the memory that the slow hashes of all threads need together.
static SLOW_HASHING: HashingTurns = HashingTurns::new();

/// Fixed, as in RabbitMQ, so no hash can demand more.
const PBKDF2_ROUNDS: NonZeroU32 = NonZeroU32::new(600_000).unwrap();

/// How a password is stored that the server receives in plain text.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum PasswordHashing {
    #[default]
    Argon2id,
    Sha256,
    Sha512,
    Md5,
    Pbkdf2,
}

impl Setting for PasswordHashing {
    fn omitted(&self) -> serde_json::Value {
        serde_json::json!(self)
    }
}

impl PasswordHashing {
    pub fn is_default(&self) -> bool {
        *self == PasswordHashing::default()
    }

    /// Hashes a password with a new random salt.
    pub fn hash(self, password: &[u8]) -> Result<String, getrandom::Error> {
        match self.scheme() {
            Some(scheme) => scheme.hash(password),
            None => hash(password),
        }
    }

    /// Whether a stored hash has this algorithm.
    pub fn is_used_by(self, hash: &str) -> bool {
        match self.scheme() {
            Some(scheme) => RabbitHash::parse(hash).is_some_and(|it| it.scheme == scheme),
            None => is_argon2(hash),
        }
    }

    /// Converts the output of `rabbitmqctl hash_password`, which has this algorithm or SHA-256.
    pub fn convert(self, text: &str) -> Result<String, String> {
        let own = self.scheme().unwrap_or(Scheme::Sha256);
        from_rabbitmq(text, Scheme::Sha256.rabbitmq_name())
            .or_else(|_| from_rabbitmq(text, own.rabbitmq_name()))
    }

    fn scheme(self) -> Option<Scheme> {
        match self {
            PasswordHashing::Argon2id => None,
            PasswordHashing::Sha256 => Some(Scheme::Sha256),
            PasswordHashing::Sha512 => Some(Scheme::Sha512),
            PasswordHashing::Md5 => Some(Scheme::Md5),
            PasswordHashing::Pbkdf2 => Some(Scheme::Pbkdf2),
        }
    }
}

/// A password of 128 random bits. It cannot be guessed from any hash, so it needs no slow one.
pub struct GeneratedPassword {
    /// 32 hexadecimal digits, which need no escaping in a URI, a shell or CSV.
    pub text: String,
    /// RabbitMQ's SHA-256, which RabbitMQ and all releases of Troika can check.
    pub hash: String,
}

impl GeneratedPassword {
    pub fn new() -> Result<GeneratedPassword, getrandom::Error> {
        let mut bits = [0; 16];
        getrandom::fill(&mut bits)?;
        let text = format!("{:032x}", u128::from_be_bytes(bits));
        let hash = fast_hash(text.as_bytes())?;
        Ok(GeneratedPassword { text, hash })
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Scheme {
    Sha256,
    Sha512,
    Md5,
    Pbkdf2,
}

impl Scheme {
    const ALL: [Scheme; 4] = [Scheme::Sha256, Scheme::Sha512, Scheme::Md5, Scheme::Pbkdf2];

    fn name(self) -> &'static str {
        match self {
            Scheme::Sha256 => "sha256",
            Scheme::Sha512 => "sha512",
            Scheme::Md5 => "md5",
            Scheme::Pbkdf2 => "pbkdf2",
        }
    }

    fn rabbitmq_name(self) -> &'static str {
        match self {
            Scheme::Sha256 => "rabbit_password_hashing_sha256",
            Scheme::Sha512 => "rabbit_password_hashing_sha512",
            Scheme::Md5 => "rabbit_password_hashing_md5",
            Scheme::Pbkdf2 => "rabbit_password_hashing_pbkdf2_sha256",
        }
    }

    fn digest(self, salt: &[u8], password: &[u8]) -> Vec<u8> {
        fn digest<D: Digest>(salt: &[u8], password: &[u8]) -> Vec<u8> {
            let hasher = D::new().chain_update(salt).chain_update(password);
            hasher.finalize().to_vec()
        }
        match self {
            Scheme::Sha256 => digest::<Sha256>(salt, password),
            Scheme::Sha512 => digest::<Sha512>(salt, password),
            Scheme::Md5 => digest::<Md5>(salt, password),
            Scheme::Pbkdf2 => {
                let mut hash = vec![0; self.hash_bytes()];
                let _turn = SLOW_HASHING.wait();
                pbkdf2::derive(
                    pbkdf2::PBKDF2_HMAC_SHA256,
                    PBKDF2_ROUNDS,
                    salt,
                    password,
                    &mut hash,
                );
                hash
            }
        }
    }

    fn hash(self, password: &[u8]) -> Result<String, getrandom::Error> {
        let mut salt = vec![0; self.salt_bytes()];
        getrandom::fill(&mut salt)?;
        let (scheme, hash) = (self, self.digest(&salt, password));
        Ok(RabbitHash { scheme, salt, hash }.to_text())
    }

    /// RabbitMQ reads this many bytes at the start of a hash as the salt.
    fn salt_bytes(self) -> usize {
        match self {
            Scheme::Sha256 | Scheme::Sha512 | Scheme::Md5 => 4,
            Scheme::Pbkdf2 => 16,
        }
    }

    fn hash_bytes(self) -> usize {
        match self {
            Scheme::Sha256 | Scheme::Pbkdf2 => 32,
            Scheme::Sha512 => 64,
            Scheme::Md5 => 16,
        }
    }
}

enum PasswordHash<'t> {
    Rabbit(RabbitHash),
    Argon2(phc::PasswordHash<'t>),
}

impl PasswordHash<'_> {
    fn parse(text: &str) -> Option<PasswordHash<'_>> {
        match is_argon2(text) {
            true => parse_slow(text).map(PasswordHash::Argon2),
            false => RabbitHash::parse(text).map(PasswordHash::Rabbit),
        }
    }
}

/// `None` if the hash is malformed, or costs too much.
fn parse_slow(text: &str) -> Option<phc::PasswordHash<'_>> {
    let hash = phc::PasswordHash::new(text).ok()?;
    let params = Params::try_from(&hash).ok()?;
    let is_cheap = params.m_cost() <= MEMORY_KIB_MAX && params.t_cost() <= PASSES_MAX;
    let is_whole = hash.salt.is_some() && hash.hash.is_some();
    (is_cheap && is_whole).then_some(hash)
}

/// A hash with one of RabbitMQ's algorithms.
struct RabbitHash {
    scheme: Scheme,
    salt: Vec<u8>,
    hash: Vec<u8>,
}

impl RabbitHash {
    fn parse(text: &str) -> Option<RabbitHash> {
        let mut parts = text.split('$');
        let name = parts.next()?;
        let mut schemes = Scheme::ALL.into_iter();
        let scheme = schemes.find(|scheme| scheme.name() == name)?;
        let (salt, hash) = (decode(parts.next()?)?, decode(parts.next()?)?);
        let is_whole = parts.next().is_none() && hash.len() == scheme.hash_bytes();
        is_whole.then_some(RabbitHash { scheme, salt, hash })
    }

    /// The comparison takes constant time.
    fn verify(&self, password: &[u8]) -> bool {
        let found = self.scheme.digest(&self.salt, password);
        let octets = found.iter().zip(&self.hash);
        let difference = octets.fold(0, |sum, (a, b)| sum | (a ^ b));
        std::hint::black_box(difference) == 0
    }

    fn to_text(&self) -> String {
        let (salt, hash) = (BASE64.encode(&self.salt), BASE64.encode(&self.hash));
        format!("{}${salt}${hash}", self.scheme.name())
    }
}

/// Refuses a new password that is longer than a login can be.
pub fn check_length(password: &str) -> Result<(), String> {
    const BYTES_MAX: usize = 4096;
    match password.len() > BYTES_MAX {
        true => Err(format!(
            "the password must not be longer than {BYTES_MAX} bytes"
        )),
        false => Ok(()),
    }
}

/// Hashes a password slowly, with a new random salt.
pub fn hash(password: &[u8]) -> Result<String, getrandom::Error> {
    let mut salt = [0; SLOW_SALT_BYTES];
    getrandom::fill(&mut salt)?;
    let salt = SaltString::encode_b64(&salt).expect("the salt has a valid length");
    let _turn = SLOW_HASHING.wait();
    let hash = argon2().hash_password(password, &salt);
    Ok(hash.expect("all parameters are valid").to_string())
}

/// Hashes a text with passwords in it slowly. The same salt gives the same hash.
pub fn salted_hash(text: &[u8], salt: u128) -> String {
    let mut hash = [0; 32];
    let _turn = SLOW_HASHING.wait();
    let hashed = argon2().hash_password_into(text, &salt.to_be_bytes(), &mut hash);
    hashed.expect("all parameters are valid");
    BASE64.encode(hash)
}

/// Hashes a password as RabbitMQ does.
pub fn fast_hash(password: &[u8]) -> Result<String, getrandom::Error> {
    Scheme::Sha256.hash(password)
}

/// Hashes a password like `rabbitmqctl hash_password`.
pub fn rabbitmq_hash(password: &[u8]) -> Result<String, getrandom::Error> {
    Ok(to_rabbitmq(&fast_hash(password)?).0)
}

fn argon2() -> Argon2<'static> {
    let params = Params::new(MEMORY_KIB, PASSES, LANES, None);
    let params = params.expect("all parameters are valid");
    Argon2::new(Algorithm::Argon2id, Version::V0x13, params)
}

/// Lets this process compute so many slow hashes at once, instead of one.
pub fn allow_at_once(hashes: usize) {
    SLOW_HASHING.allow(hashes);
}

/// Whether the text is a hash that [`verify`] can check.
pub fn is_hash(text: &str) -> bool {
    PasswordHash::parse(text).is_some()
}

/// Whether [`verify`] takes long for this hash.
pub fn is_slow(hash: &str) -> bool {
    is_argon2(hash) || hash.starts_with(Scheme::Pbkdf2.name())
}

fn is_argon2(hash: &str) -> bool {
    let name = hash
        .strip_prefix('$')
        .and_then(|rest| rest.split('$').next());
    name == Some(ARGON2ID_IDENT.as_str())
}

/// Whether the password has this hash. The parameters of a slow hash are its own.
pub fn verify(password: &[u8], hash: &str) -> bool {
    HashMemory::default().verify(password, hash)
}

/// The memory of a slow hash, for the next one. Getting it from the system takes a quarter of the time.
#[derive(Default)]
pub struct HashMemory(Vec<Block>);

impl HashMemory {
    /// See [`verify`].
    pub fn verify(&mut self, password: &[u8], hash: &str) -> bool {
        match PasswordHash::parse(hash) {
            None => false,
            Some(PasswordHash::Rabbit(hash)) => hash.verify(password),
            Some(PasswordHash::Argon2(hash)) => {
                let _turn = SLOW_HASHING.wait();
                // The comparison of an `Output` takes constant time.
                (self.hash_like(password, &hash)).is_some_and(|found| Some(found) == hash.hash)
            }
        }
    }

    fn hash_like(&mut self, password: &[u8], hash: &phc::PasswordHash<'_>) -> Option<Output> {
        let params = Params::try_from(hash).ok()?;
        let version = hash.version.map(Version::try_from).transpose().ok()?;
        let mut salt = [0; Salt::MAX_LENGTH];
        let salt = hash.salt?.decode_b64(&mut salt).ok()?;
        self.0.resize(params.block_count(), Block::default());
        let argon2 = Argon2::new(Algorithm::Argon2id, version.unwrap_or_default(), params);
        let output = Output::init_with(hash.hash?.len(), |out| {
            // Version 16 and 19 both overwrite each block in the first pass.
            Ok(argon2.hash_password_into_with_memory(password, salt, out, &mut self.0)?)
        });
        output.ok()
    }
}

/// Base64 with or without padding: tools differ.
/// `base64` and `openssl` break the line of a hash of SHA-512.
fn decode(text: &str) -> Option<Vec<u8>> {
    let text: String = text.split_ascii_whitespace().collect();
    BASE64.decode(text.trim_end_matches('=')).ok()
}

/// Converts a hash without the name of its algorithm, as clients send it back to the HTTP API, and as
/// some definitions have it. The length tells RabbitMQ's algorithms apart.
pub fn from_rabbitmq_of_any_kind(text: &str) -> Option<String> {
    let mut schemes = Scheme::ALL.into_iter();
    let find = || schemes.find_map(|scheme| from_rabbitmq(text, scheme.rabbitmq_name()).ok());
    own_hash(text).or_else(find)
}

/// Converts a hash of RabbitMQ: salt and hash in one.
pub fn from_rabbitmq(text: &str, algorithm: &str) -> Result<String, String> {
    if algorithm == OWN_ALGORITHM {
        return own_hash(text).ok_or_else(|| "the password hash is damaged".to_owned());
    }
    let mut schemes = Scheme::ALL.into_iter();
    let scheme = schemes.find(|scheme| scheme.rabbitmq_name() == algorithm);
    let scheme = scheme.ok_or_else(|| format!("unknown hashing algorithm \"{algorithm}\""))?;
    let bytes =
        decode(text).filter(|bytes| bytes.len() == scheme.salt_bytes() + scheme.hash_bytes());
    let mut salt =
        bytes.ok_or_else(|| format!("the password hash is not a valid {algorithm} hash"))?;
    let hash = salt.split_off(scheme.salt_bytes());
    Ok(RabbitHash { scheme, salt, hash }.to_text())
}

/// Whether a text is Base64, but too long or too short for a hash of this algorithm of RabbitMQ.
pub fn has_wrong_length(text: &str, algorithm: &str) -> bool {
    let mut schemes = Scheme::ALL.into_iter();
    let scheme = schemes.find(|scheme| scheme.rabbitmq_name() == algorithm);
    let found = scheme.zip(decode(text).filter(|bytes| !bytes.is_empty()));
    found.is_some_and(|(scheme, bytes)| bytes.len() != scheme.salt_bytes() + scheme.hash_bytes())
}

/// Marks a hash that only this broker can check.
const OWN_ALGORITHM: &str = "troika";

/// Reads a hash with [`OWN_ALGORITHM`].
fn own_hash(text: &str) -> Option<String> {
    let text = String::from_utf8(decode(text)?).ok()?;
    is_hash(&text).then_some(text)
}

/// The hash and its algorithm, as RabbitMQ writes them. RabbitMQ refuses definitions if a hash is not
/// in Base64.
pub fn to_rabbitmq(text: &str) -> (String, &'static str) {
    match PasswordHash::parse(text) {
        None => (String::new(), Scheme::Sha256.rabbitmq_name()),
        Some(PasswordHash::Rabbit(RabbitHash { scheme, salt, hash }))
            if salt.len() == scheme.salt_bytes() =>
        {
            let joined = STANDARD.encode([salt, hash].concat());
            (joined, scheme.rabbitmq_name())
        }
        Some(PasswordHash::Rabbit(_) | PasswordHash::Argon2(_)) => {
            (STANDARD.encode(text), OWN_ALGORITHM)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_password_itself_passes() {
        let hashed = hash(b"guest").unwrap();
        assert!(is_hash(&hashed));
        assert!(verify(b"guest", &hashed));
        for wrong in [&b""[..], b"gues", b"guest ", b"Guest"] {
            assert!(!verify(wrong, &hashed));
        }
        assert_ne!(hashed, hash(b"guest").unwrap(), "salts differ");
    }

    #[test]
    fn a_hash_of_another_program_admits_its_user() {
        // From the tests of Argon2's reference implementation.
        let hash = "$argon2id$v=19$m=65536,t=2,p=1$c29tZXNhbHQ$\
                    CTFhFdXPJO1aFaMaO6Mm5c8y7cJHAph8ArZWb2GRPPc";
        assert!(verify(b"password", hash) && !verify(b"passwore", hash));
    }

    #[test]
    fn a_slow_hash_has_limited_costs() {
        assert!(is_hash(DUMMY_HASH) && is_slow(DUMMY_HASH));
        assert!(is_slow(&hash(b"guest").unwrap()));
        assert!(!is_slow(&fast_hash(b"guest").unwrap()));
        let with = |parameters: &str| {
            let digest = "A".repeat(43);
            format!("$argon2id$v=19${parameters}$c2FsdHNhbHQ${digest}")
        };
        assert!(is_hash(&with("m=65536,t=8,p=4")));
        for costly in ["m=65537,t=1,p=1", "m=19456,t=9,p=1", "m=4194304,t=2,p=1"] {
            assert!(!is_hash(&with(costly)), "{costly}");
            assert!(!verify(b"sesame", &with(costly)), "{costly}");
        }
    }

    #[test]
    fn a_known_hash_is_read_with_and_without_padding() {
        // printf 'saltsesame' | openssl dgst -sha256 -binary | base64
        let digest = BASE64.encode(Scheme::Sha256.digest(b"salt", b"sesame"));
        for text in [
            format!("sha256$c2FsdA${digest}"),
            format!("sha256$c2FsdA==${digest}="),
        ] {
            assert!(verify(b"sesame", &text), "{text}");
        }
    }

    #[test]
    fn what_is_no_hash_admits_nobody() {
        for text in [
            "",
            "guest",
            "sha256$$",
            "md5$c2FsdA$AAAA",
            "sha256$c2FsdA$AAAA",
            "a$b$c$d",
            "$argon2id$",
            "$argon2id$v=19$m=19456,t=2,p=1$c2FsdHNhbHQ",
            "$argon2i$v=19$m=19456,t=2,p=1$c2FsdHNhbHQ$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA",
        ] {
            assert!(!is_hash(text) && !verify(b"", text), "{text}");
        }
    }

    #[test]
    fn hashes_of_rabbitmq_admit_their_users() {
        // The first one is the example in RabbitMQ's documentation.
        for (text, algorithm) in [
            (
                "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR",
                "rabbit_password_hashing_sha256",
            ),
            (
                "kI3GChuNuIYf8lRbCCxZjgjKwsY19ns6+uFO0zcXRBGA/XGJPYD8OWMy7EB8TaOmAzjP2azv84GbINYw\
                 X2cDWb4DHnc=",
                "rabbit_password_hashing_sha512",
            ),
            (
                "kI3GChNpte2FApYFXScl+0dIluk=",
                "rabbit_password_hashing_md5",
            ),
            // From Python's `hashlib.pbkdf2_hmac`.
            (
                "AAECAwQFBgcICQoLDA0ODxTE56M7zvew00TL+bw4s8IOKMvxCdIIyAfZyi6eagjm",
                "rabbit_password_hashing_pbkdf2_sha256",
            ),
        ] {
            let hash = from_rabbitmq(text, algorithm).unwrap();
            assert!(
                verify(b"test12", &hash) && !verify(b"test13", &hash),
                "{hash}"
            );
            assert_eq!(to_rabbitmq(&hash).0, text);
            assert_eq!(is_slow(&hash), algorithm.contains("pbkdf2"));
            assert_eq!(from_rabbitmq_of_any_kind(text), Some(hash));
            assert!(from_rabbitmq(text, "rabbit_password_hashing_other").is_err());
        }
        assert_eq!(from_rabbitmq_of_any_kind("kI3G"), None);
    }

    #[test]
    fn a_hash_that_rabbitmq_does_not_know_survives_an_export() {
        let salt = vec![7; 16];
        let scheme = Scheme::Sha256;
        let hash = scheme.digest(&salt, b"guest");
        let long_salt = RabbitHash { scheme, salt, hash }.to_text();
        for own in [long_salt, super::hash(b"guest").unwrap()] {
            let (text, algorithm) = to_rabbitmq(&own);
            assert_eq!(algorithm, OWN_ALGORITHM);
            assert!(decode(&text).is_some(), "RabbitMQ imports it: {text}");
            assert_eq!(from_rabbitmq(&text, algorithm), Ok(own.clone()));
            assert_eq!(from_rabbitmq_of_any_kind(&text), Some(own));
        }
    }
}
