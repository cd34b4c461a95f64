//! One dial: resolves the name and reads the TLS files, connects to each allowed address in turn, and
//! runs the handshake.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use mio::net::TcpStream;
use mio::{Interest, Registry, Token, Waker};
use rustls::ClientConnection;

use broker::id::SessionId;
use gateway::dial::{DialFailure, DialFailureKind, Endpoint};
use gateway::frontend::Peer;

use super::rules::DialRules;
use super::{DialOutcome, DialRequest};
use crate::net::connection_table::ConnectionSlot;
use crate::net::tls::client::{self, ClientFiles, ClientSettings, HandshakeStep};
use crate::reactor::background_job::BackgroundJob;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// For the resolver and the files together, and again for the handshake.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);

/// What an attempt may use during a call.
pub(crate) struct DialSurroundings<'a> {
    pub now: Instant,
    pub registry: &'a Registry,
    pub waker: &'a Arc<Waker>,
    pub rules: &'a DialRules,
    pub tls: &'a Arc<ClientSettings>,
    /// Why the server takes no further connection now.
    pub obstacle: Option<&'static str>,
}

/// The socket is registered with the token of the request's slot.
pub(crate) struct DialledSocket {
    pub socket: TcpStream,
    pub peer: Peer,
    pub tls: Option<Box<ClientConnection>>,
}

pub(super) struct DialAttempt {
    /// `None` once the outcome is known. The attempt still counts while its thread runs.
    request: Option<DialRequest>,
    endpoint: Endpoint,
    phase: AttemptPhase,
    /// The end of the phase.
    until: Instant,
    /// The socket has reported readiness.
    is_ready: bool,
}

enum AttemptPhase {
    Preparing(BackgroundJob<Result<DialPlan, DialFailure>>),
    /// With the addresses that are left.
    Connecting(TcpStream, DialPlan),
    Handshaking(DialledSocket),
    Over,
}

struct DialPlan {
    addresses: std::vec::IntoIter<SocketAddr>,
    tls: Option<Box<ClientConnection>>,
}

/// `Ok(None)`: the attempt goes on.
type AttemptProgress = Result<Option<DialledSocket>, DialFailure>;

impl DialAttempt {
    pub fn begin(
        request: DialRequest,
        around: &DialSurroundings<'_>,
    ) -> Result<DialAttempt, Box<(DialRequest, DialFailure)>> {
        let mut attempt = DialAttempt {
            request: None,
            endpoint: request.endpoint.clone(),
            phase: AttemptPhase::Over,
            until: around.now + STEP_TIMEOUT,
            is_ready: false,
        };
        match attempt.prepare(request.slot, around) {
            Ok(()) => attempt.request = Some(request),
            Err(failure) => return Err(Box::new((request, failure))),
        }
        Ok(attempt)
    }

    pub fn session(&self) -> Option<SessionId> {
        self.request.as_ref().map(|request| request.session)
    }

    pub fn leads_to(&self, endpoint: &Endpoint) -> bool {
        self.endpoint.port == endpoint.port
            && self.endpoint.host == endpoint.host
            && self.is_internal() == endpoint.is_internal
    }

    pub fn is_internal(&self) -> bool {
        self.endpoint.is_internal
    }

    pub fn is_over(&self) -> bool {
        matches!(self.phase, AttemptPhase::Over)
    }

    pub fn note_readiness(&mut self, slot: ConnectionSlot) {
        self.is_ready |= self.request.as_ref().is_some_and(|it| it.slot == slot);
    }

    pub fn deadline(&self) -> Option<Instant> {
        self.request.as_ref()?;
        Some(match self.is_ready {
            true => Instant::now(),
            false => self.until,
        })
    }

    /// Closes the socket. A thread cannot be stopped.
    pub fn abandon(&mut self) -> Option<DialRequest> {
        if !matches!(self.phase, AttemptPhase::Preparing(_)) {
            self.phase = AttemptPhase::Over;
        }
        self.request.take()
    }

    pub fn advance(&mut self, around: &DialSurroundings<'_>) -> Option<DialOutcome> {
        let is_due = std::mem::take(&mut self.is_ready) || self.until <= around.now;
        let slot = self.request.as_ref().map(|request| request.slot);
        let progress = match (std::mem::replace(&mut self.phase, AttemptPhase::Over), slot) {
            (AttemptPhase::Preparing(job), _) => match (job.take_result(), slot) {
                (Some(plan), Some(slot)) => {
                    let begun = plan.and_then(|plan| self.connect(plan, None, slot, around));
                    begun.map(|()| None)
                }
                (Some(_), None) => Ok(None),
                (None, _) => {
                    self.phase = AttemptPhase::Preparing(job);
                    let why = "resolving its name, or reading a TLS file, takes too long";
                    self.wait(around, DialFailureKind::Unresolved, why)
                }
            },
            (AttemptPhase::Connecting(socket, plan), Some(slot)) if is_due => {
                self.finish_connecting(socket, plan, slot, around)
            }
            (AttemptPhase::Handshaking(dialled), Some(slot)) if is_due => {
                self.shake_hands(dialled, slot, around)
            }
            (unchanged, _) => {
                self.phase = unchanged;
                Ok(None)
            }
        };
        let outcome = progress.transpose()?;
        Some((self.abandon()?, outcome))
    }

    /// Fails if the time of the phase is over.
    fn wait(
        &self,
        around: &DialSurroundings<'_>,
        kind: DialFailureKind,
        why: &str,
    ) -> AttemptProgress {
        match self.until <= around.now {
            true => Err(kind.at(&self.endpoint, why)),
            false => Ok(None),
        }
    }

    fn unreachable(&self, why: impl std::fmt::Display) -> DialFailure {
        DialFailureKind::Unreachable.at(&self.endpoint, why)
    }

    fn prepare(
        &mut self,
        slot: ConnectionSlot,
        around: &DialSurroundings<'_>,
    ) -> Result<(), DialFailure> {
        around.rules.check_endpoint(&self.endpoint)?;
        if let Some(obstacle) = around.obstacle.filter(|_| !self.is_internal()) {
            return Err(self.unreachable(obstacle));
        }
        let (endpoint, settings) = (self.endpoint.clone(), Arc::clone(around.tls));
        let options = endpoint.tls.as_ref();
        let files =
            options.map(|options| ClientFiles::of(options, &around.rules.tls_defaults(&endpoint)));
        let may_block = files.is_some() || endpoint.host.parse::<IpAddr>().is_err();
        let plan = move || DialPlan::of(&endpoint, files, &settings);
        if !may_block {
            return self.connect(plan()?, None, slot, around);
        }
        let job = BackgroundJob::start("dial", around.waker, plan);
        self.phase = AttemptPhase::Preparing(job.map_err(|error| self.unreachable(error))?);
        Ok(())
    }

    /// Begins with the next allowed address. `failure` is that of an earlier one.
    fn connect(
        &mut self,
        mut plan: DialPlan,
        mut failure: Option<DialFailure>,
        slot: ConnectionSlot,
        around: &DialSurroundings<'_>,
    ) -> Result<(), DialFailure> {
        while let Some(address) = plan.addresses.next() {
            if let Err(refusal) = around.rules.check_address(&self.endpoint, address) {
                // The failure of an allowed address says more.
                failure.get_or_insert(refusal);
                continue;
            }
            match links::begin_connecting(address, around.registry, Token(slot.0 as usize)) {
                Ok(socket) => {
                    self.phase = AttemptPhase::Connecting(socket, plan);
                    self.until = around.now + CONNECT_TIMEOUT;
                    return Ok(());
                }
                Err(error) => failure = Some(self.unreachable(error)),
            }
        }
        let why = "its name has no address";
        Err(failure.unwrap_or_else(|| DialFailureKind::Unresolved.at(&self.endpoint, why)))
    }

    fn finish_connecting(
        &mut self,
        socket: TcpStream,
        plan: DialPlan,
        slot: ConnectionSlot,
        around: &DialSurroundings<'_>,
    ) -> AttemptProgress {
        let error = match connected_ends(&socket) {
            Ok(Some((local, remote))) => {
                let (protocol, tls) = (self.endpoint.protocol, plan.tls);
                let peer = Peer {
                    protocol,
                    remote,
                    local,
                };
                self.until = around.now + STEP_TIMEOUT;
                return self.shake_hands(DialledSocket { socket, peer, tls }, slot, around);
            }
            Ok(None) if around.now < self.until => {
                self.phase = AttemptPhase::Connecting(socket, plan);
                return Ok(None);
            }
            Ok(None) => io::Error::from(ErrorKind::TimedOut),
            Err(error) => error,
        };
        drop(socket);
        let failure = Some(self.unreachable(error));
        self.connect(plan, failure, slot, around).map(|()| None)
    }

    fn shake_hands(
        &mut self,
        mut dialled: DialledSocket,
        slot: ConnectionSlot,
        around: &DialSurroundings<'_>,
    ) -> AttemptProgress {
        let step = match &mut dialled.tls {
            Some(session) => client::shake_hands(session, &mut dialled.socket),
            None => Ok(HandshakeStep::Done),
        };
        let step = step.map_err(|why| DialFailureKind::Tls.at(&self.endpoint, why))?;
        if step == HandshakeStep::Done {
            // The settings may have changed meanwhile.
            around.rules.check(&self.endpoint, dialled.peer.remote)?;
            // Readiness is reported once. This repeats it for the connection.
            let (token, both) = (
                Token(slot.0 as usize),
                Interest::READABLE | Interest::WRITABLE,
            );
            let repeated = around.registry.reregister(&mut dialled.socket, token, both);
            repeated.map_err(|error| self.unreachable(error))?;
            return Ok(Some(dialled));
        }
        self.is_ready = step == HandshakeStep::HasMore;
        self.phase = AttemptPhase::Handshaking(dialled);
        let why = "the TLS handshake was not finished in time";
        self.wait(around, DialFailureKind::Tls, why)
    }
}

impl DialPlan {
    /// Blocks, unless the endpoint is a plain one with an IP address.
    fn of(
        endpoint: &Endpoint,
        files: Option<ClientFiles>,
        settings: &ClientSettings,
    ) -> Result<DialPlan, DialFailure> {
        let name = endpoint.tls.as_ref().and_then(|it| it.server_name.as_ref());
        let tls = files.map(|files| settings.session(files, name.unwrap_or(&endpoint.host)));
        let tls = tls.transpose();
        let tls = tls.map_err(|why| DialFailureKind::Tls.at(endpoint, why))?;
        let addresses = links::resolve(&endpoint.to_string());
        let addresses = addresses.map_err(|why| DialFailureKind::Unresolved.at(endpoint, why))?;
        Ok(DialPlan {
            addresses: addresses.into_iter(),
            tls: tls.map(Box::new),
        })
    }
}

/// The local and the remote address. `None` while the socket is connecting.
fn connected_ends(socket: &TcpStream) -> io::Result<Option<(SocketAddr, SocketAddr)>> {
    if let Some(error) = socket.take_error()? {
        return Err(error);
    }
    let Ok(remote) = socket.peer_addr() else {
        return Ok(None);
    };
    match socket.local_addr()? {
        // A socket can meet itself at a closed port of this machine.
        local if local == remote => Err(ErrorKind::ConnectionRefused.into()),
        local => Ok(Some((local, remote))),
    }
}
