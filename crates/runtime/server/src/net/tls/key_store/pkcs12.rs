//! The format PKCS#12 (RFC 7292), with the ciphers that `keytool` and OpenSSL use: AES, and formerly 3DES and RC2.
//!
//! The libraries for it would add some thirty crates, among them a second set of hashes. Here, those of TLS
//! compute, and this file only walks the structure.

use std::cell::Cell;
use std::num::NonZeroU32;

use aws_lc_rs::{digest, hmac, pbkdf2};
use md5::{Digest, Md5};
use x509_cert::der::asn1::{AnyRef, ObjectIdentifier};
use x509_cert::der::{Decode, Encode, Reader, SliceReader};

use super::cipher::KeyCipher;
use super::{
    DAMAGED, KeyStoreContent, KeyStorePasswords, WRONG_KEY_PASSWORD, WRONG_PASSWORD, utf16,
};

/// The sum over all derivations of keys in one store. `keytool` takes 10,000 to 100,000 for each.
const ITERATIONS_MAX: u32 = 2_000_000;

const DATA: &str = "1.2.840.113549.1.7.1";
const ENCRYPTED_DATA: &str = "1.2.840.113549.1.7.6";
const KEY_BAG: &str = "1.2.840.113549.1.12.10.1.1";
const ENCRYPTED_KEY_BAG: &str = "1.2.840.113549.1.12.10.1.2";
const CERTIFICATE_BAG: &str = "1.2.840.113549.1.12.10.1.3";
/// The attribute by which Java marks a certificate as trusted.
const TRUSTED: &str = "2.16.840.1.113894.746875.1.1";
const PBES2: &str = "1.2.840.113549.1.5.13";
const PBKDF2: &str = "1.2.840.113549.1.5.12";
const DES3_CBC: &str = "1.2.840.113549.3.7";
const MD5_DES: &str = "1.2.840.113549.1.5.3";
const SHA1_3DES: &str = "1.2.840.113549.1.12.1.3";
const SHA1_RC2_40: &str = "1.2.840.113549.1.12.1.6";

/// What a key is derived for.
const FOR_KEY: u8 = 1;
const FOR_IV: u8 = 2;
const FOR_MAC: u8 = 3;

pub(super) fn read(
    bytes: &[u8],
    passwords: KeyStorePasswords<'_>,
) -> Result<KeyStoreContent, String> {
    let reader = Pkcs12Reader {
        iterations: Cell::new(0),
    };
    let password = passwords.store.unwrap_or_default();
    let [_version, safe, ref mac @ ..] = sequence(bytes)?[..] else {
        return Err(DAMAGED.into());
    };
    let safe = typed(safe)?.1.value();
    if let [mac] = mac {
        reader.check_mac(*mac, safe, password)?;
    }
    let (mut content, mut has_key) = (KeyStoreContent::default(), false);
    for part in sequence(safe)? {
        let bags = reader.open_part(part, password)?;
        for bag in sequence(&bags)? {
            let (kind, value) = typed(bag)?;
            has_key |= kind == KEY_BAG || kind == ENCRYPTED_KEY_BAG;
            match (&*kind, passwords.key.filter(|_| content.key.is_none())) {
                (KEY_BAG, Some(_)) => content.key = value.to_der().ok(),
                (ENCRYPTED_KEY_BAG, Some(password)) => {
                    let key = reader.decrypt_key(value, password)?;
                    content.key = Some(key.ok_or(WRONG_KEY_PASSWORD)?);
                }
                (CERTIFICATE_BAG, _) if is_trusted(bag) => {
                    content.trusted.push(certificate(value)?)
                }
                (CERTIFICATE_BAG, _) => content.chains.push(certificate(value)?),
                _ => {}
            }
        }
    }
    // OpenSSL marks none.
    if !has_key {
        content.trusted.append(&mut content.chains);
    }
    Ok(content)
}

/// Decrypts a key in the format PKCS#8. `None` if the password is wrong.
pub(super) fn read_key(bytes: &[u8], password: &str) -> Result<Option<Vec<u8>>, String> {
    let reader = Pkcs12Reader {
        iterations: Cell::new(0),
    };
    reader.decrypt_key(AnyRef::from_der(bytes).map_err(|_| DAMAGED)?, password)
}

fn certificate(bag_value: AnyRef<'_>) -> Result<Vec<u8>, String> {
    Ok(typed(bag_value)?.1.value().to_vec())
}

fn is_trusted(bag: AnyRef<'_>) -> bool {
    let mut attributes = field(bag, 2).and_then(fields).into_iter().flatten();
    attributes.any(|attribute| kind_of(attribute).is_ok_and(|kind| kind == TRUSTED))
}

/// The values in a constructed one.
pub(super) fn fields(value: AnyRef<'_>) -> Result<Vec<AnyRef<'_>>, String> {
    let mut reader = SliceReader::new(value.value()).map_err(|_| DAMAGED)?;
    let mut fields = Vec::new();
    while !reader.is_finished() {
        fields.push(reader.decode().map_err(|_| DAMAGED)?);
    }
    Ok(fields)
}

fn sequence(bytes: &[u8]) -> Result<Vec<AnyRef<'_>>, String> {
    fields(AnyRef::from_der(bytes).map_err(|_| DAMAGED)?)
}

pub(super) fn is_sequence(bytes: &[u8]) -> bool {
    sequence(bytes).is_ok()
}

fn field(value: AnyRef<'_>, at: usize) -> Result<AnyRef<'_>, String> {
    Ok(*fields(value)?.get(at).ok_or(DAMAGED)?)
}

/// The object identifier with which a sequence begins.
fn kind_of(value: AnyRef<'_>) -> Result<String, String> {
    let kind: ObjectIdentifier = field(value, 0)?.decode_as().map_err(|_| DAMAGED)?;
    Ok(kind.to_string())
}

/// A sequence of a kind and an explicitly tagged value.
fn typed(value: AnyRef<'_>) -> Result<(String, AnyRef<'_>), String> {
    Ok((kind_of(value)?, field(field(value, 1)?, 0)?))
}

pub(super) fn unknown(algorithm: &str) -> String {
    format!(
        "it uses the unknown algorithm {algorithm}; convert a key store with `keytool -importkeystore`, and a key \
         with `openssl pkcs8 -topk8 -v2 aes256`"
    )
}

struct Pkcs12Reader {
    iterations: Cell<u32>,
}

impl Pkcs12Reader {
    /// The salt and the iterations, which are these two fields of a sequence.
    fn salt<'a>(
        &self,
        parameters: AnyRef<'a>,
        at: usize,
    ) -> Result<(&'a [u8], NonZeroU32), String> {
        let count = field(parameters, at + 1).map_or(Ok(1), AnyRef::decode_as::<u32>);
        let count = count.ok().and_then(NonZeroU32::new).ok_or(DAMAGED)?;
        self.iterations
            .set(self.iterations.get().saturating_add(count.get()));
        if self.iterations.get() > ITERATIONS_MAX {
            return Err(format!("it needs more than {ITERATIONS_MAX} iterations"));
        }
        Ok((field(parameters, at)?.value(), count))
    }

    fn check_mac(&self, mac: AnyRef<'_>, safe: &[u8], password: &str) -> Result<(), String> {
        let info = field(mac, 0)?;
        let algorithm = match &*kind_of(field(info, 0)?)? {
            "1.3.14.3.2.26" => hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
            "2.16.840.1.101.3.4.2.1" => hmac::HMAC_SHA256,
            "2.16.840.1.101.3.4.2.2" => hmac::HMAC_SHA384,
            "2.16.840.1.101.3.4.2.3" => hmac::HMAC_SHA512,
            other => return Err(unknown(other)),
        };
        let hash = algorithm.digest_algorithm();
        let key = derive(
            hash,
            password,
            self.salt(mac, 1)?,
            FOR_MAC,
            hash.output_len(),
        );
        let verified = hmac::verify(
            &hmac::Key::new(algorithm, &key),
            safe,
            field(info, 1)?.value(),
        );
        verified.map_err(|_| WRONG_PASSWORD.into())
    }

    /// The encoded list of bags in one part of the store.
    fn open_part(&self, part: AnyRef<'_>, password: &str) -> Result<Vec<u8>, String> {
        let (kind, value) = typed(part)?;
        match &*kind {
            DATA => Ok(value.value().to_vec()),
            ENCRYPTED_DATA => {
                let info = field(value, 1)?;
                let bags = self.decrypt(field(info, 1)?, field(info, 2)?.value(), password)?;
                Ok(bags.ok_or(WRONG_PASSWORD)?)
            }
            other => Err(unknown(other)),
        }
    }

    fn decrypt_key(&self, key: AnyRef<'_>, password: &str) -> Result<Option<Vec<u8>>, String> {
        let key = self.decrypt(field(key, 0)?, field(key, 1)?.value(), password)?;
        Ok(key.filter(|key| is_sequence(key)))
    }

    /// `None` if the padding shows that the password is wrong.
    fn decrypt(
        &self,
        algorithm: AnyRef<'_>,
        data: &[u8],
        password: &str,
    ) -> Result<Option<Vec<u8>>, String> {
        let parameters = field(algorithm, 1)?;
        let cipher = match &*kind_of(algorithm)? {
            PBES2 => return self.decrypt_pbes2(parameters, data, password),
            // PBES1 of RFC 8018, the default of `openssl pkcs8` before version 1.1.
            MD5_DES => {
                let (salt, iterations) = self.salt(parameters, 0)?;
                let first = Md5::digest([password.as_bytes(), salt].concat());
                let sum = (1..iterations.get()).fold(first, |sum, _| Md5::digest(sum));
                return Ok(KeyCipher::Des.decrypt(&sum[..8], &sum[8..], data));
            }
            SHA1_3DES => KeyCipher::TripleDes,
            SHA1_RC2_40 => KeyCipher::Rc2,
            other => return Err(unknown(other)),
        };
        let (hash, salt) = (&digest::SHA1_FOR_LEGACY_USE_ONLY, self.salt(parameters, 0)?);
        let key = derive(hash, password, salt, FOR_KEY, cipher.key_bytes());
        Ok(cipher.decrypt(&key, &derive(hash, password, salt, FOR_IV, 8), data))
    }

    fn decrypt_pbes2(
        &self,
        parameters: AnyRef<'_>,
        data: &[u8],
        password: &str,
    ) -> Result<Option<Vec<u8>>, String> {
        let (derivation, encryption) = (field(parameters, 0)?, field(parameters, 1)?);
        let cipher = match &*kind_of(encryption)? {
            "2.16.840.1.101.3.4.1.2" => KeyCipher::Aes128,
            "2.16.840.1.101.3.4.1.22" => KeyCipher::Aes192,
            "2.16.840.1.101.3.4.1.42" => KeyCipher::Aes256,
            DES3_CBC => KeyCipher::TripleDes,
            other => return Err(unknown(other)),
        };
        if kind_of(derivation)? != PBKDF2 {
            return Err(unknown(&kind_of(derivation)?));
        }
        let settings = field(derivation, 1)?;
        let hash = fields(settings)?
            .into_iter()
            .skip(2)
            .find_map(|it| kind_of(it).ok());
        let hash = match hash.as_deref() {
            None | Some("1.2.840.113549.2.7") => pbkdf2::PBKDF2_HMAC_SHA1,
            Some("1.2.840.113549.2.9") => pbkdf2::PBKDF2_HMAC_SHA256,
            Some("1.2.840.113549.2.10") => pbkdf2::PBKDF2_HMAC_SHA384,
            Some("1.2.840.113549.2.11") => pbkdf2::PBKDF2_HMAC_SHA512,
            Some(other) => return Err(unknown(other)),
        };
        let (salt, iterations) = self.salt(settings, 0)?;
        let mut key = vec![0; cipher.key_bytes()];
        pbkdf2::derive(hash, iterations, salt, password.as_bytes(), &mut key);
        Ok(cipher.decrypt(&key, field(encryption, 1)?.value(), data))
    }
}

/// The derivation of RFC 7292, appendix B.2.
fn derive(
    hash: &'static digest::Algorithm,
    password: &str,
    (salt, iterations): (&[u8], NonZeroU32),
    purpose: u8,
    length: usize,
) -> Vec<u8> {
    let block = hash.block_len();
    let fill = |part: &[u8]| -> Vec<u8> {
        let repeated = part.iter().cycle().take(part.len().next_multiple_of(block));
        repeated.copied().collect()
    };
    let mut input = [fill(salt), fill(&[utf16(password), vec![0, 0]].concat())].concat();
    let mut derived = Vec::new();
    while derived.len() < length {
        let mut sum = digest::digest(hash, &[&vec![purpose; block][..], &input].concat());
        for _ in 1..iterations.get() {
            sum = digest::digest(hash, sum.as_ref());
        }
        derived.extend_from_slice(sum.as_ref());
        let addend = fill(sum.as_ref());
        for part in input.chunks_mut(block) {
            let mut carry = 1;
            for (byte, added) in part.iter_mut().zip(&addend).rev() {
                carry += u16::from(*byte) + u16::from(*added);
                *byte = carry as u8;
                carry >>= 8;
            }
        }
    }
    derived.truncate(length);
    derived
}
