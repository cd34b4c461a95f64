//! What a member tells the leader at the start of a relay. Integers are little-endian.
//!
//! ```text
//! client   1 | protocol: u8 | remote: address | local: address | has TLS: u8 | tls | told | fields of later versions
//! entry    a client without later fields | backend: bytes, only if an outside one has admitted the client
//! close    2 | reason: bytes | fields of later versions
//! trunk    3 | fields of later versions
//! protocol bits 0-3: the protocol; 4-5: the opening of the transport; 6: RabbitMQ's dialect of STOMP
//! address  4 | ip: 4 bytes | port: u16    or    6 | ip: 16 bytes | port: u16 | scope: u32
//! tls      version: u16 | cipher suite: u16 | has a user: u8 | user: bytes | certificate: bytes
//! told     host: bytes | port: u16, only if the protocol has an advertised address
//! bytes    length: u16 | content
//! ```

use std::net::{SocketAddr, SocketAddrV6};
use std::sync::Arc;

use config::TransportOpening;
use gateway::frontend::{AdvertisedAddress, Peer, Protocol, StompDialect};
use rustls::crypto::aws_lc_rs::ALL_CIPHER_SUITES;

use crate::net::tls::details::TlsDetails;
use crate::net::transport::ClientTransport;

/// A certificate with a longer name names no user, and a longer reason is cut.
const TEXT_BYTES_MAX: usize = 1024;
/// A larger certificate is not shown to operators.
const CERTIFICATE_BYTES_MAX: usize = 8 << 10;
const _: () =
    assert!(400 + TEXT_BYTES_MAX + CERTIFICATE_BYTES_MAX <= links::wire::RELAY_HEADER_BYTES_MAX);

#[derive(Clone, PartialEq, Debug)]
pub enum RelayHeader {
    /// The bytes of this client follow.
    Client {
        peer: Peer,
        transport: ClientTransport,
        tls: Option<ClientTls>,
        /// Exactly if the protocol has one.
        advertised: Option<AdvertisedAddress>,
    },
    /// The leader is to close all clients of the sender, as an operator does. No bytes follow.
    CloseClients { reason: String },
    /// The frames of a [trunk](crate::net::trunk) follow.
    Trunk,
}

/// The TLS between a client and the node that it has dialled.
#[derive(Clone, PartialEq, Debug)]
pub struct ClientTls {
    pub details: TlsDetails,
    /// The user that the verified certificate names.
    pub user: Option<Arc<str>>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the header of a relay is damaged: {0}")]
pub struct DamagedRelayHeader(&'static str);

impl RelayHeader {
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        match self {
            RelayHeader::Client {
                peer,
                transport,
                tls,
                advertised,
            } => {
                let protocol = peer.protocol.spec().number;
                let opening = match transport.opening {
                    TransportOpening::Nothing => 0,
                    TransportOpening::WebSocket => 1,
                    TransportOpening::Detection => 2,
                    TransportOpening::Grpc => 3,
                };
                let dialect = match transport.dialect {
                    StompDialect::Activemq => 0,
                    StompDialect::Rabbitmq => 1,
                };
                out.extend([1, protocol | opening << 4 | dialect << 6]);
                write_address(peer.remote, &mut out);
                write_address(peer.local, &mut out);
                out.push(tls.is_some().into());
                if let Some(tls) = tls {
                    write_tls(tls, &mut out);
                }
                if let Some(AdvertisedAddress { host, port }) = advertised {
                    write_bytes(host.as_bytes(), &mut out);
                    out.extend(port.to_le_bytes());
                }
            }
            RelayHeader::CloseClients { reason } => {
                out.push(2);
                let mut ends = (0..=TEXT_BYTES_MAX).rev();
                let fitting = ends.find_map(|end| reason.get(..end)).unwrap_or_default();
                write_bytes(fitting.as_bytes(), &mut out);
            }
            RelayHeader::Trunk => out.push(3),
        }
        out
    }

    pub fn decode(bytes: &[u8]) -> Result<RelayHeader, DamagedRelayHeader> {
        RelayHeader::read(&mut RelayHeaderReader(bytes))
    }

    /// The origin in the entry of a served client. It also decodes as this header.
    pub fn encode_for_entry(&self, backend: Option<&str>) -> Vec<u8> {
        let mut out = self.encode();
        if let Some(backend) = backend {
            write_bytes(backend.as_bytes(), &mut out);
        }
        out
    }

    pub fn backend_in_entry(origin: &[u8]) -> Option<&str> {
        let mut input = RelayHeaderReader(origin);
        RelayHeader::read(&mut input).ok()?;
        input.text().ok()
    }

    fn read(input: &mut RelayHeaderReader<'_>) -> Result<RelayHeader, DamagedRelayHeader> {
        match input.take()? {
            [1] => {
                let (protocol, transport) = input.protocol()?;
                let peer = Peer {
                    protocol,
                    remote: input.address()?,
                    local: input.address()?,
                };
                let tls = input.flag()?.then(|| input.tls()).transpose()?;
                let is_advertised = protocol.spec().has_advertised_address;
                let advertised = is_advertised.then(|| input.advertised()).transpose()?;
                Ok(RelayHeader::Client {
                    peer,
                    transport,
                    tls,
                    advertised,
                })
            }
            [2] => Ok(RelayHeader::CloseClients {
                reason: input.text()?.to_owned(),
            }),
            [3] => Ok(RelayHeader::Trunk),
            _ => Err(DamagedRelayHeader("its kind is unknown")),
        }
    }
}

fn write_address(address: SocketAddr, out: &mut Vec<u8>) {
    match address {
        SocketAddr::V4(address) => {
            out.push(4);
            out.extend(address.ip().octets());
            out.extend(address.port().to_le_bytes());
        }
        SocketAddr::V6(address) => {
            out.push(6);
            out.extend(address.ip().octets());
            out.extend(address.port().to_le_bytes());
            out.extend(address.scope_id().to_le_bytes());
        }
    }
}

fn write_tls(ClientTls { details, user }: &ClientTls, out: &mut Vec<u8>) {
    out.extend(details.version.map_or(0, u16::from).to_le_bytes());
    let suite = details.cipher_suite.map(|suite| suite.suite());
    out.extend(suite.map_or(0, u16::from).to_le_bytes());
    let user = user.as_deref().filter(|user| user.len() <= TEXT_BYTES_MAX);
    out.push(user.is_some().into());
    write_bytes(user.unwrap_or_default().as_bytes(), out);
    let certificate = details.certificate.as_deref();
    let certificate = certificate.filter(|der| der.len() <= CERTIFICATE_BYTES_MAX);
    write_bytes(certificate.unwrap_or_default(), out);
}

fn write_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    out.extend((bytes.len() as u16).to_le_bytes());
    out.extend(bytes);
}

struct RelayHeaderReader<'a>(&'a [u8]);

const TOO_SHORT: DamagedRelayHeader = DamagedRelayHeader("it is too short");

impl<'a> RelayHeaderReader<'a> {
    fn take<const N: usize>(&mut self) -> Result<[u8; N], DamagedRelayHeader> {
        let (taken, rest) = self.0.split_first_chunk().ok_or(TOO_SHORT)?;
        self.0 = rest;
        Ok(*taken)
    }

    fn number(&mut self) -> Result<u16, DamagedRelayHeader> {
        self.take().map(u16::from_le_bytes)
    }

    /// Protocol and transport share a byte, so that an older leader refuses a transport that it lacks.
    fn protocol(&mut self) -> Result<(Protocol, ClientTransport), DamagedRelayHeader> {
        const UNKNOWN: DamagedRelayHeader = DamagedRelayHeader("its protocol is unknown");
        let [byte] = self.take()?;
        let protocol = Protocol::numbered(byte & 15).ok_or(UNKNOWN)?;
        let opening = match byte >> 4 & 3 {
            0 => TransportOpening::Nothing,
            1 => TransportOpening::WebSocket,
            2 => TransportOpening::Detection,
            _ => TransportOpening::Grpc,
        };
        let dialect = match byte >> 6 {
            0 => StompDialect::Activemq,
            1 => StompDialect::Rabbitmq,
            _ => return Err(UNKNOWN),
        };
        Ok((protocol, ClientTransport { opening, dialect }))
    }

    fn flag(&mut self) -> Result<bool, DamagedRelayHeader> {
        match self.take()? {
            [flag @ (0 | 1)] => Ok(flag == 1),
            _ => Err(DamagedRelayHeader("a flag is neither 0 nor 1")),
        }
    }

    fn bytes(&mut self, bytes_max: usize) -> Result<&'a [u8], DamagedRelayHeader> {
        let length = usize::from(self.number()?);
        if length > bytes_max {
            return Err(DamagedRelayHeader("a field is too long"));
        }
        self.0.split_off(..length).ok_or(TOO_SHORT)
    }

    fn text(&mut self) -> Result<&'a str, DamagedRelayHeader> {
        let text = str::from_utf8(self.bytes(TEXT_BYTES_MAX)?);
        text.map_err(|_| DamagedRelayHeader("a text is no UTF-8"))
    }

    fn address(&mut self) -> Result<SocketAddr, DamagedRelayHeader> {
        match self.take()? {
            [4] => Ok((self.take::<4>()?, self.number()?).into()),
            [6] => {
                let (ip, port) = (self.take::<16>()?, self.number()?);
                let scope = u32::from_le_bytes(self.take()?);
                Ok(SocketAddrV6::new(ip.into(), port, 0, scope).into())
            }
            _ => Err(DamagedRelayHeader("the family of an address is unknown")),
        }
    }

    fn advertised(&mut self) -> Result<AdvertisedAddress, DamagedRelayHeader> {
        let (host, port) = (self.text()?.into(), self.number()?);
        Ok(AdvertisedAddress { host, port })
    }

    fn tls(&mut self) -> Result<ClientTls, DamagedRelayHeader> {
        let (version, suite) = (self.number()?, self.number()?);
        let (has_user, user) = (self.flag()?, self.text()?);
        let certificate = self.bytes(CERTIFICATE_BYTES_MAX)?;
        let mut suites = ALL_CIPHER_SUITES.iter().copied();
        let details = TlsDetails {
            version: (version != 0).then(|| version.into()),
            cipher_suite: suites.find(|known| u16::from(known.suite()) == suite),
            certificate: (!certificate.is_empty()).then(|| certificate.to_vec().into()),
            server_name: None,
        };
        let user = has_user.then(|| user.into());
        Ok(ClientTls { details, user })
    }
}
