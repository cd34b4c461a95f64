//! Decides when and where a lane is dialled. Every attempt resolves the name anew, on a thread.
//!
//! The server's dials for front ends use [`resolve`] and [`begin_connecting`], too.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::mpsc::{self, Receiver, TryRecvError};
use std::time::Duration;

use mio::net::TcpStream;
use mio::{Interest, Registry, Token};
use store::StoreWaker;

use crate::error::{LinkError, LinkErrorKind};

/// Further addresses of a name are not tried.
const ADDRESSES_MAX: usize = 8;

type ResolvedName = Result<Vec<SocketAddr>, LinkError>;

/// Paces the attempts of one connection. It opens no socket.
#[derive(Default)]
pub struct LaneDialler {
    /// When the current attempt began. It tries each address once.
    began_at: Duration,
    /// From the start of one attempt to that of the next: T/8, doubling up to T.
    pause: Duration,
    is_resolving: bool,
    /// At most one thread runs, even if it outlasts its attempt.
    lookup: Option<Receiver<ResolvedName>>,
    /// The last answer of the resolver. It is used while the resolver fails or is slow.
    known: Vec<SocketAddr>,
    /// In reverse order.
    untried: Vec<SocketAddr>,
}

impl LaneDialler {
    /// When `next_address` has something to do, unless it waits for the resolver.
    pub fn due_at(&self) -> Option<Duration> {
        match (self.is_resolving, self.has_untried()) {
            (true, _) => None,
            (false, true) => Some(Duration::ZERO),
            (false, false) => Some(self.began_at + self.pause),
        }
    }

    pub fn has_untried(&self) -> bool {
        !self.untried.is_empty()
    }

    /// The peer is known to be running: the next attempt need not wait.
    pub fn hurry(&mut self) {
        self.pause = Duration::ZERO;
    }

    pub fn succeeded(&mut self, timeout: Duration) {
        self.untried.clear();
        self.pause = timeout / 8;
    }

    /// The address to connect to now, if any. Call it while the lane has no connection.
    pub fn next_address(
        &mut self,
        name: &str,
        now: Duration,
        timeout: Duration,
        waker: &StoreWaker,
    ) -> Result<Option<SocketAddr>, LinkError> {
        if !self.has_untried() && self.due_at().is_some_and(|due| due <= now) {
            self.began_at = now;
            self.pause = (self.pause * 2).clamp(timeout / 8, timeout);
            if let Ok(address) = name.parse() {
                return Ok(Some(address));
            }
            // A late answer to an earlier attempt is better than none, but may be outdated.
            let _ = self.take_answer();
            if self.lookup.is_none() {
                self.lookup = Some(look_up(name, waker).map_err(LinkError::unreachable)?);
            }
            self.is_resolving = true;
        }
        if self.is_resolving {
            match self.take_answer() {
                None if now < self.began_at + timeout / 2 || self.known.is_empty() => {
                    return Ok(None);
                }
                Some(Err(error)) if self.known.is_empty() => {
                    self.is_resolving = false;
                    return Err(error);
                }
                _ => self.is_resolving = false,
            }
            self.untried = self.known.iter().rev().copied().collect();
        }
        Ok(self.untried.pop())
    }

    fn take_answer(&mut self) -> Option<Result<(), LinkError>> {
        let answer = match self.lookup.as_ref()?.try_recv() {
            Ok(answer) => answer,
            Err(TryRecvError::Empty) => return None,
            Err(TryRecvError::Disconnected) => Err(LinkError::unreachable(ErrorKind::Other.into())),
        };
        self.lookup = None;
        Some(answer.map(|addresses| self.known = addresses))
    }
}

fn look_up(name: &str, waker: &StoreWaker) -> io::Result<Receiver<ResolvedName>> {
    let (answer, receiver) = mpsc::channel();
    let (name, waker) = (name.to_owned(), waker.clone());
    let thread = std::thread::Builder::new().name("resolver".into());
    thread.spawn(move || {
        if answer.send(resolve(&name)).is_ok() {
            waker();
        }
    })?;
    Ok(receiver)
}

/// The first addresses of `HOST:PORT`. Blocks, unless the host is an IP address.
pub fn resolve(name: &str) -> Result<Vec<SocketAddr>, LinkError> {
    let mut addresses = resolve_all(name)?;
    addresses.truncate(ADDRESSES_MAX);
    Ok(addresses)
}

/// Like [`resolve`], for a name that many nodes have.
pub fn resolve_all(name: &str) -> Result<Vec<SocketAddr>, LinkError> {
    // A name may begin with a label: `rabbit2@host:25673`.
    let address = name.split_once('@').map_or(name, |(_, address)| address);
    match address.to_socket_addrs() {
        Ok(addresses) => Ok(addresses.collect()),
        Err(error) => {
            Err(LinkErrorKind::Unreachable
                .because(format_args!("cannot resolve {name:?}: {error}")))
        }
    }
}

/// A socket that reports readiness when it is connected, or has failed.
pub fn begin_connecting(
    address: SocketAddr,
    registry: &Registry,
    token: Token,
) -> io::Result<TcpStream> {
    let mut socket = TcpStream::connect(address)?;
    register_socket(&mut socket, registry, token)?;
    Ok(socket)
}

pub(crate) fn register_socket(
    socket: &mut TcpStream,
    registry: &Registry,
    token: Token,
) -> io::Result<()> {
    socket.set_nodelay(true)?;
    registry.register(socket, token, Interest::READABLE | Interest::WRITABLE)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    const T: Duration = Duration::from_millis(800);

    fn next(dialler: &mut LaneDialler, name: &str, ms: u64) -> Option<u16> {
        let waker: StoreWaker = Arc::new(|| {});
        let address = dialler.next_address(name, Duration::from_millis(ms), T, &waker);
        address.unwrap().map(|address| address.port())
    }

    #[test]
    fn the_pause_between_attempts_grows_to_the_election_timeout() {
        let mut dialler = LaneDialler::default();
        let attempts = (0..3200).filter(|&ms| next(&mut dialler, "127.0.0.1:1", ms).is_some());
        assert_eq!(
            Vec::from_iter(attempts),
            [0, 100, 300, 700, 1500, 2300, 3100]
        );
    }

    #[test]
    fn a_slow_resolver_is_bridged_and_its_new_addresses_are_tried_in_turn() {
        let at = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let (answer, lookup) = mpsc::channel();
        let mut dialler = LaneDialler {
            lookup: Some(lookup),
            known: vec![at(1)],
            ..LaneDialler::default()
        };
        assert_eq!(next(&mut dialler, "localhost:1", 0), None);
        assert_eq!(next(&mut dialler, "localhost:1", 400), Some(1));
        assert_eq!(next(&mut dialler, "localhost:1", 500), None);
        answer.send(Ok(vec![at(2), at(3)])).unwrap();
        assert_eq!(next(&mut dialler, "localhost:1", 501), Some(2));
        assert_eq!(next(&mut dialler, "localhost:1", 502), Some(3));
        assert_eq!(next(&mut dialler, "localhost:1", 503), None);
    }
}
