//! Wills: stored with CONNECT, and removed in the log entry that publishes them.
//!
//! The will of a connected client is in its connection. Here it waits for its delay, or for its client to return to a
//! new lead. A stored will is a note:
//!
//! ```text
//! version 1 | seconds that a new lead waits | QoS | retain | topic | properties | payload to the end
//! ```
//!
//! The key of the note says how much of its user's rights a new lead can check: see [`WillAuthor`].
//!
//! A new lead waits for the keep-alive, at least 30 s, or for the will's delay, or an election would report a whole
//! fleet as dead. A client without a persistent session can return unrecognized if the server has assigned its id.
//! Its will, and that of any such client of a single server, is therefore published before a client is admitted.
//!
//! A new lead checks the stored rights of a will's user again. An outside backend is asked again only when the will
//! is due, or it would get questions about a whole idle fleet. The next connection of that client id waits meanwhile.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker::bytes::{ByteReader, ByteWriter};
use broker::command_batch::{IfDeleted, PublishCommand, PublishExtras, WillChange};
use broker::event::{CommandAnswer, Event};
use broker::id::{NamespaceId, QueueId, SessionId};
use broker::limits_met::Limit;
use broker::map::IdMap;
use broker::record::Envelope;
use broker::retained::{RetainedCommand, RetainedKeys, RetainedSet};
use broker::topology::is_outside_user;
use broker::user_shares::UserShares;
use broker::work::{TURN, cost};
use declarations::mqtt_queues::session_queue;
use formats::language::StoredLanguage;
use gateway::access::{ANONYMOUS, LoginLease, User, UserKind};
use gateway::clock::SteadyTime;
use gateway::guard::{Exception, Rights, SendPermit};
use mqtt::{MqttProperties, MqttPublish, MqttWill, Qos};

use crate::directory::{MqttClientKey, is_assigned};
use crate::incoming::retain_change;
use crate::limits::WILL_BYTES_MAX;
use crate::router::PermittedPublish;
use crate::shared::{MqttOrder, MqttScope, UPKEEP_SESSION};
use crate::token::MqttToken;

const VERSION: u8 = 1;
/// What a waiting will needs besides its bytes, its key and its client id.
const OVERHEAD_BYTES: usize = 256;
/// What it needs in addition for the decisions of a backend.
const DECISIONS_BYTES: usize = 2048;
/// A due will waits this long for a backend. Then the last decision counts.
const ANSWER_WAIT_MS: u64 = 5000;
/// While the disk is full or the server is held, a due will is tried again after this time.
const RETRY_MS: u64 = 1000;
const PAGE_MAX: u32 = 128;
/// The keys of the notes of users who have their tags, or all their rights, from their login.
const TAGS_OF_LOGIN: &str = "tags";
const RIGHTS_OF_LOGIN: &str = "rights";

/// A will in its stored form.
pub(crate) struct LastWill(Box<[u8]>);

impl LastWill {
    pub fn new(will: &MqttWill<'_>, return_s: u32) -> LastWill {
        let mut bytes = vec![VERSION];
        bytes.put_number(return_s.into());
        bytes.put_u8(will.qos.number());
        bytes.put_flag(will.retain);
        bytes.put_str(will.topic);
        bytes.put_bytes(will.properties.bytes());
        bytes.extend_from_slice(will.payload);
        LastWill(bytes.into())
    }

    pub fn will(&self) -> MqttWill<'_> {
        decode(&self.0).expect("it was checked").0
    }

    fn cost(&self, client_id: &str) -> usize {
        self.0.len() + self.will().topic.len() + client_id.len() + OVERHEAD_BYTES
    }

    /// An estimate for the account of memory.
    pub fn state_bytes(&self) -> usize {
        self.0.len()
    }
}

fn decode(bytes: &[u8]) -> Option<(MqttWill<'_>, u32)> {
    let mut reader = ByteReader::new(bytes.strip_prefix(&[VERSION])?);
    let return_s = reader.u32().ok()?;
    let will = MqttWill {
        qos: Qos::of(reader.u8().ok()?)?,
        retain: reader.flag().ok()?,
        topic: reader.str().ok()?,
        properties: MqttProperties::trusted(reader.bytes().ok()?),
        payload: reader.take_rest(),
    };
    Some((will, return_s))
}

/// A will whose connection has ended.
pub(crate) struct OrphanedWill {
    pub will: LastWill,
    /// That of its topic.
    pub key: Arc<str>,
    pub user: Arc<str>,
    pub permit: SendPermit,
    pub author: WillAuthor,
    pub wait: WillWait,
}

impl OrphanedWill {
    fn cost(&self, client_id: &str) -> usize {
        let is_asked = matches!(self.author, WillAuthor::Asked(..));
        self.will.cost(client_id) + if is_asked { DECISIONS_BYTES } else { 0 }
    }
}

/// Whose right is checked when a will is due.
pub(crate) enum WillAuthor {
    /// The user of a connection of this lead.
    Login(User),
    /// The user of this connection, whose backend decides each right. The decisions are kept until the will is gone.
    Asked(User, SessionId),
    /// The stored user with its id, as it is then. ActiveMQ's entries apply unless its tags came with its login.
    Stored { has_own_tags: bool },
    /// The login has ended with the last lead, so the last decisions of its backend count.
    Decided,
}

impl WillAuthor {
    fn note_key(user: Option<&User>) -> &'static str {
        match user {
            Some(it) if !it.has_stored_rights() => RIGHTS_OF_LOGIN,
            Some(it) if it.backend().is_some() || it.kind == UserKind::Anonymous => TAGS_OF_LOGIN,
            Some(_) | None => "",
        }
    }

    /// Earlier releases have left the key empty for all users.
    fn of_note(key: &str, user: &str) -> WillAuthor {
        if key == RIGHTS_OF_LOGIN || is_outside_user(user) {
            return WillAuthor::Decided;
        }
        let has_own_tags = key != TAGS_OF_LOGIN && user != ANONYMOUS;
        WillAuthor::Stored { has_own_tags }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum WillWait {
    /// For its delay, or for the end of the session with this queue.
    Delay(QueueId),
    /// For its client, which may be well: the last lead has ended, or an alarm has blocked the connection.
    Return { delay_end: SteadyTime },
    /// It is due, and waits only while the disk is full or the server is held.
    Space,
    /// It is due, and waits for the backend's answer to this connection.
    Answer(SessionId),
}

/// What a CONNECT has done with the session of its client id.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum EarlierSession {
    Resumed,
    Discarded,
    Absent,
}

#[derive(Default)]
pub(crate) struct WaitingWills {
    by_client: BTreeMap<MqttClientKey, (SteadyTime, OrphanedWill)>,
    by_time: BTreeSet<(SteadyTime, MqttClientKey)>,
    by_queue: IdMap<QueueId, MqttClientKey>,
    /// The wills that wait for an answer, by the connection that has left them.
    by_author: IdMap<SessionId, MqttClientKey>,
    /// The next connection of such a will's client id. It must not overtake the will.
    successors: BTreeMap<MqttClientKey, SessionId>,
    /// The keys and client ids of the wills that precede a message on their topic.
    by_topic: BTreeSet<(NamespaceId, Arc<str>, Arc<str>)>,
    pub shares: UserShares,
    /// The namespaces whose stored wills are being read; `None` before that has begun.
    unread: Option<usize>,
    /// Connections that wait for these.
    waiting: Vec<SessionId>,
}

impl WaitingWills {
    pub fn count(&self) -> usize {
        self.by_client.len()
    }

    /// Whether any will must [precede](crate::will_order) the next message on its topic.
    #[inline]
    pub fn may_precede(&self) -> bool {
        !self.by_topic.is_empty()
    }

    /// The client of the first such will with this key.
    pub fn first_on(&self, namespace: NamespaceId, key: &Arc<str>) -> Option<MqttClientKey> {
        let start = (namespace, Arc::clone(key), Arc::<str>::default());
        let (found_in, found_key, client_id) = self.by_topic.range(start..).next()?;
        (*found_in == namespace && found_key == key).then(|| (namespace, Arc::clone(client_id)))
    }

    /// Takes a will that must precede a message. `None` within its delay: it would follow the message without a new
    /// lead, too, so it goes on waiting.
    pub fn take_preceding(
        &mut self,
        client: &MqttClientKey,
        now: SteadyTime,
    ) -> Option<OrphanedWill> {
        let (_, orphan) = self.by_client.get(client)?;
        if matches!(orphan.wait, WillWait::Return { delay_end } if now < delay_end) {
            self.by_topic
                .remove(&(client.0, Arc::clone(&orphan.key), Arc::clone(&client.1)));
            return None;
        }
        self.remove(client)
    }

    pub fn next_due(&self) -> Option<SteadyTime> {
        self.by_time.first().map(|(due, _)| *due)
    }

    pub fn has_room(&self, user: &str, client_id: &str, will: &LastWill) -> bool {
        self.shares
            .has_room(user, will.cost(client_id), WILL_BYTES_MAX)
    }

    /// Whether the stored wills are known, and that of the client waits for no answer. If not, the connection gets
    /// [`MqttOrder::Open`] later.
    pub fn admit(&mut self, session: SessionId, client: MqttClientKey) -> bool {
        if self.unread != Some(0) {
            self.waiting.push(session);
            return false;
        }
        let own = self.by_client.get(&client);
        let is_undecided = own.is_some_and(|(_, it)| matches!(it.wait, WillWait::Answer(_)));
        if is_undecided {
            self.successors.insert(client, session);
        }
        !is_undecided
    }

    pub fn insert(&mut self, client: MqttClientKey, due: SteadyTime, orphan: OrphanedWill) {
        self.remove(&client);
        self.shares.take(&orphan.user, orphan.cost(&client.1));
        match orphan.wait {
            WillWait::Delay(queue) => _ = self.by_queue.insert(queue, client.clone()),
            WillWait::Answer(author) => _ = self.by_author.insert(author, client.clone()),
            WillWait::Return { .. } | WillWait::Space => {
                (self.by_topic).insert((client.0, Arc::clone(&orphan.key), Arc::clone(&client.1)));
            }
        }
        self.by_time.insert((due, client.clone()));
        self.by_client.insert(client, (due, orphan));
    }

    fn remove(&mut self, client: &MqttClientKey) -> Option<OrphanedWill> {
        let (due, orphan) = self.by_client.remove(client)?;
        self.by_time.remove(&(due, client.clone()));
        match orphan.wait {
            WillWait::Delay(queue) => _ = self.by_queue.remove(&queue),
            WillWait::Answer(author) => _ = self.by_author.remove(&author),
            WillWait::Return { .. } | WillWait::Space => {}
        }
        (self.by_topic).remove(&(client.0, Arc::clone(&orphan.key), Arc::clone(&client.1)));
        self.shares.release(&orphan.user, orphan.cost(&client.1));
        Some(orphan)
    }
}

impl MqttScope<'_, '_> {
    /// Replaces the stored will of the client. A refusal answers [`MqttToken::Will`].
    pub fn store_will(
        &mut self,
        session: SessionId,
        client: &MqttClientKey,
        user: Option<&User>,
        will: &LastWill,
    ) {
        let (namespace, client_id) = client;
        // Logins are not blocked, so their wills need a bound. The connection still has this one.
        if self.cx.topology.has_used_margin(*namespace) {
            self.cx.topology.limit_met(session, Limit::STORED_BYTES);
            return self.discard_will(session, client);
        }
        let key = WillAuthor::note_key(user);
        let mut envelope = Envelope::new(StoredLanguage::Note.id(), "", key, self.cx.now);
        envelope.namespace = *namespace;
        let publish = PublishCommand {
            token: Some(MqttToken::Will.into()),
            envelope: &envelope,
            destinations: &[],
            tag_hash: 0,
            producer: None,
            if_deleted: IfDeleted::Notify,
        };
        let extras = Exception::Wills.permit_extras(PublishExtras {
            will: Some(WillChange::Store(Arc::clone(client_id))),
            user: user.map(|it| Arc::clone(it.id())).unwrap_or_default(),
            ..PublishExtras::default()
        });
        let permit = Exception::Wills.permit_send();
        self.cx
            .commands
            .publish_with_extras(session, permit, publish, &[], extras, &[&will.0]);
    }

    pub fn discard_will(&mut self, session: SessionId, (namespace, client_id): &MqttClientKey) {
        let remove = RetainedCommand::Remove {
            token: None,
            set: RetainedSet::Wills(*namespace),
            keys: RetainedKeys::One(Arc::clone(client_id)),
        };
        self.cx
            .commands
            .push(session, Exception::Wills.permit(remove.into()));
    }

    /// The user is deleted or disabled.
    pub fn discard_wills_of(&mut self, user: &str) {
        let wills = &self.shared.wills;
        if wills.shares.held_by(user) == 0 {
            return;
        }
        let all = wills.by_client.iter();
        let own = all.filter(|(_, (_, orphan))| *orphan.user == *user);
        for client in Vec::from_iter(own.map(|(client, _)| client.clone())) {
            if let Some(orphan) = self.take_will(&client) {
                self.forget_author(&orphan);
            }
            self.discard_will(UPKEEP_SESSION, &client);
        }
    }

    /// The connection that has waited for the will goes on after the current call.
    fn take_will(&mut self, client: &MqttClientKey) -> Option<OrphanedWill> {
        let successor = self.shared.wills.successors.remove(client);
        (self.shared.orders).extend(successor.map(|session| (session, MqttOrder::Open)));
        self.shared.wills.remove(client)
    }

    fn forget_author(&self, orphan: &OrphanedWill) {
        if let WillAuthor::Asked(_, author) = orphan.author {
            self.cx.forget_decisions(author);
        }
    }

    /// The backend has answered the questions of this connection, which may be gone.
    pub fn will_decided(&mut self, author: SessionId) {
        if let Some(client) = self.shared.wills.by_author.get(&author) {
            self.stop_waiting(client.clone());
        }
    }

    /// Publishes a will as soon as the disk has room for it, and its user's backend has renewed an old decision.
    pub fn will_due(&mut self, session: SessionId, client: MqttClientKey, orphan: OrphanedWill) {
        let (wait_ms, wait) =
            if self.shell.alarms_in(client.0).disk || self.cx.topology.hold().is_on() {
                (RETRY_MS, WillWait::Space)
            } else if let Some(author) = self.ask_about(&client, &orphan) {
                (ANSWER_WAIT_MS, WillWait::Answer(author))
            } else {
                return self.publish_will(session, &client, orphan);
            };
        let due = self.cx.steady_now().plus(wait_ms);
        let orphan = OrphanedWill { wait, ..orphan };
        self.shared.wills.insert(client, due, orphan);
    }

    /// Returns the connection that gets the answer, if the will must wait for one. It waits only once.
    fn ask_about(&mut self, client: &MqttClientKey, orphan: &OrphanedWill) -> Option<SessionId> {
        let WillAuthor::Asked(_, author) = orphan.author else {
            return None;
        };
        if orphan.wait == WillWait::Answer(author) {
            return None;
        }
        self.cx.names = self.cx.topology.scope(client.0);
        let rights = self.rights_of(orphan, author, &client.1)?;
        let _ = rights.permit_mqtt_publish(&orphan.key, self.cx);
        rights.is_renewing(self.cx).then_some(author)
    }

    pub fn publish_will(
        &mut self,
        session: SessionId,
        client: &MqttClientKey,
        orphan: OrphanedWill,
    ) {
        let names = self.cx.topology.scope(client.0);
        self.cx.names = names;
        let exchange = names.address(&self.shared.exchange).filter(|_| {
            let rights = self.rights_of(&orphan, session, &client.1);
            rights.is_none_or(|it| it.permit_mqtt_publish(&orphan.key, self.cx).is_ok())
        });
        self.forget_author(&orphan);
        let Some(exchange) = exchange else {
            return self.discard_will(session, client);
        };
        let (shared, will) = (&mut *self.shared, orphan.will.will());
        let publish = MqttPublish {
            retain: will.retain && shared.settings.mqtt.retain_available,
            ..will.as_publish()
        };
        let extras = PublishExtras {
            retain: retain_change(&publish),
            will: Some(WillChange::Remove(Arc::clone(&client.1))),
            user: orphan.user,
            ..PublishExtras::default()
        };
        let message = PermittedPublish {
            publish: &publish,
            key: &orphan.key,
            mapping: shared.mapping,
            client_id: &client.1,
            permit: orphan.permit,
            extras: Some(Exception::Wills.permit_extras(extras)),
            token: None,
        };
        shared.router.publish(session, exchange, message, self.cx);
        shared.counters.published_wills += 1;
    }

    /// `None` if they cannot be checked again.
    fn rights_of(
        &self,
        orphan: &OrphanedWill,
        mut session: SessionId,
        client_id: &str,
    ) -> Option<Rights> {
        let (user, has_entries) = match &orphan.author {
            WillAuthor::Login(user) => (user.clone(), true),
            // A reload has removed its backend.
            WillAuthor::Asked(user, _) if user.lease().is_some_and(LoginLease::is_revoked) => {
                return None;
            }
            WillAuthor::Asked(user, author) => {
                session = *author;
                (user.clone(), true)
            }
            WillAuthor::Stored { has_own_tags } => match self.cx.topology.user(&orphan.user) {
                Some(spec) => (User::stored(spec), *has_own_tags),
                None if *orphan.user == *ANONYMOUS => (User::anonymous(Vec::new()), false),
                None => (User::with_id(Arc::clone(&orphan.user)), *has_own_tags),
            },
            WillAuthor::Decided => return None,
        };
        let entries = self.shared.jms.settings.authorization.clone();
        let identity = self.shared.logins.identity(client_id);
        Some(Rights::mqtt(
            user,
            session,
            identity,
            entries.filter(|_| has_entries),
        ))
    }

    pub fn publish_due_wills(&mut self) {
        let now = self.cx.steady_now();
        let work = self.cx.topology.work();
        let share = work.share_of(TURN);
        while !work.has_used(share) {
            work.charge(cost::CHANGE);
            let first = self.shared.wills.by_time.first();
            let Some((_, client)) = first.filter(|(due, _)| *due <= now) else {
                return;
            };
            self.stop_waiting(client.clone());
        }
    }

    /// A queue is gone. If it was a session, its will waits no longer.
    pub fn session_ended(&mut self, queue: QueueId) {
        if let Some(client) = self.shared.wills.by_queue.get(&queue) {
            self.stop_waiting(client.clone());
        }
    }

    fn stop_waiting(&mut self, client: MqttClientKey) {
        if let Some(orphan) = self.take_will(&client) {
            self.will_due(UPKEEP_SESSION, client, orphan);
        }
    }

    /// The client has connected again.
    pub fn client_returned(
        &mut self,
        session: SessionId,
        client: &MqttClientKey,
        earlier: EarlierSession,
    ) {
        let Some(orphan) = self.shared.wills.remove(client) else {
            return;
        };
        let has_delay = orphan.will.will().properties.will_delay() > Some(0);
        let is_due = match orphan.wait {
            WillWait::Return { .. } => has_delay && earlier == EarlierSession::Discarded,
            WillWait::Delay(_) => earlier != EarlierSession::Resumed,
            WillWait::Space | WillWait::Answer(_) => true,
        };
        if is_due {
            return self.publish_will(session, client, orphan);
        }
        self.forget_author(&orphan);
        self.discard_will(session, client);
    }

    /// Asks for the wills that the last lead has left.
    pub fn read_wills(&mut self) {
        self.shared.wills.unread = Some(0);
        for namespace in self.cx.topology.namespaces() {
            self.read_page(namespace.id, None);
        }
    }

    fn read_page(&mut self, namespace: NamespaceId, after: Option<Arc<str>>) {
        *self.shared.wills.unread.get_or_insert(0) += 1;
        let read = RetainedCommand::Read {
            token: MqttToken::Wills(namespace.0).into(),
            set: RetainedSet::Wills(namespace),
            keys: RetainedKeys::All,
            after,
            messages_max: PAGE_MAX,
        };
        self.cx
            .commands
            .push(UPKEEP_SESSION, Exception::Wills.permit(read.into()));
    }

    /// Takes an event of [`UPKEEP_SESSION`]. A namespace that is gone has no wills.
    pub fn wills_read(&mut self, event: Event) {
        let Event::Done { token, result, .. } = event else {
            return;
        };
        let MqttToken::Wills(namespace) = token.into() else {
            return;
        };
        let namespace = NamespaceId(namespace);
        if let Ok(CommandAnswer::Retained(page)) = result {
            for item in page.messages {
                let record = self.cx.record(item.message);
                let (key, native) = record.map_or(("", &[][..]), |it| (it.envelope.key, it.native));
                let author = WillAuthor::of_note(key, &item.user);
                self.restore_will((namespace, item.key), (item.user, author), native);
            }
            if page.next.is_some() {
                self.read_page(namespace, page.next);
            }
        }
        let wills = &mut self.shared.wills;
        wills.unread = wills.unread.map(|count| count - 1);
        if wills.unread == Some(0) {
            let waiting = std::mem::take(&mut wills.waiting).into_iter();
            let orders = waiting.map(|session| (session, MqttOrder::Open));
            self.shared.orders.extend(orders);
        }
    }

    fn restore_will(
        &mut self,
        client: MqttClientKey,
        (user, author): (Arc<str>, WillAuthor),
        native: &[u8],
    ) {
        let Some((will, return_s)) = decode(native) else {
            return self.discard_will(UPKEEP_SESSION, &client);
        };
        // A delay ends with its session.
        let names = self.cx.topology.scope(client.0);
        let has_session = names.queue(&session_queue(&client.1)).is_some();
        let delay_s = will
            .properties
            .will_delay()
            .filter(|_| has_session)
            .unwrap_or(0);
        let delay_end = self.cx.steady_now().plus(u64::from(delay_s) * 1000);
        let orphan = OrphanedWill {
            will: LastWill(native.into()),
            key: self.shared.mapping.binding_key(will.topic).into(),
            user,
            permit: Exception::Wills.permit_send(),
            author,
            wait: WillWait::Return { delay_end },
        };
        // Without a session, a device can return under another id, and its will must not follow it. No client is
        // admitted yet. A cluster still waits for an id that a client has named, so that an election is no alarm.
        if !has_session && (self.shared.settings.is_single || is_assigned(&client.1)) {
            return self.will_due(UPKEEP_SESSION, client, orphan);
        }
        let due = self.cx.steady_now().plus(u64::from(return_s) * 1000);
        self.shared.wills.insert(client, due, orphan);
    }
}
