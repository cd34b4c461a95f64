//! What a server does around both ends of the trunks: it runs the worker and the steps of a lead, and carries frames.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;

use broker::command_batch::{Command, CommandBatch};
use broker::event::Event;
use broker::id::{ConsumerId, Durability, Index, NamespaceId, ReactorId, SessionId, Token};
use broker::topology::{BindingTargetName, QueueSpec, Topology, TopologyChange};
use front_amqp::{AmqpFrontend, AmqpSettings};
use gateway::event_loop::{Engine, EventLoop};
use gateway::frontend::{Alarms, FrontendHooks, FrontendKind, Peer, Protocol};
use gateway::served::{CoreState, LoopSeed, TrunkEngine};
use reattach::topology::NodeTopology;
use reattach::{CoreTrunks, LinkNotice, TrunkId, WorkerLink};
use store::Rng;
use testbed::harness_connections::HarnessConnections;

use super::super::{MEMBERS, T};
use super::client::{ClientRole, ServedClient, Subscription};
use super::omissions::Tampering;
use super::{Omission, ServedScenario};
use crate::access::SimAccess;
use crate::failure::{SimResult, ensure};

const TRUNKS_SESSION: SessionId = SessionId(2);
/// Stands for the clients of other protocols.
const CARRIED_SESSION: SessionId = SessionId(3);
const STEPS_MAX: usize = 64;

#[derive(Default)]
pub(super) struct SimHost {
    /// The start of the process that these belong to.
    start: u64,
    pub worker: Option<SimWorker>,
    pub core: Option<SimCore>,
}

pub(super) struct SimCore {
    pub trunks: CoreTrunks,
    term: u64,
    /// A volatile queue, and whether its binding is answered.
    volatile: Option<(String, bool)>,
    has_opened: bool,
    began: Duration,
}

pub(super) struct SimWorker {
    link: WorkerLink,
    registered: Option<(ReactorId, WorkerLoop)>,
    /// Its place among all trunks.
    trunk: Option<usize>,
    /// The newest one that it has dialled.
    term: u64,
    /// The last log entry of its node that it knows of.
    applied: Option<Index>,
    /// Read and not parsed, with their questions.
    input: VecDeque<(u64, SessionId, Vec<u8>)>,
    tampering: Tampering,
}

type WorkerLoop = EventLoop<TrunkEngine, HarnessConnections, SimAccess>;

pub(super) struct SimTrunk {
    to_core: TrunkWay,
    to_worker: TrunkWay,
    term: u64,
}

struct TrunkWay {
    from: usize,
    to: usize,
    /// With their times of arrival.
    frames: VecDeque<(Duration, Vec<u8>)>,
    /// The sender has given up the trunk.
    is_closed: bool,
    heard_at: Duration,
}

impl TrunkWay {
    fn new(from: usize, to: usize, time: Duration) -> TrunkWay {
        TrunkWay {
            from,
            to,
            frames: VecDeque::new(),
            is_closed: false,
            heard_at: time,
        }
    }

    /// A process that ends loses what it has not written.
    fn close(&mut self, rng: &mut Rng) {
        let kept = rng.below(self.frames.len() as u64 + 1) * rng.below(2);
        self.frames.truncate(kept as usize);
        self.is_closed = true;
    }
}

impl ServedScenario {
    /// The machine of the newest lead that serves.
    pub(super) fn leader(&self) -> Option<usize> {
        let term = |at: usize| {
            let core = self.hosts[at].core.as_ref();
            Some((core.filter(|it| it.trunks.is_open())?.term, at))
        };
        Some((0..MEMBERS).filter_map(term).max()?.1)
    }

    pub(super) fn unsteady(&self) -> Option<String> {
        let mut workers = self.hosts.iter().filter_map(|it| it.worker.as_ref());
        let is_steady = self.cluster.is_steady()
            && self.leader().is_some()
            && workers.all(|it| it.link.is_open());
        (!is_steady).then(|| format!("no steady lead {}", self.cluster.describe()))
    }

    /// At a random machine, if that serves.
    pub(super) fn connect(&mut self, role: ClientRole) -> Option<usize> {
        let first = self.rng.below(MEMBERS as u64) as usize;
        (first..first + MEMBERS).find_map(|at| self.connect_to(at % MEMBERS, role))
    }

    pub(super) fn connect_to(&mut self, at: usize, role: ClientRole) -> Option<usize> {
        let volatile = match role {
            ClientRole::Subscriber(Subscription::Volatile) => {
                let core = self.hosts[self.leader()?].core.as_ref()?;
                Some(core.volatile.clone().filter(|(_, is_bound)| *is_bound)?.0)
            }
            _ => None,
        };
        let worker = self.hosts[at].worker.as_mut();
        let (id, event_loop) = worker.filter(|it| it.link.is_open())?.registered.as_mut()?;
        let number = self.clients.len();
        let session = SessionId::new(Protocol::Amqp.session(0).protocol(), *id, number as u64);
        let end = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let peer = Peer {
            protocol: Protocol::Amqp,
            remote: end(50_000),
            local: end(5_672),
        };
        event_loop.connections.open(session);
        event_loop.opened(session, peer);
        let client = ServedClient::new(
            (at, session),
            role,
            volatile,
            &mut self.judge,
            &mut self.rng,
        );
        self.clients.push(client);
        Some(number)
    }

    pub(super) fn break_trunk(&mut self, at: usize) {
        if let Some(number) = self.hosts[at].worker.as_ref().and_then(|it| it.trunk) {
            self.trunks[number].to_core.close(&mut self.rng);
            self.trunks[number].to_worker.frames.clear();
            let worker = self.hosts[at].worker.as_mut().expect("found above");
            worker.trunk = None;
            worker.link.lose_trunk(self.cluster.time);
        }
    }

    pub(super) fn run_hosts(&mut self) -> SimResult {
        (0..MEMBERS).for_each(|at| self.follow_process(at));
        for at in 0..MEMBERS {
            if self.is_running(at) && self.hosts[at].worker.is_some() {
                self.run_worker(at)?;
            }
        }
        for at in 0..MEMBERS {
            if self.is_running(at) && self.hosts[at].core.is_some() {
                self.run_core(at)?;
            }
        }
        Ok(())
    }

    fn is_running(&self, at: usize) -> bool {
        (self.cluster.machines[at].running(self.cluster.time)).is_some()
    }

    fn is_passable(&self, from: usize, to: usize) -> bool {
        from == to || self.cluster.time >= self.cluster.network.0[from][to].cut_until
    }

    /// Follows the start and the end of a process, and of its lead.
    fn follow_process(&mut self, at: usize) {
        let machine = &self.cluster.machines[at];
        let start = machine.process.as_ref().map_or(0, |_| machine.starts);
        let term = machine.replica().filter(|_| machine.leads());
        let term = term.map(|it| it.term().0);
        let has_data = machine.engine().is_some_and(|it| !it.is_witness());
        let is_new = std::mem::replace(&mut self.hosts[at].start, start) != start;
        if is_new {
            self.break_trunk(at);
            self.close_clients_of(at);
            self.hosts[at].worker = has_data.then(|| SimWorker {
                link: WorkerLink::new(at as u64, T, front_amqp::is_confirmed),
                registered: None,
                trunk: None,
                term: 0,
                applied: None,
                input: VecDeque::new(),
                tampering: Tampering::default(),
            });
        }
        if (self.hosts[at]
            .core
            .take_if(|it| is_new || Some(it.term) != term))
        .is_some()
        {
            let own = self.trunks.iter_mut().filter(|it| it.to_core.to == at);
            for trunk in own.filter(|it| !it.to_worker.is_closed) {
                trunk.to_worker.close(&mut self.rng);
            }
        }
        if let Some((term, engine)) = term.zip(self.cluster.machines[at].engine())
            && self.hosts[at].core.is_none()
        {
            let mut trunks = CoreTrunks::new(engine.node(), TRUNKS_SESSION, T, self.cluster.time);
            for (member, machine) in (0..).zip(&self.cluster.machines) {
                let is_gone = machine.process.is_none() && self.rng.below(2) == 0;
                if is_gone || self.omitted == Some(Omission::LeadWaits) {
                    trunks.lose_member(member);
                }
            }
            self.hosts[at].core = Some(SimCore {
                trunks,
                term,
                volatile: None,
                has_opened: false,
                began: self.cluster.time,
            });
        }
    }

    fn close_clients_of(&mut self, at: usize) {
        for client in self.clients.iter_mut().filter(|it| it.host == at) {
            client.disconnect(&mut self.judge);
        }
    }

    /// The frames that have arrived, and whether the trunk is closed or silent.
    fn receive(&mut self, number: usize, is_core: bool) -> (Vec<Vec<u8>>, bool) {
        let (time, trunk) = (self.cluster.time, &self.trunks[number]);
        let way = if is_core {
            &trunk.to_core
        } else {
            &trunk.to_worker
        };
        let is_passable = self.is_passable(way.from, way.to);
        let is_alive = is_passable && self.is_running(way.from);
        let trunk = &mut self.trunks[number];
        let (way, silence_max) = match is_core {
            true => (&mut trunk.to_core, 2 * T),
            false => (&mut trunk.to_worker, 3 * T),
        };
        let next = || {
            way.frames
                .pop_front_if(|(at, _)| is_passable && *at <= time)
        };
        let frames = Vec::from_iter(std::iter::from_fn(next).map(|(_, frame)| frame));
        if is_alive {
            way.heard_at = time;
        }
        let is_closed = way.is_closed && is_passable && way.frames.is_empty();
        (frames, is_closed || time >= way.heard_at + silence_max)
    }

    fn dial(&mut self, at: usize) {
        let reachable = (0..MEMBERS).filter(|&to| {
            self.is_running(to) && self.is_passable(at, to) && self.is_passable(to, at)
        });
        let leads = reachable.filter_map(|to| Some((self.hosts[to].core.as_ref()?.term, to)));
        let worker = self.hosts[at].worker.as_ref().expect("it runs");
        let least = worker.term + u64::from(worker.trunk.is_some());
        let Some((term, to)) = leads.max().filter(|(term, _)| *term >= least) else {
            return;
        };
        self.break_trunk(at);
        let (time, worker) = (self.cluster.time, self.hosts[at].worker.as_mut());
        let worker = worker.expect("it runs");
        (worker.trunk, worker.term) = (Some(self.trunks.len()), term);
        worker.link.begin_trunk(Vec::new());
        self.trunks.push(SimTrunk {
            to_core: TrunkWay::new(at, to, time),
            to_worker: TrunkWay::new(to, at, time),
            term,
        });
    }

    fn run_worker(&mut self, at: usize) -> SimResult {
        let (time, trunk) = (self.cluster.time, self.worker(at).trunk);
        let (frames, is_lost) = trunk.map(|it| self.receive(it, false)).unwrap_or_default();
        let omitted = self.omitted;
        self.follow_node(at);
        for frame in frames {
            let worker = self.worker(at);
            let frame = worker.tampering.toward_worker(frame, omitted);
            worker.link.receive(frame, time);
        }
        self.take_notices(at)?;
        if is_lost {
            self.break_trunk(at);
        }
        self.dial(at);
        self.serve_clients(at)?;
        let node = self.cluster.machines[at].engine().expect("it runs").node();
        let worker = self.hosts[at].worker.as_mut().expect("it runs");
        for frame in worker.link.take_frames(node.last_change(), time) {
            self.sent[at].count(&frame);
            let frame = worker.tampering.toward_core(frame, omitted);
            let trunk = &mut self.trunks[worker.trunk.expect("a frame has a trunk")];
            let delay = Duration::from_millis(self.rng.below(4));
            trunk.to_core.frames.push_back((time + delay, frame));
        }
        Ok(())
    }

    fn worker(&mut self, at: usize) -> &mut SimWorker {
        self.hosts[at].worker.as_mut().expect("it runs")
    }

    fn follow_node(&mut self, at: usize) {
        let engine = self.cluster.machines[at].engine_mut();
        let node = engine.expect("it runs").node_mut();
        let worker = self.hosts[at].worker.as_mut().expect("it runs");
        let known = worker.applied.replace(node.applied());
        let changes = node.changes_after(known.unwrap_or(node.applied()));
        let changes = changes.expect("they are forgotten below");
        worker.link.follow_node(NodeTopology::of(node), &changes);
        node.take_changes();
    }

    fn take_notices(&mut self, at: usize) -> SimResult {
        let (time, now) = (self.cluster.time, self.cluster.now);
        let ignores_doubts = self.omitted == Some(Omission::DoubtCloses);
        loop {
            let worker = self.worker(at);
            let notice = worker.link.next_notice(Index(0), time);
            let facts = worker.link.take_topology_news().unwrap_or_default();
            let state = CoreState {
                topology: worker.link.topology().expect("it follows").clone(),
                alarms: Alarms::NONE,
                is_recording: false,
            };
            if let Some((_, event_loop)) = &mut worker.registered {
                event_loop.now = now;
                event_loop.follow_core(state.clone(), &facts);
            }
            let Some(notice) = notice else {
                return Ok(());
            };
            let mut entropy = Rng(self.rng.next_u64());
            let registered = &mut self.worker(at).registered;
            match (notice, registered.as_mut()) {
                (LinkNotice::Registered(id), _) => {
                    let frontend = AmqpFrontend::new(AmqpSettings::default()).seed();
                    let frontend = frontend.expect("it runs on workers");
                    let seed = LoopSeed::apart(FrontendKind::Amqp, frontend, state.clone());
                    let (pipes, draw) = (HarnessConnections::default(), move || entropy.next_u64());
                    let mut event_loop = EventLoop::of_worker(seed, pipes, SimAccess, draw);
                    (event_loop.now, event_loop.last_consumer) = (now, ConsumerId::start_of(id));
                    *registered = Some((id, event_loop));
                }
                (LinkNotice::Events(events), Some((_, own))) => own.receive_events(events),
                (LinkNotice::InDoubt(_), _) if ignores_doubts => {}
                (LinkNotice::InDoubt(session), Some((_, own))) => {
                    own.dismiss(session, "the cluster has a new leader");
                }
                (LinkNotice::Order(_), _) => unreachable!("these clients log in at their workers"),
                (LinkNotice::Ended(reason), _) => self.end_worker(at, reason)?,
                (_, None) => unreachable!("a worker without a registration has no sessions"),
            }
        }
    }

    fn end_worker(&mut self, at: usize, reason: &str) -> SimResult {
        // An election can fail, and the next one then ends too late.
        let mut leads = self.hosts.iter().filter_map(|it| it.core.as_ref());
        let is_late =
            reason.contains("no leader") && leads.all(|it| self.cluster.time < it.began + T);
        ensure(self.may_close_any || is_late, || {
            format!("the worker of machine {at} ends without need: {reason}")
        })?;
        self.cluster.counters.count("closed with its worker");
        // The clients get what is written.
        self.write_to_clients(at)?;
        self.close_clients_of(at);
        self.break_trunk(at);
        let worker = self.worker(at);
        worker.input.clear();
        (worker.registered, worker.tampering) = (None, Tampering::default());
        Ok(())
    }

    fn serve_clients(&mut self, at: usize) -> SimResult {
        let SimWorker {
            link,
            registered: Some((_, event_loop)),
            input,
            ..
        } = self.hosts[at].worker.as_mut().expect("it runs")
        else {
            return Ok(());
        };
        let is_own = |it: &ServedClient| it.host == at && it.is_connected();
        link.set_has_clients(self.clients.iter().any(is_own));
        let own = self.clients.iter_mut().filter(|it| is_own(it));
        for client in own.filter(|it| !it.unsent.is_empty()) {
            let has_lease = link.has_lease(self.cluster.time);
            let question = if has_lease { 0 } else { link.ask() };
            input.push_back((question, client.session, std::mem::take(&mut client.unsent)));
        }
        let asks = self.omitted != Some(Omission::TopologyIsAsked);
        while let Some((_, session, bytes)) =
            input.pop_front_if(|(question, ..)| link.may_parse(if asks { *question } else { 0 }))
        {
            if let Some(connection) = event_loop.connections.of(session) {
                connection.send(&bytes);
                connection.transfer_all();
            }
        }
        let Ok(()) = event_loop.begin_turn(TrunkEngine::alarms);
        while event_loop.next_to_read().is_some() {}
        let Ok(_) = event_loop.submit();
        for batch in event_loop.engine.take_batches() {
            link.submit(batch);
        }
        self.write_to_clients(at)
    }

    fn write_to_clients(&mut self, at: usize) -> SimResult {
        let worker = self.hosts[at].worker.as_mut().expect("it runs");
        let Some((_, event_loop)) = &mut worker.registered else {
            return Ok(());
        };
        for (session, bytes) in event_loop.connections.take_output() {
            let client = &mut self.clients[session.number() as usize];
            let topology = event_loop.engine.topology();
            client.receive(&bytes, (topology, worker.term), &mut self.judge)?;
            if let Some(reason) = client.closed_by_server.take() {
                let is_allowed = self.may_close_any
                    || client.role == ClientRole::Subscriber(Subscription::Volatile)
                    || self.may_close_doubtful && client.awaits_doubtful();
                ensure(is_allowed && reason.starts_with("320"), || {
                    format!("{:?} is closed without need: {reason}", client.role)
                })?;
                self.cluster.counters.count("closed in doubt");
                client.is_over = true;
            }
            if client.is_over {
                client.disconnect(&mut self.judge);
                event_loop.connections.remove(session);
                event_loop.closed(session);
            }
        }
        Ok(())
    }

    fn run_core(&mut self, at: usize) -> SimResult {
        let (time, term) = (self.cluster.time, self.core(at).term);
        let is_own =
            |it: &SimTrunk| (it.to_core.to, it.term) == (at, term) && !it.to_worker.is_closed;
        let own = Vec::from_iter((0..self.trunks.len()).filter(|it| is_own(&self.trunks[*it])));
        for &number in &own {
            let (frames, is_lost) = self.receive(number, true);
            let trunks = &mut self.core(at).trunks;
            (frames.into_iter()).for_each(|frame| trunks.receive(number as TrunkId, frame));
            if is_lost {
                trunks.lose_trunk(number as TrunkId);
                self.trunks[number].to_worker.close(&mut self.rng);
            }
        }
        if !self.cluster.machines[at].may_serve(time) {
            return Ok(());
        }
        self.run_steps(at)?;
        let engine = self.cluster.machines[at].engine_mut().expect("it runs");
        let trunks = &mut self.hosts[at].core.as_mut().expect("it leads").trunks;
        let is_holding = trunks.keep_topology(engine.node(), at as u64, time);
        engine.hold_changes(is_holding);
        for number in own {
            let trunks = &mut self.core(at).trunks;
            let (frames, damage) = (
                trunks.take_frames(number as TrunkId),
                trunks.damage(number as TrunkId),
            );
            ensure(damage.is_none(), || {
                format!("a frame is damaged: {damage:?}")
            })?;
            for frame in frames {
                let delay = self.delay_max * self.rng.below(17) as u32 / 16;
                let way = &mut self.trunks[number].to_worker;
                way.frames.push_back((time + delay, frame));
            }
        }
        self.cluster.drive(at)
    }

    fn core(&mut self, at: usize) -> &mut SimCore {
        self.hosts[at].core.as_mut().expect("it leads")
    }

    fn run_steps(&mut self, at: usize) -> SimResult {
        let (time, now) = (self.cluster.time, self.cluster.now);
        let core = self.hosts[at].core.as_mut().expect("it leads");
        let engine = self.cluster.machines[at].engine_mut().expect("it runs");
        let mut own = Some(core.own_commands(engine.topology(), self.omitted, &mut self.rng));
        for _ in 0..STEPS_MAX {
            let batch = own
                .take()
                .or_else(|| core.trunks.next_batch(engine.node(), time));
            let Some(batch) = batch.or_else(|| engine.has_work().then(CommandBatch::default))
            else {
                break;
            };
            engine.step(batch, now)?;
            let mut events = engine.take_events();
            core.trunks
                .pass(engine.node(), &mut events, engine.records());
            for event in events.drain(..) {
                if let (
                    Event::Done {
                        token: Token(1), ..
                    },
                    Some((_, is_bound)),
                ) = (event, &mut core.volatile)
                {
                    *is_bound = true;
                }
            }
            engine.events_delivered(events);
        }
        Ok(())
    }
}

impl SimCore {
    /// Keeps one volatile queue declared and bound.
    fn own_commands(
        &mut self,
        topology: &Topology,
        omitted: Option<Omission>,
        rng: &mut Rng,
    ) -> CommandBatch {
        let (mut batch, names) = (
            CommandBatch::default(),
            topology.scope(NamespaceId::DEFAULT),
        );
        if !self.trunks.is_open() {
            return batch;
        }
        if !std::mem::replace(&mut self.has_opened, true)
            && omitted == Some(Omission::TemporaryQueuesKeepMessages)
        {
            for queue in names.queues().filter(|it| it.spec.is_temporary()) {
                let (token, queue) = (Token(0), queue.id);
                batch.push(CARRIED_SESSION, Command::Purge { token, queue });
            }
        }
        let is_gone = |(name, is_bound): &(String, bool)| *is_bound && names.queue(name).is_none();
        if self.volatile.as_ref().is_none_or(is_gone) {
            let name = format!("volatile-{:x}", rng.next_u64());
            let declare = TopologyChange::DeclareQueue(QueueSpec {
                auto_delete: true,
                ends_with_lead: true,
                ..QueueSpec::new(&*name, Durability::Volatile)
            });
            let bind = TopologyChange::Bind {
                source: "amq.direct".into(),
                target: BindingTargetName::Queue((*name).into()),
                key: (*name).into(),
                filter: None,
                arguments: Default::default(),
            };
            for (token, change) in [(Token(0), declare), (Token(1), bind)] {
                let command = Command::change(token, NamespaceId::DEFAULT, change);
                batch.push(CARRIED_SESSION, command);
            }
            self.volatile = Some((name, false));
        }
        batch
    }
}
