//! What operators see of the TLS of a connection.

use rustls::pki_types::CertificateDer;
use rustls::{ProtocolVersion, SupportedCipherSuite};

/// What was negotiated with a client.
#[derive(Clone, PartialEq, Debug)]
pub struct TlsDetails {
    pub version: Option<ProtocolVersion>,
    pub cipher_suite: Option<SupportedCipherSuite>,
    pub certificate: Option<CertificateDer<'static>>,
    /// The host that the client has named (SNI). A relay does not pass it on.
    pub server_name: Option<Box<str>>,
}

impl TlsDetails {
    /// Erlang's name of the version.
    pub fn version(&self) -> Option<&'static str> {
        match self.version? {
            ProtocolVersion::TLSv1_2 => Some("tlsv1.2"),
            ProtocolVersion::TLSv1_3 => Some("tlsv1.3"),
            _ => None,
        }
    }
}
