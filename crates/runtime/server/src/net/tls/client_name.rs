//! The user that a client certificate names, by the rules of RabbitMQ's `ssl_cert_login_from`.
//!
//! Differences: RabbitMQ 4.3.6 writes attributes that it does not know as Erlang terms, and IP
//! addresses as raw bytes. Here both are text.

use std::fmt::Write;
use std::net::IpAddr;

use config::{CertLoginFrom, CertLoginSanType, TlsConfig};
use x509_cert::Certificate;
use x509_cert::attr::{AttributeTypeAndValue, AttributeValue};
use x509_cert::der::asn1::ObjectIdentifier;
use x509_cert::der::{Tag, Tagged};
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::name::Name;

const COMMON_NAME: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.4.3");

/// Names of the attributes as in RFC 4514, and some that RabbitMQ adds.
const ATTRIBUTES: [(&str, ObjectIdentifier); 16] = [
    ("CN", COMMON_NAME),
    ("SN", ObjectIdentifier::new_unwrap("2.5.4.4")),
    ("SERIALNUMBER", ObjectIdentifier::new_unwrap("2.5.4.5")),
    ("C", ObjectIdentifier::new_unwrap("2.5.4.6")),
    ("L", ObjectIdentifier::new_unwrap("2.5.4.7")),
    ("ST", ObjectIdentifier::new_unwrap("2.5.4.8")),
    ("O", ObjectIdentifier::new_unwrap("2.5.4.10")),
    ("OU", ObjectIdentifier::new_unwrap("2.5.4.11")),
    ("TITLE", ObjectIdentifier::new_unwrap("2.5.4.12")),
    ("GIVENNAME", ObjectIdentifier::new_unwrap("2.5.4.42")),
    ("INITIALS", ObjectIdentifier::new_unwrap("2.5.4.43")),
    (
        "GENERATIONQUALIFIER",
        ObjectIdentifier::new_unwrap("2.5.4.44"),
    ),
    ("PSEUDONYM", ObjectIdentifier::new_unwrap("2.5.4.65")),
    (
        "DC",
        ObjectIdentifier::new_unwrap("0.9.2342.19200300.100.1.25"),
    ),
    (
        "UID",
        ObjectIdentifier::new_unwrap("0.9.2342.19200300.100.1.1"),
    ),
    (
        "EMAILADDRESS",
        ObjectIdentifier::new_unwrap("1.2.840.113549.1.9.1"),
    ),
];

/// The user of a verified certificate; `None` if it does not name one.
pub fn client_name(certificate: &[u8], config: &TlsConfig) -> Option<String> {
    let certificate = logins::der::decode::<Certificate>(certificate).ok()?;
    let name = match config.cert_login_from {
        CertLoginFrom::Subject => distinguished_name(&certificate.tbs_certificate.subject),
        CertLoginFrom::CommonName => common_name(&certificate.tbs_certificate.subject),
        CertLoginFrom::Alternative => {
            let (kind, index) = (config.cert_login_san_type, config.cert_login_san_index);
            alternative_name(&certificate, kind, index)?
        }
    };
    (!name.is_empty()).then_some(name)
}

/// Several common names are joined with commas.
fn common_name(name: &Name) -> String {
    let attributes = name.0.iter().flat_map(|part| part.0.iter());
    let names = attributes.filter(|attribute| attribute.oid == COMMON_NAME);
    let names: Vec<String> = names.map(|attribute| text(&attribute.value)).collect();
    names.join(",")
}

/// In the notation of RFC 4514: the last part comes first.
pub fn distinguished_name(name: &Name) -> String {
    let parts = name.0.iter().rev().map(|part| {
        let attributes: Vec<String> = part.0.iter().map(attribute).collect();
        attributes.join("+")
    });
    parts.collect::<Vec<_>>().join(",")
}

fn attribute(attribute: &AttributeTypeAndValue) -> String {
    let value = escaped(&text(&attribute.value));
    let mut known = ATTRIBUTES.iter();
    match known.find(|(_, oid)| *oid == attribute.oid) {
        Some((name, _)) => format!("{name}={value}"),
        None => format!("{}={value}", attribute.oid),
    }
}

fn text(value: &AttributeValue) -> String {
    let bytes = value.value();
    match value.tag() {
        Tag::BmpString => {
            let units = bytes.chunks_exact(2);
            let units = units.map(|unit| u16::from_be_bytes([unit[0], unit[1]]));
            let text = char::decode_utf16(units);
            text.map(|unit| unit.unwrap_or(char::REPLACEMENT_CHARACTER))
                .collect()
        }
        // As most software does, its characters are taken for Latin 1.
        Tag::TeletexString => bytes.iter().copied().map(char::from).collect(),
        _ => String::from_utf8_lossy(bytes).into_owned(),
    }
}

/// Escapes special characters, and all that are not printable ASCII.
fn escaped(value: &str) -> String {
    let mut escaped = String::with_capacity(value.len());
    let last = value.len().saturating_sub(1);
    for (at, byte) in value.bytes().enumerate() {
        match byte {
            b' ' if at == 0 || at == last => escaped.push_str("\\ "),
            b'#' if at == 0 => escaped.push_str("\\#"),
            b'"' | b'+' | b',' | b';' | b'<' | b'>' | b'\\' => {
                escaped.push('\\');
                escaped.push(byte.into());
            }
            b' '..b'~' => escaped.push(byte.into()),
            _ => write!(escaped, "\\{byte:02X}").expect("a string takes everything"),
        }
    }
    escaped
}

/// The name number `index` of its kind.
fn alternative_name(
    certificate: &Certificate,
    kind: CertLoginSanType,
    index: usize,
) -> Option<String> {
    let (_, names) = certificate.tbs_certificate.get::<SubjectAltName>().ok()??;
    let mut of_kind = names.0.iter().filter_map(|name| match (kind, name) {
        (CertLoginSanType::Dns, GeneralName::DnsName(name))
        | (CertLoginSanType::Email, GeneralName::Rfc822Name(name))
        | (CertLoginSanType::Uri, GeneralName::UniformResourceIdentifier(name)) => {
            Some(name.to_string())
        }
        (CertLoginSanType::Ip, GeneralName::IpAddress(address)) => ip_address(address.as_bytes()),
        _ => None,
    });
    of_kind.nth(index)
}

fn ip_address(bytes: &[u8]) -> Option<String> {
    let address = match bytes.len() {
        4 => IpAddr::from(<[u8; 4]>::try_from(bytes).ok()?),
        _ => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?),
    };
    Some(address.to_string())
}
