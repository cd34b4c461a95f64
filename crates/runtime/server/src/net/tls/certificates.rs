//! The certificates in the files of the configuration, for operators.

use std::path::Path;

use api::answer::CertificateRow;
use config::TlsConfig;
use rustls::pki_types::CertificateDer;
use x509_cert::Certificate;
use x509_cert::time::Time;

use super::client_name::distinguished_name;
use super::key_store;

/// A row for each certificate. A file that cannot be read has one with the reason.
pub fn rows(config: &TlsConfig) -> Vec<CertificateRow> {
    let mut rows = rows_of_section("tls", config);
    for (name, own) in config.listeners.iter() {
        rows.extend(rows_of_section(&format!("tls.listeners.{name}"), own));
    }
    rows
}

fn rows_of_section(section: &str, config: &TlsConfig) -> Vec<CertificateRow> {
    let mut rows = Vec::new();
    for (key, file, read) in [
        (
            "certificate",
            &config.certificate,
            key_store::chain as fn(_, _) -> _,
        ),
        ("client_ca", &config.client_ca, key_store::authorities),
    ] {
        let Some(file) = file else { continue };
        let place = CertificateRow {
            key: format!("{section}.{key}"),
            file: file.to_string_lossy().into_owned(),
            ..CertificateRow::default()
        };
        match read(config, file).and_then(|found| parse(&found)) {
            Ok(certificates) => rows.extend(certificates.iter().map(|one| row(&place, one))),
            Err(error) => rows.push(CertificateRow {
                error: Some(error),
                ..place
            }),
        }
    }
    rows
}

/// All certificates of a PEM file.
pub fn read(file: &Path) -> Result<Vec<Certificate>, String> {
    parse(&super::pem::read(file, "certificate")?)
}

fn parse(certificates: &[CertificateDer<'_>]) -> Result<Vec<Certificate>, String> {
    let parse = |der: &CertificateDer<'_>| {
        logins::der::decode::<Certificate>(der).map_err(|error| error.to_string())
    };
    certificates.iter().map(parse).collect()
}

fn row(place: &CertificateRow, certificate: &Certificate) -> CertificateRow {
    let certificate = &certificate.tbs_certificate;
    let since_1970_ms = |time: &Time| time.to_unix_duration().as_millis() as u64;
    let validity = &certificate.validity;
    CertificateRow {
        subject: Some(distinguished_name(&certificate.subject)),
        issuer: Some(distinguished_name(&certificate.issuer)),
        valid_from_ms: Some(since_1970_ms(&validity.not_before)),
        expires_ms: Some(since_1970_ms(&validity.not_after)),
        expires: Some(validity.not_after.to_string()),
        ..place.clone()
    }
}
