//! TLS for the connections of a run.

use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::Arc;

use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore};

/// Whom the connections trust, and under which name.
#[derive(Clone)]
pub struct BenchTrust {
    config: Arc<ClientConfig>,
    host: ServerName<'static>,
}

impl BenchTrust {
    pub fn load(ca: &Path, host: &str) -> Result<BenchTrust, String> {
        let wrong = |error: &dyn std::fmt::Display| format!("--tls-ca {}: {error}", ca.display());
        let mut roots = RootCertStore::empty();
        for certificate in CertificateDer::pem_file_iter(ca).map_err(|e| wrong(&e))? {
            let certificate = certificate.map_err(|e| wrong(&e))?;
            roots.add(certificate).map_err(|e| wrong(&e))?;
        }
        if roots.is_empty() {
            return Err(wrong(&"it has no certificate in PEM"));
        }
        let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
        let builder = builder.with_safe_default_protocol_versions();
        let builder = builder.expect("the provider supports TLS 1.2 and 1.3");
        let host = ServerName::try_from(host.to_owned());
        Ok(BenchTrust {
            config: Arc::new(builder.with_root_certificates(roots).with_no_client_auth()),
            host: host.map_err(|error| format!("--host: {error}"))?,
        })
    }

    /// `socket` must block.
    pub fn handshake(&self, socket: &mut (impl Read + Write)) -> io::Result<BenchTls> {
        let session = ClientConnection::new(Arc::clone(&self.config), self.host.clone());
        let mut session = session.map_err(io::Error::other)?;
        while session.is_handshaking() {
            session.complete_io(socket)?;
        }
        Ok(BenchTls {
            session: Some(Box::new(session)),
            in_flight: 0,
        })
    }
}

/// Reads and writes a socket, which may block or not. The default is without TLS.
#[derive(Debug, Default)]
pub struct BenchTls {
    session: Option<Box<ClientConnection>>,
    /// Bytes that were encrypted, but not written to the socket completely.
    in_flight: usize,
}

impl BenchTls {
    /// With TLS, a short read does not mean that the socket is empty.
    pub fn is_used(&self) -> bool {
        self.session.is_some()
    }

    pub fn read(&mut self, socket: &mut impl Read, bytes: &mut [u8]) -> io::Result<usize> {
        let Some(session) = &mut self.session else {
            return socket.read(bytes);
        };
        loop {
            match session.reader().read(bytes) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                read => return read,
            }
            session.read_tls(socket)?;
            session.process_new_packets().map_err(io::Error::other)?;
        }
    }

    /// After an error, the next call must begin with the same bytes.
    pub fn write(&mut self, socket: &mut impl Write, bytes: &[u8]) -> io::Result<usize> {
        let Some(session) = &mut self.session else {
            return socket.write(bytes);
        };
        while self.in_flight == 0 || session.wants_write() {
            match session.wants_write() {
                true => drop(session.write_tls(socket)?),
                false => self.in_flight = session.writer().write(bytes)?,
            }
        }
        Ok(std::mem::take(&mut self.in_flight))
    }

    /// `socket` must block.
    pub fn write_all(&mut self, socket: &mut impl Write, mut bytes: &[u8]) -> io::Result<()> {
        if !self.is_used() {
            return socket.write_all(bytes);
        }
        while !bytes.is_empty() {
            bytes = &bytes[self.write(socket, bytes)?..];
        }
        Ok(())
    }
}
