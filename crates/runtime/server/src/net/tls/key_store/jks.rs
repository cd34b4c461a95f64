//! The format JKS: a list of keys and certificates, and a SHA-1 of it and the password.

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use x509_cert::der::Decode;
use x509_cert::der::asn1::AnyRef;

use super::pkcs12::fields;
use super::{
    DAMAGED, KeyStoreContent, KeyStorePasswords, WRONG_KEY_PASSWORD, WRONG_PASSWORD, utf16,
};

const HASH_BYTES: usize = 20;
/// The format hashes this between the password and the content.
const WHITENER: &[u8] = b"Mighty Aphrodite";
const KEY_ENTRY: u32 = 1;
const CERTIFICATE_ENTRY: u32 = 2;

/// As in Java, certificates can be read without the password.
pub(super) fn read(
    bytes: &[u8],
    passwords: KeyStorePasswords<'_>,
) -> Result<KeyStoreContent, &'static str> {
    let (body, hash) = bytes.split_last_chunk::<HASH_BYTES>().ok_or(DAMAGED)?;
    let (content, key) = entries(body).ok_or(DAMAGED)?;
    if passwords
        .store
        .is_some_and(|password| sha1(&[&utf16(password), WHITENER, body]) != hash)
    {
        return Err(WRONG_PASSWORD);
    }
    let key = key
        .zip(passwords.key)
        .map(|(key, password)| decrypt(key, &utf16(password)));
    Ok(KeyStoreContent {
        key: key.transpose()?,
        ..content
    })
}

/// The certificates, and the first key as it is stored.
fn entries(body: &[u8]) -> Option<(KeyStoreContent, Option<&[u8]>)> {
    let mut input = JksInput(body.get(4..)?);
    let (version, count) = (input.number()?, input.number()?);
    let (mut content, mut first_key) = (KeyStoreContent::default(), None);
    for _ in 0..count {
        let kind = input.number()?;
        // Its alias and its time.
        input.text()?;
        input.take(8)?;
        match kind {
            KEY_ENTRY => {
                first_key.get_or_insert(input.block()?);
                for _ in 0..input.number()? {
                    content.chains.push(input.certificate(version)?);
                }
            }
            CERTIFICATE_ENTRY => content.trusted.push(input.certificate(version)?),
            _ => return None,
        }
    }
    Some((content, first_key))
}

/// A key is a salt, its bytes XOR a chain of hashes, and a hash to check the result.
fn decrypt(stored: &[u8], password: &[u8]) -> Result<Vec<u8>, &'static str> {
    let info = AnyRef::from_der(stored)
        .ok()
        .and_then(|info| fields(info).ok());
    let data = info.and_then(|info| Some(info.get(1)?.value()));
    let (salt, rest) = data
        .and_then(<[u8]>::split_first_chunk::<HASH_BYTES>)
        .ok_or(DAMAGED)?;
    let (encrypted, check) = rest.split_last_chunk::<HASH_BYTES>().ok_or(DAMAGED)?;
    let (mut key, mut pad) = (Vec::new(), salt.to_vec());
    for block in encrypted.chunks(HASH_BYTES) {
        pad = sha1(&[password, &pad]);
        key.extend(block.iter().zip(&pad).map(|(byte, pad)| byte ^ pad));
    }
    match sha1(&[password, &key]) == check {
        true => Ok(key),
        false => Err(WRONG_KEY_PASSWORD),
    }
}

fn sha1(parts: &[&[u8]]) -> Vec<u8> {
    digest(&SHA1_FOR_LEGACY_USE_ONLY, &parts.concat())
        .as_ref()
        .to_vec()
}

struct JksInput<'a>(&'a [u8]);

impl<'a> JksInput<'a> {
    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        self.0.split_off(..length)
    }

    fn number(&mut self) -> Option<u32> {
        Some(u32::from_be_bytes(self.take(4)?.try_into().ok()?))
    }

    fn text(&mut self) -> Option<&'a [u8]> {
        let length = u16::from_be_bytes(self.take(2)?.try_into().ok()?);
        self.take(length.into())
    }

    fn block(&mut self) -> Option<&'a [u8]> {
        let length = self.number()?;
        self.take(length as usize)
    }

    fn certificate(&mut self, version: u32) -> Option<Vec<u8>> {
        // Its type, which is always X.509.
        if version > 1 {
            self.text()?;
        }
        Some(self.block()?.to_vec())
    }
}
