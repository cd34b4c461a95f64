//! The buckets of the limited users and virtual hosts, and the sessions that wait for them.
//!
//! A request pays in the line of its user, and then in that of its virtual host. So a slow user delays no other one.
//! Each line keeps the order of arrival, and all its grants have the same bound, so sessions get equal shares.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker::id::{Millis, NamespaceId, SessionId};
use broker::limits_met::{Limit, LimitedParty};
use broker::map::IdMap;
use broker::token_bucket::TokenBucket;
use broker::topology::{PublishRate, Topology};

use super::{PublishAmount, RateGrant, RateRequest};

/// A grant from an empty bucket has the tokens of this time.
const GRANT_MS: u64 = 10;
/// With more waiting sessions, grants are smaller. So a round through the line takes about 200 ms.
const FULL_GRANTS_MAX: u64 = 20;

/// Who has a limit.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Party {
    User(Arc<str>),
    Namespace(NamespaceId),
}

#[derive(Default)]
pub(super) struct RateLines {
    lines: BTreeMap<Party, Line>,
    due: BTreeSet<(Millis, Party)>,
    /// The line and the ticket of each waiting session.
    places: IdMap<SessionId, (Party, u64)>,
    last_ticket: u64,
    /// The lines have the limits of this [version](Topology::publish_rates_version).
    version: u64,
}

#[derive(Default)]
struct Line {
    rate: PublishRate,
    /// For messages, and for bytes.
    buckets: [TokenBucket; 2],
    /// The size of recent messages. It stands in for that of a new session.
    message_bytes: u64,
    /// By ticket.
    waiting: BTreeMap<u64, RateRequest>,
    /// Its entry in [`RateLines::due`].
    due: Option<Millis>,
}

impl Party {
    pub fn all(namespace: NamespaceId, user: Option<&Arc<str>>) -> impl Iterator<Item = Party> {
        let user = user.cloned().map(Party::User);
        user.into_iter().chain([Party::Namespace(namespace)])
    }

    pub fn rate(&self, topology: &Topology) -> PublishRate {
        let rate = match self {
            Party::User(id) => topology.user(id).map(|it| it.publish_rate),
            Party::Namespace(id) => topology.namespace_by_id(*id).map(|it| it.spec.publish_rate),
        };
        rate.unwrap_or_default()
    }

    /// Of messages, and of bytes.
    fn limits(&self) -> [Limit; 2] {
        match self {
            Party::User(_) => [
                Limit::set_by("messages per second of a user", PublishRate::MESSAGES),
                Limit::set_by("bytes per second of a user", PublishRate::BYTES),
            ],
            Party::Namespace(_) => [
                Limit::set_by(
                    "messages per second of a virtual host",
                    PublishRate::MESSAGES,
                ),
                Limit::set_by("bytes per second of a virtual host", PublishRate::BYTES),
            ],
        }
    }
}

impl RateRequest {
    fn amount(&self) -> PublishAmount {
        PublishAmount {
            messages: self.wanted,
            bytes: self.wanted.saturating_mul(self.message_bytes.max(1)),
        }
    }
}

impl Line {
    fn rates(&self) -> [u64; 2] {
        [self.rate.messages, self.rate.bytes].map(|max| max.unwrap_or(u64::MAX))
    }

    /// For each bucket. A rate of 0 is never ready.
    fn ready_at(&self) -> [Millis; 2] {
        let rates = self.rates();
        [0, 1].map(|at| {
            self.buckets[at]
                .ready_at(rates[at])
                .unwrap_or(Millis(u64::MAX))
        })
    }

    /// Replaces a payment of `paid` by one of `owed`.
    fn correct(&mut self, paid: PublishAmount, owed: PublishAmount, now: Millis) {
        let amounts = [(paid.messages, owed.messages), (paid.bytes, owed.bytes)];
        for (at, (rate, (paid, owed))) in self.rates().into_iter().zip(amounts).enumerate() {
            self.buckets[at].take(owed.saturating_sub(paid), rate, now);
            self.buckets[at].give_back(paid.saturating_sub(owed));
        }
    }

    /// Reduces a request to its share, and takes that. Tokens that have piled up are granted, too: they make up for a
    /// long way to a worker.
    fn pay(&mut self, request: &mut RateRequest, now: Millis) {
        if request.message_bytes == 0 {
            request.message_bytes = self.message_bytes;
        }
        let (others, costs) = (self.waiting.len() as u64, [1, request.message_bytes.max(1)]);
        for (at, rate) in self.rates().into_iter().enumerate() {
            let usual = rate.saturating_mul(GRANT_MS) / 1000 / (1 + others / FULL_GRANTS_MAX);
            let spare = self.buckets[at].available(rate, now) / (1 + others);
            request.wanted = request.wanted.min((usual.max(spare) / costs[at]).max(1));
        }
        self.correct(PublishAmount::default(), request.amount(), now);
    }
}

impl RateLines {
    #[inline]
    pub fn deadline(&self, topology: &Topology) -> Option<Millis> {
        if self.version != topology.publish_rates_version() {
            return Some(Millis(0));
        }
        self.due.first().map(|(at, _)| *at)
    }

    /// Returns a grant that needs no wait.
    pub fn enter(
        &mut self,
        request: RateRequest,
        topology: &Topology,
        now: Millis,
    ) -> Option<RateGrant> {
        self.follow(topology);
        for party in Party::all(request.namespace, request.user.as_ref()) {
            let rate = party.rate(topology);
            if rate.is_limited() {
                let line = self.lines.entry(party.clone()).or_default();
                line.rate = rate;
                line.correct(request.granted, request.used, now);
                if request.message_bytes > 0 {
                    line.message_bytes = request.message_bytes;
                }
                self.schedule(&party);
            }
        }
        if request.wanted == 0 || self.places.contains_key(&request.session) {
            return None;
        }
        let first = Party::all(request.namespace, request.user.as_ref()).next()?;
        self.join(first, request, topology, now)
    }

    pub fn next_grant(&mut self, topology: &Topology, now: Millis) -> Option<RateGrant> {
        self.follow(topology);
        loop {
            let (_, party) = self.due.first().filter(|(at, _)| *at <= now)?.clone();
            let first = self.lines.get_mut(&party)?.waiting.pop_first();
            let (_, request) = first.expect("only a line with a request is due");
            self.places.remove(&request.session);
            if let Some(grant) = self.pass(party, request, topology, now) {
                return Some(grant);
            }
        }
    }

    /// Whether a session waits for a turn that will come. At a rate of 0, none does.
    pub fn has(&self, session: SessionId) -> bool {
        let line = self
            .places
            .get(&session)
            .and_then(|it| self.lines.get(&it.0));
        line.is_some_and(|it| it.due.is_some())
    }

    /// Whether all excess of this namespace and user is paid at that time.
    pub fn are_ready(&self, namespace: NamespaceId, user: Option<&Arc<str>>, at: Millis) -> bool {
        let lines = Party::all(namespace, user).filter_map(|party| self.lines.get(&party));
        lines.flat_map(Line::ready_at).all(|ready| ready <= at)
    }

    pub fn waiting(&self) -> impl Iterator<Item = &RateRequest> {
        self.lines.values().flat_map(|line| line.waiting.values())
    }

    pub fn leave(&mut self, session: SessionId) {
        if let Some((party, ticket)) = self.places.remove(&session)
            && let Some(line) = self.lines.get_mut(&party)
        {
            line.waiting.remove(&ticket);
            self.schedule(&party);
        }
    }

    fn join(
        &mut self,
        party: Party,
        request: RateRequest,
        topology: &Topology,
        now: Millis,
    ) -> Option<RateGrant> {
        let must_wait = |line: &&mut Line| {
            !line.waiting.is_empty() || line.ready_at().iter().any(|at| *at > now)
        };
        let Some(line) = self.lines.get_mut(&party).filter(must_wait) else {
            return self.pass(party, request, topology, now);
        };
        let [for_messages, for_bytes] = line.ready_at();
        let met_by = LimitedParty {
            session: Some(request.session),
            user: request.user.clone(),
            namespace: Some(request.namespace),
            subject: None,
        };
        let limit = party.limits()[usize::from(for_bytes > for_messages)];
        topology.limits_met().note(limit, met_by);
        self.last_ticket += 1;
        let place = (party.clone(), self.last_ticket);
        self.places.insert(request.session, place);
        line.waiting.insert(self.last_ticket, request);
        self.schedule(&party);
        None
    }

    /// The request has its turn at this party.
    fn pass(
        &mut self,
        party: Party,
        mut request: RateRequest,
        topology: &Topology,
        now: Millis,
    ) -> Option<RateGrant> {
        let before = request.amount();
        if let Some(line) = self.lines.get_mut(&party) {
            line.pay(&mut request, now);
            self.schedule(&party);
        }
        if let Party::User(_) = party {
            return self.join(Party::Namespace(request.namespace), request, topology, now);
        }
        let (session, amount) = (request.session, request.amount());
        if let Some(user) = request.user.map(Party::User)
            && let Some(line) = self.lines.get_mut(&user)
        {
            line.correct(before, amount, now);
            self.schedule(&user);
        }
        Some(RateGrant { session, amount })
    }

    /// Must follow each change of a line.
    fn schedule(&mut self, party: &Party) {
        let Some(line) = self.lines.get_mut(party) else {
            return;
        };
        let due = line.ready_at().into_iter().max();
        let due = due.filter(|at| !line.waiting.is_empty() && at.0 < u64::MAX);
        if let Some(at) = std::mem::replace(&mut line.due, due) {
            self.due.remove(&(at, party.clone()));
        }
        self.due.extend(due.map(|at| (at, party.clone())));
        if line.waiting.is_empty() && !line.rate.is_limited() {
            self.lines.remove(party);
        }
    }

    /// A changed limit begins with full buckets.
    fn follow(&mut self, topology: &Topology) {
        let version = topology.publish_rates_version();
        if std::mem::replace(&mut self.version, version) == version {
            return;
        }
        let mut changed = Vec::new();
        for (party, line) in &mut self.lines {
            let rate = party.rate(topology);
            if std::mem::replace(&mut line.rate, rate) != rate {
                line.buckets = Default::default();
                changed.push(party.clone());
            }
        }
        changed.iter().for_each(|party| self.schedule(party));
    }
}
