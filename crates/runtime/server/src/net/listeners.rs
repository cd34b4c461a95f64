//! Listening sockets: one for each listener and address of the configuration. All ports are
//! reserved before anything else starts, so that a port in use is found early.
//!
//! Caveat: on Linux two sockets can reserve the same port while neither listens. The second one
//! then fails to listen. In both cases it [asks](port_offer) for the port.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};

use mio::net::TcpListener;
use rustix::io::Errno;
use socket2::{Domain, SockRef, Socket, Type};

use config::{ListenHost, ListenerName, ListenersConfig, ServerConfig, TlsMode};
use gateway::frontend::Protocol;

use crate::error::ServerError;
use crate::net::port_offer::{self, PortOffer};
use crate::net::transport::ClientTransport;

/// Connections that wait to be accepted. The system may lower it to its own limit.
const BACKLOG: i32 = 65_535;

/// Attempts to find a port that is free at every address, if the system chooses it.
const CHOSEN_PORTS_MAX: usize = 16;

/// What the configuration says about a port.
#[derive(Clone, Copy)]
pub(crate) struct PortRules {
    /// Every connection begins with a PROXY header.
    pub expects_proxy_header: bool,
    pub tls: Option<TlsMode>,
    pub transport: ClientTransport,
    /// The port is only a default, so the server can do without it.
    pub is_usual: bool,
}

/// A bound socket that does not listen yet: connections are refused as if the port were closed.
pub(crate) struct ReservedPort {
    pub name: ListenerName,
    pub at: SocketAddr,
    pub rules: PortRules,
    socket: Socket,
}

/// A port that is closed while the server runs. Another process can take it.
pub(crate) struct ClosedPort {
    pub name: ListenerName,
    pub at: SocketAddr,
    pub rules: PortRules,
    only_v6: bool,
    /// The bound socket, if the port was still free.
    reserved: Option<Socket>,
    /// The log says that it cannot be opened.
    pub is_reported: bool,
}

/// A listening socket.
pub(crate) struct Listener {
    pub name: ListenerName,
    pub at: SocketAddr,
    pub rules: PortRules,
    pub socket: TcpListener,
    /// Only at a default port.
    pub offer: Option<PortOffer>,
}

/// Reserves the port of every listener at every address. Fails if one is not available, unless it is only a
/// default.
fn reserve(config: &ListenersConfig) -> Result<Vec<ReservedPort>, ServerError> {
    let mut all = Vec::new();
    for (name, port) in config.open() {
        let addresses = resolve(config.hosts(name))?;
        match reserve_port(name, port, config, &addresses) {
            Ok(reserved) => all.extend(reserved),
            Err(error) if config.may_be_skipped(name) => report_skipped(&error),
            Err(error) => return Err(error),
        }
    }
    Ok(all)
}

/// Adds a further port of a listener behind its other ports.
fn reserve_further(
    (name, port, hosts): (ListenerName, u16, &[ListenHost]),
    config: &ListenersConfig,
    all: &mut Vec<ReservedPort>,
) -> Result<(), ServerError> {
    let addresses = resolve(hosts)?;
    // Two sockets can reserve one port, but only one of them can listen.
    let overlaps = |ip: IpAddr| {
        addresses
            .iter()
            .any(|it| it.ip == ip || it.ip.is_unspecified() || ip.is_unspecified())
    };
    if let Some(other) = all
        .iter()
        .find(|it| it.at.port() == port && overlaps(it.at.ip()))
    {
        let (at, source) = (other.at, io::ErrorKind::AddrInUse.into());
        return Err(ServerError::Listen { name, at, source });
    }
    let reserved = reserve_port(name, port, config, &addresses)?.map(|mut port| {
        // Several brokers on one machine have the same default for their proxy's second port.
        port.rules.is_usual |= name.spec().opening == config::TransportOpening::Grpc;
        port
    });
    let after = all.iter().rposition(|known| known.name == name);
    let at = after.map_or(all.len(), |last| last + 1);
    all.splice(at..at, reserved);
    Ok(())
}

/// Logs why a port stays closed that is a default, or that only another broker's file names.
pub(crate) fn report_skipped(error: &ServerError) {
    if let ServerError::Listen { name, at, source } = error {
        tracing::warn!(
            "{at}, the port of listeners.{name}, is skipped until the next start: {source}; choose another \
             port, or false"
        );
    }
}

/// Also reserves the ports of the further broker groups, after those of the first, and the further ports of MQTT. One
/// that is not available is skipped: the others work, and in a cluster the other nodes have this one.
pub(crate) fn reserve_with_groups(config: &ServerConfig) -> Result<Vec<ReservedPort>, ServerError> {
    let (listeners, broker) = (&config.listeners, &config.broker);
    let mut all = reserve(listeners)?;
    let ports = broker.further_ports(listeners.remoting);
    for (group, port) in broker.further_groups().iter().zip(ports) {
        for (name, port) in ListenersConfig::group_ports(port) {
            let addresses = resolve(listeners.hosts(name))?;
            match reserve_port(name, port, listeners, &addresses) {
                Ok(reserved) => {
                    let after = all.iter().rposition(|known| known.name == name);
                    let at = after.map_or(all.len(), |last| last + 1);
                    all.splice(at..at, reserved);
                }
                Err(ServerError::Listen { at, source, .. }) => {
                    tracing::warn!(
                        "{at}, a port of the broker group \"{group}\", is skipped until the next start: {source}"
                    );
                    break;
                }
                Err(other) => return Err(other),
            }
        }
    }
    for further @ (name, port, _) in listeners.further_ports() {
        if let Err(error) = reserve_further(further, listeners, &mut all) {
            tracing::warn!(
                "{port}, a further port of listeners.{name}, is skipped until the next start: {error}"
            );
        }
    }
    Ok(all)
}

/// The ports that the system has chosen. It gives a closed one to the next process that asks for any port, unless a
/// socket is still bound to it. These sockets never listen.
pub(crate) struct ChosenPorts {
    _sockets: Vec<Socket>,
}

impl ChosenPorts {
    /// Must precede the first `listen`: after that, no second socket can be bound.
    pub fn hold(config: &ListenersConfig, ports: &[ReservedPort]) -> ChosenPorts {
        let held = chosen(config, ports).filter_map(|port| bind(port.at, port.is_only_v6()).ok());
        ChosenPorts {
            _sockets: held.map(|(_, socket)| socket).collect(),
        }
    }

    /// The file descriptors that [`ChosenPorts::hold`] takes.
    pub fn descriptors(config: &ListenersConfig, ports: &[ReservedPort]) -> usize {
        chosen(config, ports).count()
    }
}

fn chosen<'a>(
    config: &ListenersConfig,
    ports: &'a [ReservedPort],
) -> impl Iterator<Item = &'a ReservedPort> {
    ports.iter().filter(|it| config.port(it.name) == Some(0))
}

/// The listeners whose ports are in use by another process. Fails if a port cannot be used for
/// another reason.
pub(crate) fn taken(
    config: &ListenersConfig,
) -> Result<Vec<(ListenerName, SocketAddr)>, ServerError> {
    let mut taken = Vec::new();
    for (name, port) in config.needed() {
        let addresses = resolve(config.hosts(name))?;
        match reserve_port(name, port, config, &addresses) {
            Ok(_) => {}
            Err(ServerError::Listen { at, source, .. }) if is_taken(&source) => {
                taken.push((name, at))
            }
            Err(fault) => return Err(fault),
        }
    }
    Ok(taken)
}

/// An address of the configuration that other machines can reach, if there is one.
pub(crate) fn reachable(config: &ListenersConfig) -> Result<Option<IpAddr>, ServerError> {
    let mut hosts: Vec<ListenHost> = Vec::new();
    // A further port whose host is not known here is skipped.
    let further = config.further_ports().map(|(.., hosts)| hosts);
    let further = further.filter(|hosts| resolve(hosts).is_ok()).flatten();
    for host in config
        .open()
        .flat_map(|(name, _)| config.hosts(name))
        .chain(further)
    {
        if !hosts.contains(host) {
            hosts.push(host.clone());
        }
    }
    let mut addresses = resolve(&hosts)?.into_iter().map(|address| address.ip);
    Ok(addresses.find(|ip| !ip.to_canonical().is_loopback()))
}

fn reserve_port(
    name: ListenerName,
    port: u16,
    config: &ListenersConfig,
    addresses: &[ListenAddress],
) -> Result<impl Iterator<Item = ReservedPort>, ServerError> {
    let mut bound = bind_all(addresses, port);
    if let Err(BindError { at, source }) = &bound
        && is_taken(source)
        && !config.may_be_skipped(name)
        && port_offer::ask_for(name, *at)
    {
        bound = bind_all(addresses, port);
    }
    for _ in 1..CHOSEN_PORTS_MAX {
        if port != 0 || !bound.as_ref().is_err_and(|fault| is_taken(&fault.source)) {
            break;
        }
        bound = bind_all(addresses, port);
    }
    let bound =
        bound.map_err(|BindError { at, source }| ServerError::Listen { name, at, source })?;
    let rules = PortRules {
        expects_proxy_header: config.expects_proxy_header(name),
        tls: config.tls_mode(name),
        transport: ClientTransport::of_listener(name, config),
        is_usual: config.may_be_skipped(name),
    };
    Ok(bound.into_iter().map(move |(at, socket)| ReservedPort {
        name,
        at,
        rules,
        socket,
    }))
}

fn is_taken(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::AddrInUse
}

/// Listens, if need be after another server has closed its default port.
fn listen_or_ask(socket: &Socket, name: ListenerName, at: SocketAddr) -> io::Result<()> {
    match socket.listen(BACKLOG) {
        Err(error) if is_taken(&error) && port_offer::ask_for(name, at) => socket.listen(BACKLOG),
        listening => listening,
    }
}

impl ReservedPort {
    fn is_only_v6(&self) -> bool {
        self.at.is_ipv6() && self.socket.only_v6().unwrap_or(false)
    }
}

impl From<ReservedPort> for ClosedPort {
    fn from(port: ReservedPort) -> ClosedPort {
        ClosedPort {
            name: port.name,
            at: port.at,
            rules: port.rules,
            only_v6: port.is_only_v6(),
            reserved: Some(port.socket),
            is_reported: false,
        }
    }
}

impl ClosedPort {
    fn take_socket(&mut self) -> Result<Socket, ServerError> {
        let (name, at) = (self.name, self.at);
        let bound = || bind(at, self.only_v6).map(|(_, socket)| socket);
        let socket = self.reserved.take().map_or_else(bound, Ok);
        socket.map_err(|source| ServerError::Listen { name, at, source })
    }

    /// Starts to accept connections outside the reactor. The socket does not block.
    pub fn listen_alone(&mut self) -> Result<std::net::TcpListener, ServerError> {
        let (name, at, socket) = (self.name, self.at, self.take_socket()?);
        listen_or_ask(&socket, name, at)
            .and_then(|()| socket.set_nonblocking(true))
            .map_err(|source| ServerError::Listen { name, at, source })?;
        Ok(socket.into())
    }

    /// Starts to accept connections again. Can be repeated.
    pub fn open(&mut self) -> Result<Listener, ServerError> {
        let (name, at, socket) = (self.name, self.at, self.take_socket()?);
        // Offered first: another server may find the port taken at once.
        let offer = self.rules.is_usual.then(|| PortOffer::at(at)).flatten();
        // A request can block, so it is not repeated.
        let listening = match self.is_reported {
            true => socket.listen(BACKLOG),
            false => listen_or_ask(&socket, name, at),
        };
        // The port stays reserved, so that the system gives it to no connection before the next attempt.
        if let Err(source) = listening.and_then(|()| socket.set_nonblocking(true)) {
            self.reserved = Some(socket);
            return Err(ServerError::Listen { name, at, source });
        }
        Ok(Listener {
            name,
            at,
            rules: self.rules,
            socket: TcpListener::from_std(socket.into()),
            offer,
        })
    }
}

impl Listener {
    /// Stops listening, and reserves the port again if possible. Connections that were not accepted are
    /// reset.
    pub fn close(self) -> ClosedPort {
        let (name, at, rules) = (self.name, self.at, self.rules);
        let only_v6 = at.is_ipv6() && SockRef::from(&self.socket).only_v6().unwrap_or(false);
        drop(self.socket);
        ClosedPort {
            name,
            at,
            rules,
            only_v6,
            reserved: bind(at, only_v6).ok().map(|(_, socket)| socket),
            is_reported: false,
        }
    }

    /// The protocol that the listener's row names.
    pub fn protocol(&self) -> Protocol {
        let protocol = self.name.spec().protocol.and_then(Protocol::named);
        protocol.expect("`http` accepts the connections of the other listeners")
    }
}

/// One address to listen at.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct ListenAddress {
    ip: IpAddr,
    /// The address comes from a host name or is `::`, and others may work: a machine without IPv6 has no
    /// `::1`.
    may_be_missing: bool,
}

fn resolve(hosts: &[ListenHost]) -> Result<Vec<ListenAddress>, ServerError> {
    let mut addresses: Vec<ListenAddress> = Vec::new();
    for host in hosts {
        let found = match host {
            ListenHost::Address(ip) => vec![*ip],
            ListenHost::Name(name) if name == ListenHost::LOCALHOST => {
                vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()]
            }
            ListenHost::Name(name) => {
                let resolved = (name.as_str(), 0).to_socket_addrs();
                let resolved = resolved.map_err(|source| ServerError::Resolve {
                    name: name.clone(),
                    source,
                })?;
                resolved.map(|address| address.ip()).collect()
            }
        };
        for ip in found {
            if addresses.iter().all(|known| known.ip != ip) {
                let is_beside_others = ip == Ipv6Addr::UNSPECIFIED && hosts.len() > 1;
                let may_be_missing = matches!(host, ListenHost::Name(_)) || is_beside_others;
                addresses.push(ListenAddress { ip, may_be_missing });
            }
        }
    }
    Ok(addresses)
}

struct BindError {
    at: SocketAddr,
    source: io::Error,
}

/// Binds one port at all addresses. With port 0 the system chooses it for the first address, and
/// the others use the same.
fn bind_all(
    addresses: &[ListenAddress],
    port: u16,
) -> Result<Vec<(SocketAddr, Socket)>, BindError> {
    for address in addresses {
        let at = SocketAddr::new(address.ip, port);
        let checked = platform::current().check_overlap(at);
        checked.map_err(|source| BindError { at, source })?;
    }
    let has_ipv4 = addresses.iter().any(|address| address.ip.is_ipv4());
    let mut bound: Vec<(SocketAddr, Socket)> = Vec::new();
    let mut missing = None;
    for address in addresses {
        let port = bound.first().map_or(port, |(first, _)| first.port());
        let at = SocketAddr::new(address.ip, port);
        match bind(at, has_ipv4) {
            Ok(socket) => bound.push(socket),
            Err(source) if address.may_be_missing && is_missing(&source) => {
                missing = Some(BindError { at, source });
            }
            Err(source) => return Err(BindError { at, source }),
        }
    }
    match missing {
        Some(failure) if bound.is_empty() => Err(failure),
        Some(_) | None => Ok(bound),
    }
}

/// Whether this machine does not have the address or the address family.
fn is_missing(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::AddrNotAvailable
        || error.raw_os_error() == Some(Errno::AFNOSUPPORT.raw_os_error())
}

fn bind(at: SocketAddr, beside_ipv4: bool) -> io::Result<(SocketAddr, Socket)> {
    let socket = Socket::new(Domain::for_address(at), Type::STREAM, None)?;
    // Closed connections of a server that has just ended do not block the port.
    socket.set_reuse_address(true)?;
    // Alone, `::` also accepts IPv4 connections. Together with `0.0.0.0` that would fail as a port
    // in use.
    if at.is_ipv6() && beside_ipv4 {
        socket.set_only_v6(true)?;
    }
    socket.bind(&at.into())?;
    let at = socket.local_addr()?.as_socket();
    Ok((at.ok_or(io::ErrorKind::Unsupported)?, socket))
}

#[cfg(test)]
mod tests;
