//! Frames inside TLS, over any socket.
//!
//! Certificates prove nothing here: the greeting binds the session to the shared secret.

use std::borrow::Cow;
use std::io::{self, BufRead, ErrorKind, IoSlice, Read, Write};
use std::net::Ipv4Addr;
use std::sync::{Arc, LazyLock};

use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::aws_lc_rs::{cipher_suite, default_provider};
use rustls::crypto::{CryptoProvider, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::version::TLS13;
use rustls::{
    ClientConfig, ClientConnection, DigitallySignedStruct, ServerConfig, ServerConnection,
    SignatureScheme,
};

use crate::error::LinkError;
use crate::tickets::RelayTickets;
use crate::wire::{self, LinkDecoder, LinkFrameKind};

const PROTOCOL: &[u8] = b"troika-link";
const EXPORTER_LABEL: &[u8] = b"EXPORTER-troika-link";

static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| {
    Arc::new(CryptoProvider {
        // The fastest first.
        cipher_suites: vec![
            cipher_suite::TLS13_AES_128_GCM_SHA256,
            cipher_suite::TLS13_AES_256_GCM_SHA384,
            cipher_suite::TLS13_CHACHA20_POLY1305_SHA256,
        ],
        ..default_provider()
    })
});

static DIALLING: LazyLock<Arc<ClientConfig>> = LazyLock::new(|| {
    let mut config = ClientConfig::builder_with_provider(PROVIDER.clone())
        .with_protocol_versions(&[&TLS13])
        .expect("the cipher suites are those of TLS 1.3")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(ThrowawayKeyVerifier))
        .with_no_client_auth();
    config.alpn_protocols = vec![PROTOCOL.into()];
    config.resumption = Resumption::disabled();
    Arc::new(config)
});

/// The settings of a node's relays, which resume sessions. The secret is proven for each session all the same.
pub(crate) fn relaying() -> Arc<ClientConfig> {
    let mut config = ClientConfig::clone(&DIALLING);
    config.resumption = Resumption::store(Arc::new(RelayTickets::default()));
    Arc::new(config)
}

/// The settings of a port, with a new key.
pub(crate) fn accepting() -> io::Result<Arc<ServerConfig>> {
    let key = rcgen::KeyPair::generate().map_err(io::Error::other)?;
    let certificate = rcgen::CertificateParams::default().self_signed(&key);
    let certificate = certificate.map_err(io::Error::other)?.der().clone();
    let mut config = ServerConfig::builder_with_provider(PROVIDER.clone())
        .with_protocol_versions(&[&TLS13])
        .map_err(io::Error::other)?
        .with_no_client_auth()
        .with_single_cert(vec![certificate], PrivateKeyDer::from(key))
        .map_err(io::Error::other)?;
    config.alpn_protocols = vec![PROTOCOL.into()];
    config.send_tls13_tickets = 1;
    Ok(Arc::new(config))
}

pub(crate) struct LinkChannel {
    tls: rustls::Connection,
    decoder: LinkDecoder,
}

impl LinkChannel {
    pub fn dial() -> Result<LinkChannel, LinkError> {
        LinkChannel::dial_with(&DIALLING)
    }

    pub fn dial_with(config: &Arc<ClientConfig>) -> Result<LinkChannel, LinkError> {
        // With an address in place of a name, no name is sent.
        let nameless = ServerName::from(Ipv4Addr::UNSPECIFIED);
        LinkChannel::new(ClientConnection::new(config.clone(), nameless).map(Into::into))
    }

    pub fn accept(config: &Arc<ServerConfig>) -> Result<LinkChannel, LinkError> {
        LinkChannel::new(ServerConnection::new(config.clone()).map(Into::into))
    }

    fn new(tls: Result<rustls::Connection, rustls::Error>) -> Result<LinkChannel, LinkError> {
        let mut tls = tls.map_err(|error| LinkError::lost(io::Error::other(error)))?;
        // Callers encrypt a bounded amount, and only when the last has been sent.
        tls.set_buffer_limit(None);
        let decoder = LinkDecoder::default();
        Ok(LinkChannel { tls, decoder })
    }

    /// The value that only the two ends of this session know, once the handshake is done.
    pub fn session(&self) -> Result<Option<[u8; 32]>, LinkError> {
        if self.tls.is_handshaking() {
            return Ok(None);
        }
        if self.tls.alpn_protocol() != Some(PROTOCOL) {
            return Err(LinkError::stranger("it uses TLS for something else"));
        }
        let session = self
            .tls
            .export_keying_material([0; 32], EXPORTER_LABEL, None);
        session.map(Some).map_err(LinkError::stranger)
    }

    /// Reads once and decrypts; call `next_frame` until it has no more before reading again. Returns
    /// the number of bytes, or `None` if the read would block.
    pub fn read_from(&mut self, source: &mut dyn Read) -> Result<Option<usize>, LinkError> {
        let bytes = match self.tls.read_tls(source) {
            Ok(0) => return Err(LinkError::closed()),
            Ok(bytes) => bytes,
            Err(error) if error.kind() == ErrorKind::Interrupted => 0,
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(None),
            Err(error) => return Err(LinkError::lost(error)),
        };
        match self.tls.process_new_packets() {
            Ok(_) => Ok(Some(bytes)),
            Err(error) if self.tls.is_handshaking() => Err(LinkError::stranger(error)),
            Err(error) => Err(LinkError {
                is_from_peer: matches!(error, rustls::Error::AlertReceived(_)),
                ..wire::damaged(error)
            }),
        }
    }

    /// Passes the next frame to `take`, if it has arrived whole.
    pub fn next_frame<R>(
        &mut self,
        data_bytes_max: usize,
        take: impl FnOnce(LinkFrameKind, Cow<'_, [u8]>) -> Result<R, LinkError>,
    ) -> Result<Option<R>, LinkError> {
        let mut reader = self.tls.reader();
        loop {
            let mut rest = match reader.fill_buf() {
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(None),
                Ok([]) | Err(_) => return Err(LinkError::closed()),
                Ok(chunk) => chunk,
            };
            let available = rest.len();
            let frame = self.decoder.next(&mut rest, data_bytes_max)?;
            let consumed = available - rest.len();
            if let Some((kind, payload)) = frame {
                let taken = take(kind, payload);
                reader.consume(consumed);
                self.decoder.release();
                return taken.map(Some);
            }
            reader.consume(consumed);
        }
    }

    /// With the bytes behind the last frame that was taken.
    pub fn into_session(self) -> rustls::Connection {
        self.tls
    }

    pub fn is_within_data(&self) -> bool {
        self.decoder.is_within_data()
    }

    /// Encrypts all of `parts`, into as few records as possible.
    pub fn encrypt(&mut self, parts: &[IoSlice<'_>]) -> Result<(), LinkError> {
        let taken = self.tls.writer().write_vectored(parts);
        if taken.map_err(LinkError::lost)? < parts.iter().map(|part| part.len()).sum() {
            return Err(LinkError::lost(ErrorKind::WriteZero.into()));
        }
        Ok(())
    }

    pub fn encrypt_frame(&mut self, kind: LinkFrameKind, payload: &[u8]) -> Result<(), LinkError> {
        self.encrypt(&[
            IoSlice::new(&kind.prefix(payload.len())),
            IoSlice::new(payload),
        ])
    }

    pub fn has_unsent(&self) -> bool {
        self.tls.wants_write()
    }

    /// Writes what is encrypted. Returns false if the socket would block.
    pub fn write_to(&mut self, socket: &mut dyn Write) -> Result<bool, LinkError> {
        while self.tls.wants_write() {
            match self.tls.write_tls(socket) {
                Ok(0) => return Err(LinkError::closed()),
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(false),
                Err(error) => return Err(LinkError::lost(error)),
            }
        }
        Ok(true)
    }

    /// Tries to tell the other side why the connection ends. No frame may be half sent. If TLS itself
    /// has failed, its alert is sent instead.
    pub fn refuse(&mut self, socket: &mut dyn Write, why: &LinkError) {
        if why.is_news_to_peer() {
            let _ = self.encrypt_frame(LinkFrameKind::Refusal, &wire::encode_refusal(why));
            let _ = self.write_to(socket);
        }
    }
}

/// Accepts any certificate whose key has signed the handshake.
#[derive(Debug)]
struct ThrowawayKeyVerifier;

impl ServerCertVerifier for ThrowawayKeyVerifier {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(rustls::PeerIncompatible::Tls12NotOffered.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &PROVIDER.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        PROVIDER
            .signature_verification_algorithms
            .supported_schemes()
    }
}
