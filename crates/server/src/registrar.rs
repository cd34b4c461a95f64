//! The thread that registers this broker with foreign name servers. It belongs to one lead, and exists only if
//! `rocketmq.name_servers` has entries.
//!
//! It serves all name servers on one poll, and waits for none of them. What it says is in
//! [`NameServerSession`].

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver, Sender, TryRecvError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use engine::clock::since_boot;
use front_rocketmq::registry::{
    BrokerListing, BrokerTables, NameServerHealth, NameServerPath, NameServerSession,
    RegistrarOrder, RegistrarReport,
};
use gateway::report::NameServerFault;
use mio::{Events, Poll, Token, Waker};

use crate::outgoing::{OutgoingConnection, OutgoingEvent};

/// A stop waits this long for name servers to confirm that the broker has left.
const STOP_WAIT: Duration = Duration::from_secs(1);
/// A member of a cluster sends nothing unless it has had its lease this recently: the process may have been paused.
const LEAD_AGE_MAX: Duration = Duration::from_secs(2);
const LEAD_POLL: Duration = Duration::from_millis(100);
/// Events of one name server before the others get their turn.
const EVENTS_MAX: usize = 16;
const READ_BYTES: usize = 64 * 1024;
const WAKER: Token = Token(usize::MAX);

/// The reactor's end. Dropping it closes the connections, without unregistering: the next leader may have
/// registered the same addresses.
pub(crate) struct Registrar {
    letters: Sender<RegistrarLetter>,
    waker: Arc<Waker>,
    reports: Receiver<RegistrarReport>,
    /// In milliseconds of [`since_boot`]; the maximum on a single node.
    lead_confirmed: Arc<AtomicU64>,
    is_offered: bool,
    thread: Option<JoinHandle<()>>,
}

enum RegistrarLetter {
    Order(RegistrarOrder),
    Withdraw,
    Resume,
    /// End when all name servers have confirmed the withdrawal, or at this time.
    EndBy(Duration),
}

struct RegistrarThread {
    poll: Poll,
    waker: Arc<Waker>,
    letters: Receiver<RegistrarLetter>,
    reports: Sender<RegistrarReport>,
    reactor: Arc<Waker>,
    lead_confirmed: Arc<AtomicU64>,
    bound: Vec<IpAddr>,
    name_servers: Vec<DialledNameServer>,
    /// The newest one, until its tables are made.
    listing: Option<Box<BrokerListing>>,
    tables_due: Duration,
    is_withdrawn: bool,
    end: Option<Duration>,
}

struct DialledNameServer {
    connection: OutgoingConnection,
    session: NameServerSession,
    logged: NameServerHealth,
}

impl Registrar {
    /// `bound` has the addresses at which the broker's port listens.
    pub fn start(bound: Vec<IpAddr>, reactor: &Arc<Waker>) -> io::Result<Registrar> {
        let poll = Poll::new()?;
        let waker = Arc::new(Waker::new(poll.registry(), WAKER)?);
        let (letters, received) = mpsc::channel();
        let (reported, reports) = mpsc::channel();
        let lead_confirmed = Arc::new(AtomicU64::new(u64::MAX));
        let work = RegistrarThread {
            poll,
            waker: Arc::clone(&waker),
            letters: received,
            reports: reported,
            reactor: Arc::clone(reactor),
            lead_confirmed: Arc::clone(&lead_confirmed),
            bound,
            name_servers: Vec::new(),
            listing: None,
            tables_due: Duration::ZERO,
            is_withdrawn: false,
            end: None,
        };
        let thread = thread::Builder::new().name("registrar".into());
        Ok(Registrar {
            letters,
            waker,
            reports,
            lead_confirmed,
            is_offered: true,
            thread: Some(thread.spawn(|| work.run())?),
        })
    }

    pub fn order(&self, order: RegistrarOrder) {
        self.send(RegistrarLetter::Order(order));
    }

    pub fn take_report(&self) -> Option<RegistrarReport> {
        self.reports.try_recv().ok()
    }

    /// This member of a cluster has its lease.
    pub fn confirm_lead(&self) {
        let now = since_boot().as_millis() as u64;
        self.lead_confirmed.store(now, Ordering::Relaxed);
    }

    /// Unregisters the broker, until [`Registrar::offer`].
    pub fn withdraw(&mut self) {
        if std::mem::replace(&mut self.is_offered, false) {
            self.send(RegistrarLetter::Withdraw);
        }
    }

    pub fn offer(&mut self) {
        if !std::mem::replace(&mut self.is_offered, true) {
            self.send(RegistrarLetter::Resume);
        }
    }

    /// Unregisters the broker in the background. Dropping the result waits for that, for at most [`STOP_WAIT`].
    pub fn stop(mut self) -> StoppingRegistrar {
        self.withdraw();
        self.send(RegistrarLetter::EndBy(since_boot() + STOP_WAIT));
        StoppingRegistrar(self)
    }

    fn send(&self, letter: RegistrarLetter) {
        // Both fail only if the thread has ended.
        let _ = self.letters.send(letter);
        let _ = self.waker.wake();
    }
}

impl Drop for Registrar {
    fn drop(&mut self) {
        self.send(RegistrarLetter::EndBy(Duration::ZERO));
    }
}

pub(crate) struct StoppingRegistrar(Registrar);

impl Drop for StoppingRegistrar {
    fn drop(&mut self) {
        // A panic of the thread has been logged.
        let _ = self.0.thread.take().map(JoinHandle::join);
    }
}

impl RegistrarThread {
    fn run(mut self) {
        let mut events = Events::with_capacity(64);
        let mut buffer = vec![0; READ_BYTES];
        loop {
            self.take_letters();
            if self.end.is_some_and(|end| end <= since_boot()) {
                return;
            }
            self.make_tables();
            let now = since_boot();
            let confirmed = Duration::from_millis(self.lead_confirmed.load(Ordering::Relaxed));
            let due = match self.is_withdrawn || now.saturating_sub(confirmed) < LEAD_AGE_MAX {
                true => self.serve(now, &mut buffer),
                false => Some(now + LEAD_POLL),
            };
            self.report_health();
            let has_left = |it: &DialledNameServer| {
                !it.session.is_connected() || *it.session.health() == NameServerHealth::Withdrawn
            };
            if self.end.is_some() && self.name_servers.iter().all(has_left) {
                return;
            }
            let tables_due = self.listing.as_ref().map(|_| self.tables_due);
            let due = [due, tables_due, self.end].into_iter().flatten().min();
            let timeout = due.map(|due| due.saturating_sub(since_boot()));
            if let Err(error) = self.poll.poll(&mut events, timeout)
                && error.kind() != io::ErrorKind::Interrupted
            {
                return tracing::error!("the broker cannot register with name servers: {error}");
            }
        }
    }

    fn take_letters(&mut self) {
        loop {
            match self.letters.try_recv() {
                Ok(RegistrarLetter::Order(RegistrarOrder::Register(listing))) => {
                    self.listing = Some(listing);
                }
                Ok(RegistrarLetter::Order(RegistrarOrder::FindRoute(topic))) => {
                    self.find_route(topic);
                }
                Ok(RegistrarLetter::Withdraw) => {
                    self.is_withdrawn = true;
                    self.sessions().for_each(NameServerSession::withdraw);
                }
                Ok(RegistrarLetter::Resume) => {
                    self.is_withdrawn = false;
                    self.sessions().for_each(NameServerSession::resume);
                }
                Ok(RegistrarLetter::EndBy(end)) => self.end = Some(end),
                Err(TryRecvError::Empty | TryRecvError::Disconnected) => return,
            }
        }
    }

    fn sessions(&mut self) -> impl Iterator<Item = &mut NameServerSession> {
        self.name_servers.iter_mut().map(|it| &mut it.session)
    }

    /// Takes at most a fifth of the time, however often topics change.
    fn make_tables(&mut self) {
        let start = since_boot();
        let is_due = self.tables_due <= start;
        let Some(listing) = self.listing.take_if(|_| is_due) else {
            return;
        };
        let tables = Arc::new(listing.into_tables());
        self.tables_due = start + since_boot().saturating_sub(start) * 5;
        self.keep_name_servers(&tables);
        for session in self.sessions() {
            session.set_tables(Arc::clone(&tables));
        }
    }

    /// The list can change while the server runs.
    fn keep_name_servers(&mut self, tables: &BrokerTables) {
        let wanted = tables.name_servers();
        let count = self.name_servers.len();
        let is_wanted = |name: &str| wanted.iter().any(|it| **it == *name);
        let known = &mut self.name_servers;
        known.retain(|it| is_wanted(it.connection.name()));
        if known.len() < count {
            self.report_faults();
        }
        for name in wanted {
            let mut known = self.name_servers.iter();
            if known.any(|it| *it.connection.name() == **name) {
                continue;
            }
            let waker = Arc::clone(&self.waker);
            let wake = Arc::new(move || drop(waker.wake()));
            let mut session = NameServerSession::default();
            if self.is_withdrawn {
                session.withdraw();
            }
            // Each pass tries all sockets, so they need no tokens of their own.
            self.name_servers.push(DialledNameServer {
                connection: OutgoingConnection::new(name, Token(0), wake),
                session,
                logged: NameServerHealth::Unknown,
            });
        }
    }

    /// Asks the first name server that is in order, or else any.
    fn find_route(&mut self, topic: Box<str>) {
        let is_itself = |it: &DialledNameServer| *it.session.health() == NameServerHealth::Itself;
        if !self.name_servers.is_empty() && self.name_servers.iter().all(is_itself) {
            let queues = Vec::new();
            return self.report(RegistrarReport::Route { topic, queues });
        }
        let all = self.name_servers.iter_mut();
        let connected = all.filter(|it| it.session.is_connected());
        let best = connected.min_by_key(|it| *it.session.health() != NameServerHealth::Registered);
        if let Some(it) = best {
            it.session.find_route(topic, &mut it.connection.out);
        }
    }

    /// Returns when it must run again.
    fn serve(&mut self, now: Duration, buffer: &mut [u8]) -> Option<Duration> {
        let (mut reports, mut due) = (Vec::new(), Vec::new());
        for name_server in &mut self.name_servers {
            let has_more = (0..EVENTS_MAX).all(|_| {
                let step = name_server.step(&self.poll, now, &self.bound, buffer, &mut reports);
                step.unwrap_or_else(|reason| {
                    name_server.connection.close();
                    name_server.session.disconnected(reason);
                    true
                })
            });
            due.extend(has_more.then_some(now));
            due.extend(name_server.connection.deadline());
            due.extend(name_server.session.deadline());
        }
        reports.into_iter().for_each(|report| self.report(report));
        due.into_iter().min()
    }

    /// Logs each change once.
    fn report_health(&mut self) {
        let mut is_changed = false;
        for it in &mut self.name_servers {
            let (name, health) = (it.connection.name(), it.session.health());
            if it.logged == *health {
                continue;
            }
            match health {
                NameServerHealth::Unknown => {}
                NameServerHealth::Itself => tracing::info!("name server {name} is this broker's"),
                NameServerHealth::Registered => tracing::info!("registered at name server {name}"),
                NameServerHealth::Withdrawn => tracing::info!("unregistered at name server {name}"),
                NameServerHealth::Faulty(reason) => tracing::warn!("name server {name}: {reason}"),
            }
            (it.logged, is_changed) = (health.clone(), true);
        }
        if is_changed {
            self.report_faults();
        }
    }

    fn report_faults(&self) {
        let faults = self.name_servers.iter().filter_map(|it| {
            let NameServerHealth::Faulty(reason) = it.session.health() else {
                return None;
            };
            Some(NameServerFault {
                name_server: it.connection.name().to_owned(),
                reason: reason.clone(),
            })
        });
        self.report(RegistrarReport::Faults(faults.collect()));
    }

    fn report(&self, report: RegistrarReport) {
        // Both fail only if the lead has ended.
        let _ = self.reports.send(report);
        let _ = self.reactor.wake();
    }
}

impl DialledNameServer {
    /// Returns whether something has happened. After an error, the connection must be closed.
    fn step(
        &mut self,
        poll: &Poll,
        now: Duration,
        bound: &[IpAddr],
        buffer: &mut [u8],
        reports: &mut Vec<RegistrarReport>,
    ) -> Result<bool, String> {
        let event = self.connection.next_event(poll.registry(), now, buffer);
        let has_event = event.is_some();
        match event {
            Some(OutgoingEvent::Connected { local, remote }) => {
                let bound = bound.to_vec();
                self.session.connected(NameServerPath {
                    local,
                    remote,
                    bound,
                });
            }
            Some(OutgoingEvent::Received(bytes)) => {
                reports.extend(self.session.receive(&buffer[..bytes])?);
            }
            Some(OutgoingEvent::Down(reason)) => return Err(reason),
            None => {}
        }
        let unsent = self.connection.out.len();
        self.session.advance(now, &mut self.connection.out)?;
        Ok(has_event || self.connection.out.len() > unsent)
    }
}
