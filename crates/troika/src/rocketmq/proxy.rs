//! The ports of `mqproxy`. Each client gets a connection to the broker that the name servers list, and its bytes are
//! passed on unchanged, also those of TLS. The broker translates gRPC itself, at its usual port: see
//! [`GRPC_UPGRADE`].
//!
//! Invariant: the broker sees this process's address, so only clients from trusted networks are passed on.
//!
//! Caveat: all clients go to one broker or cluster. Apache's proxy also spreads a topic over independent brokers.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream, ToSocketAddrs};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use config::ListenHost;
use config::trust::{Trust, with_remedy};
use server::net::grpc_clients::GRPC_UPGRADE;

use super::name_servers::{brokers, connect};

/// Each has two threads.
const CLIENTS_MAX: usize = 4096;
const STACK_BYTES: usize = 256 << 10;
/// Between attempts to find the first broker, and to accept after an error.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// The log has one warning about clients in this time.
const WARNING_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ProxyPort {
    Grpc,
    Remoting,
}

pub struct SeparateProxy {
    name_servers: Vec<String>,
    trust: Trust,
    clients: AtomicUsize,
    /// The last answer, for the time that no name server answers.
    known: Mutex<Vec<String>>,
    /// How many other brokers that answer has.
    others: AtomicUsize,
    warned: Mutex<Option<Instant>>,
}

/// Binds a port at all addresses of these hosts. A name may have addresses that this machine lacks.
pub fn bind(hosts: &[ListenHost], port: u16) -> io::Result<Vec<TcpListener>> {
    let mut listeners: Vec<TcpListener> = Vec::new();
    for host in hosts {
        for mut at in (host.to_string(), port).to_socket_addrs()? {
            if let Some(first) = listeners.first() {
                at.set_port(first.local_addr()?.port());
            }
            match TcpListener::bind(at) {
                Ok(listener) => listeners.push(listener),
                // `::` and `0.0.0.0` overlap.
                Err(_) if at.ip().is_unspecified() && !listeners.is_empty() => {}
                Err(error)
                    if error.kind() != io::ErrorKind::AddrInUse
                        && at.is_ipv6()
                        && at.ip().is_loopback() => {}
                Err(error) => return Err(error),
            }
        }
    }
    match listeners.is_empty() {
        true => Err(io::ErrorKind::AddrNotAvailable.into()),
        false => Ok(listeners),
    }
}

fn spawn(work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    let thread = thread::Builder::new().name("proxy".into());
    thread.stack_size(STACK_BYTES).spawn(work).map(drop)
}

impl SeparateProxy {
    pub fn new(name_servers: Vec<String>, trust: Trust) -> Arc<SeparateProxy> {
        Arc::new(SeparateProxy {
            name_servers,
            trust,
            clients: AtomicUsize::new(0),
            known: Mutex::default(),
            others: AtomicUsize::new(0),
            warned: Mutex::default(),
        })
    }

    /// Serves until the process ends. `ready` is called when a broker has been reached.
    pub fn start(
        self: &Arc<Self>,
        listeners: Vec<(ProxyPort, TcpListener)>,
        ready: impl FnOnce() + Send + 'static,
    ) -> io::Result<()> {
        for (port, listener) in listeners {
            let proxy = Arc::clone(self);
            spawn(move || proxy.accept(port, &listener))?;
        }
        let proxy = Arc::clone(self);
        spawn(move || {
            while let Err(why) = proxy.dial(ProxyPort::Grpc) {
                proxy.warn(&format!("the proxy has no broker yet: {why}"));
                thread::sleep(RETRY_INTERVAL);
            }
            ready();
        })
    }

    /// Why a client would not reach the broker.
    pub fn fault(&self) -> Option<String> {
        self.dial(ProxyPort::Grpc).err()
    }

    fn warn(&self, text: &str) {
        let mut warned = self.warned.lock().unwrap_or_else(PoisonError::into_inner);
        if warned.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            *warned = Some(Instant::now());
            tracing::warn!("{}", text.escape_debug());
        }
    }

    fn accept(self: Arc<Self>, port: ProxyPort, listener: &TcpListener) {
        loop {
            let accepted = listener.accept();
            let started = accepted.and_then(|(client, from)| self.admit(port, client, from));
            if let Err(error) = started {
                self.warn(&format!("the proxy cannot accept a client: {error}"));
                thread::sleep(RETRY_INTERVAL);
            }
        }
    }

    fn admit(
        self: &Arc<Self>,
        port: ProxyPort,
        client: TcpStream,
        from: SocketAddr,
    ) -> io::Result<()> {
        let ip = from.ip().to_canonical();
        if !ip.is_loopback() && !self.trust.contains(ip) {
            let refusal = format!(
                "client {from} is refused, because the broker would take it for this proxy"
            );
            self.warn(&with_remedy(&refusal, self.trust.remedy_for(ip).as_deref()));
            return Ok(());
        }
        if self.clients.load(Ordering::Relaxed) >= CLIENTS_MAX {
            self.warn(&format!(
                "client {from} is refused: the proxy has {CLIENTS_MAX} clients"
            ));
            return Ok(());
        }
        self.clients.fetch_add(1, Ordering::Relaxed);
        let proxy = Arc::clone(self);
        let started = spawn(move || {
            let relay = |broker| relay(client, broker).map_err(|error| error.to_string());
            if let Err(why) = proxy.dial(port).and_then(relay) {
                proxy.warn(&format!("client {from} is disconnected: {why}"));
            }
            proxy.clients.fetch_sub(1, Ordering::Relaxed);
        });
        started.inspect_err(|_| {
            self.clients.fetch_sub(1, Ordering::Relaxed);
        })
    }

    /// Those of the first broker by name. In a cluster, each of them serves all clients.
    fn addresses(&self) -> Result<Vec<String>, String> {
        let listed = brokers(&self.name_servers);
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let listed = match listed {
            Err(_) if !known.is_empty() => return Ok(known.clone()),
            listed => listed?,
        };
        let (first, others) = listed
            .split_first()
            .ok_or("the name servers list no broker")?;
        let addresses = Vec::from_iter(first.broker_addrs.values().cloned());
        if *known != addresses {
            let name = &first.broker_name;
            tracing::info!("the proxy serves the broker {name:?} at {addresses:?}");
            known.clone_from(&addresses);
        }
        let is_new = self.others.swap(others.len(), Ordering::Relaxed) != others.len();
        if let Some(other) = others.first().filter(|_| is_new) {
            tracing::warn!(
                "the name servers also list {:?}: unless it is in one cluster with {:?}, this proxy's clients get \
                 none of its messages",
                other.broker_name,
                first.broker_name
            );
        }
        Ok(addresses)
    }

    fn dial(&self, port: ProxyPort) -> Result<TcpStream, String> {
        let open = |address: &String| {
            let mut broker =
                connect(address).map_err(|error| format!("broker {address}: {error}"))?;
            let mut answer = [0];
            let is_open = port == ProxyPort::Remoting
                || broker.write_all(&[GRPC_UPGRADE]).is_ok()
                    && broker.read_exact(&mut answer).is_ok()
                    && answer == [GRPC_UPGRADE];
            let refused = || {
                format!(
                    "broker {address} takes no gRPC; it must be Troika of this version or later"
                )
            };
            is_open.then_some(broker).ok_or_else(refused)
        };
        let none = Err("the broker has no address".to_owned());
        let addresses = self.addresses()?;
        addresses
            .iter()
            .fold(none, |last, address| last.or_else(|_| open(address)))
    }
}

/// Returns when either side has ended.
fn relay(client: TcpStream, broker: TcpStream) -> io::Result<()> {
    for stream in [&client, &broker] {
        stream.set_nodelay(true)?;
        stream.set_read_timeout(None)?;
        rustix::net::sockopt::set_socket_keepalive(stream, true)?;
    }
    let pass = |mut from: &TcpStream, mut to: &TcpStream| {
        // Either side learns of an error by the end of its connection.
        let _ = io::copy(&mut from, &mut to);
        let _ = to.shutdown(Shutdown::Both);
    };
    let streams = Arc::new((client, broker));
    let shared = Arc::clone(&streams);
    spawn(move || pass(&shared.1, &shared.0))?;
    pass(&streams.0, &streams.1);
    Ok(())
}
