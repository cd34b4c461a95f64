//! One connection: its state, and which module takes each packet and each event.
//!
//! While packets wait for an answer or an alarm, the socket is not read. Its end would discard them, and a DISCONNECT
//! among them would turn into a will. An answer that exceeds the client's Maximum Packet Size closes the connection,
//! because a client without its CONNACK or SUBACK would wait for ever.

use std::sync::Arc;

use broker::command_batch::Command;
use broker::counters::ClientCounters;
use broker::event::{CommandAnswer, Event};
use broker::id::{Durability, NamespaceId, QueueId, SessionId};
use broker::limits_met::Limit;
use broker::refusal::Refusal;
use gateway::clock::SteadyTime;
use gateway::frontend::{Peer, UNAUTHENTICATED_BYTES_MAX};
use gateway::guard::Rights;
use gateway::shell::{Input, InputGate, coarse};
use mqtt::{MqttDecoder, MqttMalformed, MqttPacket, MqttReason, MqttVersion};

use crate::deferred::{DeferredMessages, PacketVerdict};
use crate::directory::MqttClientKey;
use crate::fault::MqttFault;
use crate::feeds::MqttFeeds;
use crate::incoming::MqttIncoming;
use crate::opening::{MqttHello, SessionTerms};
use crate::outgoing::MqttOutgoing;
use crate::shared::MqttScope;
use crate::statistics::StatisticsWatch;
use crate::subscribe::PendingFilters;
use crate::subscriptions::SessionFilters;
use crate::token::MqttToken;
use crate::wills::LastWill;

pub(crate) struct MqttConnection {
    pub session: SessionId,
    pub phase: MqttPhase,
    pub peer: Peer,
    pub decoder: MqttDecoder,
    pub rights: Rights,
    /// The default one before the login.
    pub namespace: NamespaceId,
    /// Empty before CONNECT.
    pub client_id: Arc<str>,
    pub terms: SessionTerms,
    /// From CONNECT until CONNACK.
    pub hello: Option<Box<MqttHello>>,
    /// That of the session.
    pub queue: Option<QueueId>,
    /// From CONNACK on.
    pub will: Option<LastWill>,
    pub filters: SessionFilters,
    /// The SUBSCRIBE or UNSUBSCRIBE that waits for the broker.
    pub pending: Option<Box<PendingFilters>>,
    /// The results of the filters of the next packet that are handled already.
    pub earlier_slices: Option<Box<PendingFilters>>,
    /// The last packet has more filters, so it is not consumed yet.
    pub has_further_slice: bool,
    pub incoming: MqttIncoming,
    pub deferred: Option<Box<DeferredMessages>>,
    pub outgoing: MqttOutgoing,
    pub feeds: MqttFeeds,
    pub counters: ClientCounters,
    pub statistics: Option<Box<StatisticsWatch>>,
    pub awaits_alarm: bool,
    /// When a client that waits for its rate gets a PINGRESP.
    pub pong_due: Option<SteadyTime>,
    /// The next packet, or the opening of the session, waits for an outside backend.
    pub awaits_rights: bool,
    /// Whether there is something to do when the batch ends.
    pub has_work: bool,
    pub input: InputGate,
    /// Before CONNECT, when the connection was opened.
    last_input: SteadyTime,
    pub timer: Option<SteadyTime>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum MqttPhase {
    /// Before CONNECT.
    Greeting,
    Authenticating,
    /// It waits for the end of an earlier connection of its client id, or for the stored wills.
    Queued,
    /// The broker creates or reads the session.
    Opening,
    Running,
    /// The broker ends the connection's session.
    Ending,
    Ended,
}

impl MqttConnection {
    pub fn new(session: SessionId, peer: Peer, scope: &mut MqttScope<'_, '_>) -> MqttConnection {
        let bytes_max = scope.shared.settings.mqtt.max_packet_size_unauthenticated;
        let mut connection = MqttConnection {
            session,
            phase: MqttPhase::Greeting,
            peer,
            decoder: MqttDecoder::for_server(u32::try_from(bytes_max).unwrap_or(u32::MAX)),
            rights: Rights::none(session),
            namespace: NamespaceId::DEFAULT,
            client_id: Arc::default(),
            terms: SessionTerms::default(),
            hello: None,
            queue: None,
            will: None,
            filters: SessionFilters::default(),
            pending: None,
            earlier_slices: None,
            has_further_slice: false,
            incoming: MqttIncoming::default(),
            deferred: None,
            outgoing: MqttOutgoing::default(),
            feeds: MqttFeeds::default(),
            counters: ClientCounters::default(),
            statistics: None,
            awaits_alarm: false,
            pong_due: None,
            awaits_rights: false,
            has_work: false,
            input: InputGate::Open,
            last_input: scope.cx.steady_now(),
            timer: None,
        };
        connection.set_timer(scope);
        connection
    }

    /// Before CONNECT, nothing depends on it.
    #[inline]
    pub fn version(&self) -> MqttVersion {
        self.decoder.version.unwrap_or(MqttVersion::V311)
    }

    pub fn client_key(&self) -> MqttClientKey {
        (self.namespace, Arc::clone(&self.client_id))
    }

    /// Empty before the login.
    pub fn user_name(&self) -> &str {
        self.rights.user().map_or("", |user| user.name())
    }

    /// The key of what the user owns; empty before the login.
    pub fn user_id(&self) -> Arc<str> {
        let user = self.rights.user();
        user.map(|user| Arc::clone(user.id())).unwrap_or_default()
    }

    /// The queue of the session, if that outlasts a crash.
    #[inline]
    pub fn durable_queue(&self) -> Option<QueueId> {
        self.queue
            .filter(|queue| queue.durability() == Durability::Durable)
    }

    /// A packet that the client cannot take is discarded (MQTT-3.1.2-25).
    #[inline]
    pub fn send(&self, packet: &MqttPacket<'_>, scope: &mut MqttScope<'_, '_>) {
        let out = scope.cx.connections.out(self.session);
        packet.encode_within(self.version(), self.terms.packet_bytes_max, out);
    }

    /// For an answer without which the client would wait for ever.
    pub fn send_required(
        &self,
        packet: &MqttPacket<'_>,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        let out = scope.cx.connections.out(self.session);
        match packet.encode_within(self.version(), self.terms.packet_bytes_max, out) {
            true => Ok(()),
            false => Err(MqttFault::too_large(packet)),
        }
    }

    /// Gives a command with the client's rights.
    pub fn request(
        &self,
        command: Command,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        let command = self.rights.permit(command, scope.cx)?;
        scope.cx.commands.push(self.session, command);
        Ok(())
    }

    /// Returns the number of consumed bytes.
    pub fn read(
        &mut self,
        input: Input<'_>,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<usize, MqttFault> {
        self.count_input(scope.cx.steady_now());
        if self.phase == MqttPhase::Opening {
            self.read_subscriptions(scope)?;
        }
        let mut at = 0;
        while at < input.end()
            && !self.blocks_input()
            && let Some(rest) = input.next_frame(at, scope.cx)
        {
            if matches!(self.phase, MqttPhase::Ending | MqttPhase::Ended) {
                return Ok(input.end());
            }
            let (packet, size) = match self.decoder.decode(rest) {
                Ok(Some(decoded)) => decoded,
                Ok(None) => {
                    self.expect_connect(rest, scope);
                    break;
                }
                Err(malformed) => {
                    self.refuse_malformed(rest, malformed, scope);
                    return Ok(input.end());
                }
            };
            if scope.shell.alarms(scope.cx).any() && matches!(packet, MqttPacket::Publish(_)) {
                self.awaits_alarm = true;
                break;
            }
            if matches!(packet, MqttPacket::Publish(_)) && !scope.cx.may_publish(self.session) {
                self.await_rate(scope);
                break;
            }
            if self.rights.is_asked() {
                match self.decide_packet(&packet, scope)? {
                    PacketVerdict::Take => {}
                    PacketVerdict::Wait => break,
                    PacketVerdict::Deferred => {
                        at += size;
                        continue;
                    }
                }
            }
            if scope.shared.wills.may_precede()
                && let MqttPacket::Publish(message) = &packet
                && !self.publish_earlier_wills(message, scope)
            {
                break;
            }
            self.take_packet(&packet, scope)?;
            if !self.has_further_slice {
                at += size;
            }
        }
        if at < input.end() && self.blocks_input() {
            self.input.pause(self.session, scope.cx);
        } else {
            self.input.open(self.session, scope.cx);
        }
        Ok(at)
    }

    fn expect_connect(&self, bytes: &[u8], scope: &mut MqttScope<'_, '_>) {
        if self.phase == MqttPhase::Greeting
            && let Ok(Some(size)) = self.decoder.packet_length(bytes)
            && size >= UNAUTHENTICATED_BYTES_MAX
        {
            scope
                .cx
                .connections
                .core_mut()
                .expect_frame(self.session, size);
        }
    }

    #[cold]
    fn refuse_malformed(
        &mut self,
        bytes: &[u8],
        malformed: MqttMalformed,
        scope: &mut MqttScope<'_, '_>,
    ) {
        scope.shared.counters.malformed_packets += 1;
        if malformed.reason == MqttReason::PACKET_TOO_LARGE {
            let limit = if self.phase == MqttPhase::Running {
                Limit::set_by("bytes of an MQTT packet", "mqtt.max_packet_size")
            } else {
                Limit::set_by(
                    "bytes of an MQTT CONNECT",
                    "mqtt.max_packet_size_unauthenticated",
                )
            };
            scope.cx.topology.limit_met(self.session, limit);
        }
        if self.phase == MqttPhase::Running {
            return self.fail(&MqttFault::new(malformed.reason, malformed.what), scope);
        }
        let out = scope.cx.connections.out(self.session);
        self.decoder.write_refusal(bytes, malformed, out);
        self.close(malformed.what, scope);
    }

    #[inline]
    fn take_packet(
        &mut self,
        packet: &MqttPacket<'_>,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        match packet {
            MqttPacket::Publish(publish) => self.take_publish(publish, Self::store, scope),
            MqttPacket::PubAck(ack) => self.acknowledged(ack, scope),
            MqttPacket::PubRec(ack) => self.delivery_received(ack, scope),
            MqttPacket::PubRel(ack) => self.release(ack.id, scope),
            MqttPacket::PubComp(ack) => self.completed(ack.id, scope),
            MqttPacket::Connect(connect) => self.connect(connect, scope),
            MqttPacket::Subscribe(subscribe) => self.subscribe(subscribe, scope),
            MqttPacket::Unsubscribe(unsubscribe) => self.unsubscribe(unsubscribe, scope),
            MqttPacket::Disconnect(notice) => self.disconnect(notice, scope),
            MqttPacket::PingReq => {
                self.send(&MqttPacket::PingResp, scope);
                Ok(())
            }
            MqttPacket::Auth(_) => Err(MqttFault::protocol(
                "AUTH needs an authentication method in CONNECT",
            )),
            MqttPacket::ConnAck(_)
            | MqttPacket::SubAck(_)
            | MqttPacket::UnsubAck(_)
            | MqttPacket::PingResp => Err(MqttFault::protocol("only a server sends this packet")),
        }
    }

    #[inline]
    fn blocks_input(&self) -> bool {
        match self.phase {
            MqttPhase::Running => {
                self.pending.is_some()
                    || self.awaits_alarm
                    || self.awaits_rights
                    || self.incoming.is_full()
                    || self.deferred.as_ref().is_some_and(|it| it.holds_input)
            }
            MqttPhase::Authenticating | MqttPhase::Queued | MqttPhase::Opening => true,
            MqttPhase::Greeting | MqttPhase::Ending | MqttPhase::Ended => false,
        }
    }

    /// Offers the packets that have waited, once nothing blocks them.
    #[inline]
    pub fn resume_input(&mut self, scope: &mut MqttScope<'_, '_>) {
        if self.input == InputGate::Paused && !self.blocks_input() {
            self.input.drain(self.session, scope.cx);
        }
    }

    #[inline]
    pub fn event(&mut self, event: Event, scope: &mut MqttScope<'_, '_>) -> Result<(), MqttFault> {
        let is_running = self.phase == MqttPhase::Running;
        match event {
            Event::Deliver(delivery) => {
                self.deliver(&delivery, scope);
                Ok(())
            }
            Event::Stored { token, .. } => {
                self.answered(token.into(), Ok(CommandAnswer::Done), scope)
            }
            Event::Unroutable { token, .. } => match token.into() {
                MqttToken::Publish(number) if is_running => self.publish_unroutable(number, scope),
                _ => Ok(()),
            },
            Event::Done { token, result, .. } => self.answered(token.into(), result, scope),
            Event::Cancelled { consumer, .. } if is_running && self.feeds.has(consumer) => {
                let text = "the queue of the session or of a shared subscription is deleted";
                Err(MqttFault::new(MqttReason::ADMINISTRATIVE_ACTION, text))
            }
            // The others answer commands and options that this front end does not use.
            Event::Cancelled { .. }
            | Event::Annotated { .. }
            | Event::Got { .. }
            | Event::Ready { .. }
            | Event::BrowseEnded { .. }
            | Event::Chunk { .. }
            | Event::Drained { .. }
            | Event::ActiveChanged { .. }
            | Event::TimedOut { .. }
            | Event::Read { .. }
            | Event::Removed { .. }
            | Event::Changed(_) => Ok(()),
        }
    }

    #[inline]
    fn answered(
        &mut self,
        token: MqttToken,
        result: Result<CommandAnswer, Refusal>,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        use MqttPhase::{Ending, Opening, Running};
        match (token, self.phase) {
            (MqttToken::Publish(number), Running) => {
                self.publish_stored(number, result.err(), scope)
            }
            (MqttToken::Released(end), Running) => result
                .map_err(MqttFault::from)
                .and_then(|_| self.releases_stored(end, scope)),
            (MqttToken::Marks(batch), Running) => {
                result?;
                self.marks_stored(batch, scope);
                Ok(())
            }
            (MqttToken::Change, Running) => self.filters_changed(result.err(), scope),
            (MqttToken::Change, Opening) => result
                .map_err(MqttFault::from)
                .and_then(|_| self.session_changed(scope)),
            (MqttToken::Bookmarks, Opening) => self.bookmarks_read(result, scope),
            (MqttToken::Attach, Running) => Ok(result.map(drop)?),
            (MqttToken::Attach, Opening) => self.attach_answered(result.err()),
            // If disk or memory is full, only the connection has the will: consumers must be able to connect.
            (MqttToken::Will, Running) => match result {
                Ok(_) | Err(Refusal::DiskFull | Refusal::LowMemory) => Ok(()),
                Err(refusal) => {
                    self.will = None;
                    Err(refusal.into())
                }
            },
            (MqttToken::Retained(_), Running) => match result {
                Err(it @ (Refusal::LimitReached { .. } | Refusal::LowMemory)) => Err(it.into()),
                Ok(_) | Err(_) => Ok(()),
            },
            (MqttToken::End, Ending) => {
                self.ended(scope);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Gives the commands that were collected during the batch.
    pub fn finish(&mut self, scope: &mut MqttScope<'_, '_>) -> Result<(), MqttFault> {
        self.has_work = false;
        if self.phase == MqttPhase::Running {
            self.feeds.settle(self.session, scope.cx);
            self.store_releases(scope)?;
            self.store_marks(scope)?;
            self.renew_credit(scope);
            let held_bytes = self.outgoing.backlog_bytes();
            scope.cx.set_held_output(self.session, held_bytes);
        }
        Ok(())
    }

    #[inline]
    pub fn count_input(&mut self, now: SteadyTime) {
        if self.phase == MqttPhase::Running {
            self.last_input = now;
        }
    }

    /// When silence closes the connection. No limit runs while the client waits for CONNACK.
    fn silence_limit(&self, scope: &MqttScope<'_, '_>) -> Option<SteadyTime> {
        let ms = match self.phase {
            MqttPhase::Greeting => scope.shared.settings.mqtt.login_timeout,
            MqttPhase::Running => u64::from(self.terms.keep_alive_s) * 1500,
            MqttPhase::Authenticating
            | MqttPhase::Queued
            | MqttPhase::Opening
            | MqttPhase::Ending
            | MqttPhase::Ended => 0,
        };
        (ms > 0).then(|| self.last_input.plus(ms))
    }

    /// The client's PINGREQ may be far behind the waiting message. So it gets answers without being read.
    #[cold]
    fn await_rate(&mut self, scope: &mut MqttScope<'_, '_>) {
        self.awaits_alarm = true;
        let interval_ms = u64::from(self.terms.keep_alive_s) * 1000 / 3;
        if self.pong_due.is_none() && interval_ms > 0 {
            self.pong_due = Some(scope.cx.steady_now().plus(interval_ms));
            self.set_timer(scope);
        }
    }

    pub fn set_timer(&mut self, scope: &mut MqttScope<'_, '_>) {
        let limits = self.silence_limit(scope).into_iter();
        let statistics = self.statistics.as_ref().map(|it| it.due);
        let deferred = self.deferred.as_ref().and_then(|it| it.due);
        let at = limits
            .chain(self.feeds.pace_check)
            .chain(statistics)
            .chain(deferred)
            .chain(self.pong_due)
            .min();
        self.timer = at.map(coarse);
    }

    pub fn on_timer(&mut self, scope: &mut MqttScope<'_, '_>) -> Result<(), MqttFault> {
        let now = scope.cx.steady_now();
        if self.input != InputGate::Open {
            self.count_input(now);
        }
        if self.silence_limit(scope).is_some_and(|at| at <= now) {
            let is_running = self.phase == MqttPhase::Running;
            scope.shared.counters.keep_alive_timeouts += u64::from(is_running);
            let text = match is_running {
                true => "the client was silent for 1.5 times its keep-alive",
                false => "no CONNECT has arrived in time",
            };
            return Err(MqttFault::new(MqttReason::KEEP_ALIVE_TIMEOUT, text));
        }
        if self.pong_due.take_if(|at| *at <= now).is_some() && self.awaits_alarm {
            self.send(&MqttPacket::PingResp, scope);
            self.await_rate(scope);
        }
        if self.feeds.pace_check.take_if(|at| *at <= now).is_some() {
            self.check_pace(scope);
            self.follow_postponed_shares(scope)?;
        }
        if let Some(watch) = self.statistics.take_if(|it| it.due <= now) {
            self.send_statistics(watch, scope);
        }
        if self.deferred.as_ref().is_some_and(|it| it.due.is_some()) {
            self.publish_deferred(scope)?;
        }
        self.set_timer(scope);
        Ok(())
    }
}
