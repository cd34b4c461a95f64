//! From CONNECT to CONNACK: the login, the takeover, and a new or a resumed session.
//!
//! In a takeover, the new connection waits until the broker has ended the old one. All deliveries are then back in
//! their places and all bookmarks are durable, so resuming after a takeover, a crash and an election is the same
//! code. Rights are checked first, so a refused client ends no connection. The new connection needs no room under the
//! limits of its user and virtual host in which the old one counts, or a device whose network has failed would be
//! locked out.

use std::sync::Arc;

use broker::command_batch::Command;
use broker::id::{Durability, QueueId};
use broker::limits_met::Limit;
use broker::refusal::Refusal;
use broker::topology::{Queue, QueueSpec, QueueType, TopologyChange};
use declarations::mqtt_queues::session_queue;
use declarations::mqtt_sessions::durable_session;
use gateway::access::{BACKEND_SILENT, Denied, Login, User};
use gateway::guard::MqttSessionUse;
use gateway::predecessors::LoginNeeds;
use mqtt::{
    MqttConnAck, MqttConnect, MqttPacket, MqttProperties, MqttProperty, MqttReason, MqttVersion,
    MqttWill,
};

use crate::connection::{MqttConnection, MqttPhase};
use crate::directory::assigned_id;
use crate::fault::MqttFault;
use crate::incoming::check_message;
use crate::limits::{CLIENT_ID_BYTES_MAX, RETURN_S_MIN, WINDOW_MAX};
use crate::login::{MqttClaim, MqttLoginRefusal};
use crate::resuming::Resumption;
use crate::settings::MqttSettings;
use crate::shared::{MqttOrder, MqttScope};
use crate::token::MqttToken;
use crate::wills::{EarlierSession, LastWill};

/// What CONNECT has asked for, within the limits of the server.
#[derive(Clone, Copy)]
pub(crate) struct SessionTerms {
    pub keep_alive_s: u16,
    pub expiry_s: u32,
    pub asked_expiry_s: u32,
    pub clean_start: bool,
    /// Its subscriptions have no-local and retain-as-published, as in Mosquitto.
    pub is_bridge: bool,
    /// Whether acknowledgements may have a reason string.
    pub wants_problems: bool,
    /// How many deliveries may be unacknowledged.
    pub window: u16,
    /// Of the packets that the client gets.
    pub packet_bytes_max: u32,
}

impl Default for SessionTerms {
    fn default() -> SessionTerms {
        SessionTerms {
            keep_alive_s: 0,
            expiry_s: 0,
            asked_expiry_s: 0,
            clean_start: true,
            is_bridge: false,
            wants_problems: false,
            window: 0,
            packet_bytes_max: mqtt::PACKET_BYTES_MAX,
        }
    }
}

impl SessionTerms {
    fn of(connect: &MqttConnect<'_>, settings: &MqttSettings) -> SessionTerms {
        let properties = connect.properties;
        let asked_expiry_s = match connect.version {
            MqttVersion::V5 => properties.session_expiry().unwrap_or(0),
            MqttVersion::V31 | MqttVersion::V311 if connect.clean_start => 0,
            MqttVersion::V31 | MqttVersion::V311 => u32::MAX,
        };
        let window = properties.receive_maximum().unwrap_or(u16::MAX);
        let window = window
            .min(settings.mqtt.prefetch)
            .min(settings.mqtt.receive_maximum);
        let packet_bytes_max = properties.maximum_packet_size().unwrap_or(u32::MAX);
        SessionTerms {
            keep_alive_s: match connect.keep_alive_s {
                0 => settings.mqtt.default_keep_alive,
                seconds => seconds,
            },
            expiry_s: asked_expiry_s.min(settings.session_expiry_s_max()),
            asked_expiry_s,
            clean_start: connect.clean_start,
            is_bridge: connect.is_bridge,
            wants_problems: properties.request_problem_information() != Some(0),
            window: window.clamp(1, WINDOW_MAX),
            packet_bytes_max: packet_bytes_max.min(mqtt::PACKET_BYTES_MAX),
        }
    }

    /// How long the will waits after the end of the connection.
    pub fn will_delay_s(&self, will: &MqttWill<'_>) -> u32 {
        will.properties.will_delay().unwrap_or(0).min(self.expiry_s)
    }
}

/// What a connection keeps only until CONNACK.
pub(crate) struct MqttHello {
    /// Until the login has ended.
    claim: Option<MqttClaim>,
    /// The user, while its backend decides whether it may connect.
    proven: Option<User>,
    will: Option<LastWill>,
    has_assigned_id: bool,
    has_assigned_keep_alive: bool,
    /// The session whose queue was deleted while it was resumed.
    gone: Option<QueueId>,
    /// Until the subscriptions of a stored session are read.
    pub resumption: Option<Resumption>,
}

impl MqttConnection {
    pub fn connect(
        &mut self,
        connect: &MqttConnect<'_>,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        self.decoder.version = Some(connect.version);
        self.terms = SessionTerms::of(connect, &scope.shared.settings);
        self.phase = MqttPhase::Authenticating;
        self.set_timer(scope);
        check_connect(connect, &scope.shared.settings)?;
        if !(scope.shared.logins).may_have_id(self.session, connect.client_id, scope.cx) {
            let text = "the client id is not that of the certificate";
            return Err(MqttFault::new(
                MqttReason::CLIENT_IDENTIFIER_NOT_VALID,
                text,
            ));
        }
        self.client_id = match connect.client_id {
            "" => assigned_id([(); 2].map(|()| (scope.cx.entropy)())),
            own => own.into(),
        };
        let will = connect.will.as_ref().map(|will| {
            let return_s = RETURN_S_MIN.max(self.terms.keep_alive_s.into());
            LastWill::new(will, return_s.max(self.terms.will_delay_s(will)))
        });
        let logins = &mut scope.shared.logins;
        let (claim, login) = logins.begin(
            self.session,
            &self.peer,
            (connect.user, connect.password),
            &self.client_id,
            scope.cx,
        );
        self.hello = Some(Box::new(MqttHello {
            claim: Some(claim),
            proven: None,
            will,
            has_assigned_id: connect.client_id.is_empty(),
            has_assigned_keep_alive: self.terms.keep_alive_s != connect.keep_alive_s,
            gone: None,
            resumption: None,
        }));
        match login {
            Login::Finished(result) => self.login_finished(result, scope),
            Login::Pending => Ok(()),
        }
    }

    pub fn login_finished(
        &mut self,
        result: Result<User, Denied>,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        let claim = self.hello.as_mut().and_then(|hello| hello.claim.as_mut());
        if let (Ok(user), Some(claim)) = (&result, claim) {
            claim.follow_user(user, scope.cx.topology);
        }
        if let (Ok(user), Some(hello)) = (&result, &self.hello)
            && let (Some(claim), will) = (&hello.claim, hello.will.as_ref())
            && (self.login_must_wait(user, claim, will.map(|it| it.will().topic), scope)
                || self.must_wait_for_predecessor(user, claim, scope))
        {
            self.hello.as_mut().expect("it has the claim").proven = result.ok();
            return Ok(());
        }
        // The server may have closed the connection meanwhile.
        let Some(claim) = self.hello.as_mut().and_then(|hello| hello.claim.take()) else {
            return Ok(());
        };
        self.announce_login(result.as_ref().ok().map(|user| user.name()), scope);
        let hint = result
            .as_ref()
            .err()
            .map(|it| it.explain("the login was refused"))
            .or_else(|| claim.hint.clone());
        let (shared, session) = (&*scope.shared, self.session);
        let entered =
            (shared.logins).enter(claim, result, session, &self.client_id, shared, scope.cx);
        (self.rights, self.namespace) = entered.map_err(|refusal| login_fault(refusal, hint))?;
        let bytes_max = u32::try_from(shared.settings.packet_bytes_max()).unwrap_or(u32::MAX);
        self.decoder.packet_bytes_max = bytes_max.min(mqtt::PACKET_BYTES_MAX);
        self.check_connack_fits(&shared.settings)?;
        if let Some(mut hello) = self.hello.take() {
            hello
                .will
                .take_if(|it| !self.may_keep_will(it.will().topic, scope));
            self.hello = Some(hello);
        }
        self.check_admission(scope)?;

        self.phase = MqttPhase::Queued;
        let directory = &mut scope.shared.directory;
        let Some((holder, outrun)) = directory.enter(self.client_key(), self.user_id(), session)
        else {
            return self.open(scope);
        };
        let text = "another connection has taken over the client id";
        let fault = MqttFault::new(MqttReason::SESSION_TAKEN_OVER, text);
        for other in outrun.into_iter().chain([holder]) {
            let order = MqttOrder::Close(fault.clone());
            scope.shared.orders.push_back((other, order));
        }
        Ok(())
    }

    /// The connection that has the client id may have a last PUBLISH or a DISCONNECT on its way.
    fn must_wait_for_predecessor(
        &self,
        user: &User,
        claim: &MqttClaim,
        scope: &mut MqttScope<'_, '_>,
    ) -> bool {
        let (cx, directory) = (&mut *scope.cx, &scope.shared.directory);
        let namespace = cx.topology.namespace(claim.vhost());
        let client = namespace.map(|it| (it.id, Arc::clone(&self.client_id)));
        let holder = client.and_then(|it| directory.predecessor_of(&it));
        cx.must_wait_for_predecessors(self.session, user, namespace, LoginNeeds::ClientId(holder))
    }

    pub fn rights_decided(&mut self, scope: &mut MqttScope<'_, '_>) -> Result<(), MqttFault> {
        match self.hello.as_mut().and_then(|hello| hello.proven.take()) {
            Some(user) => self.login_finished(Ok(user), scope),
            None if std::mem::take(&mut self.awaits_rights) => self.open(scope),
            None => Ok(()),
        }
    }

    /// Called for the connection that loses its client id.
    pub fn count_takeover(&self, scope: &mut MqttScope<'_, '_>) {
        scope.shared.counters.takeovers += 1;
        let vhost = scope.cx.topology.namespace_name(self.namespace);
        scope.shell.warn("MQTT takeovers", scope.cx, || {
            let client_id = String::from_iter(self.client_id.chars().take(128));
            format!(
                "MQTT client id {client_id:?} in vhost {vhost:?} has connected again, which closes its earlier \
                 connection; if this repeats, two clients share the id"
            )
        });
    }

    /// A client that is refused must not end the connection before it.
    fn check_admission(&self, scope: &mut MqttScope<'_, '_>) -> Result<(), MqttFault> {
        let (cx, shared) = (&*scope.cx, &mut *scope.shared);
        let unavailable = |text: String| MqttFault::new(MqttReason::SERVER_UNAVAILABLE, text);
        let exchange = cx
            .names
            .address(&shared.exchange)
            .filter(|it| !it.spec.internal);
        let exchange = exchange.ok_or_else(|| {
            unavailable(format!(
                "the vhost has no exchange \"{}\" for clients",
                shared.exchange
            ))
        })?;
        shared.exchanges.insert(exchange.id, self.namespace);
        if let Some(stored) = self.hello.as_ref().and_then(|hello| hello.will.as_ref()) {
            let will = stored.will();
            let key = shared.mapping.key(will.topic, &mut shared.key);
            self.rights.permit_mqtt_publish(key, cx)?;
            let waits = self.terms.will_delay_s(&will) > 0;
            if waits
                && !shared
                    .wills
                    .has_room(&self.user_id(), &self.client_id, stored)
            {
                let text = "the user has too many wills that wait for their delay";
                return Err(MqttFault::new(MqttReason::QUOTA_EXCEEDED, text)
                    .at(Limit::fixed("delayed wills of one user")));
            }
        }
        // A session without a queue has no other protection.
        let directory = &shared.directory;
        if directory.is_held_by_other(&self.client_key(), self.user_id())
            && !self.rights.may_keep_session(cx)
        {
            let text = "another user is connected with this client id, and this one has no right for its session";
            return Err(MqttFault::forbidden(text));
        }
        let wanted = match self.terms.clean_start {
            true => MqttSessionUse::Discard,
            false if self.terms.asked_expiry_s == 0 => MqttSessionUse::ResumeAndEnd,
            false => MqttSessionUse::Resume,
        };
        Ok(self.rights.check_session(wanted, cx)?)
    }

    /// No other connection has the session.
    pub fn open(&mut self, scope: &mut MqttScope<'_, '_>) -> Result<(), MqttFault> {
        let wills = &mut scope.shared.wills;
        if self.phase != MqttPhase::Queued || !wills.admit(self.session, self.client_key()) {
            return Ok(());
        }
        self.awaits_rights = self.opening_must_wait(scope);
        if self.awaits_rights {
            return Ok(());
        }
        self.check_decided(scope)?;
        self.phase = MqttPhase::Opening;
        let gone = self.hello.as_ref().and_then(|hello| hello.gone);
        let known = scope.cx.names.queue(&session_queue(&self.client_id));
        let known = known.filter(|queue| Some(queue.id) != gone);
        if known
            .is_some_and(|it| it.spec.owner.is_some() || it.spec.queue_type == QueueType::Stream)
        {
            let text =
                "the queue of this client id is a stream, or exclusive to another connection";
            return Err(MqttFault::new(
                MqttReason::CLIENT_IDENTIFIER_NOT_VALID,
                text,
            ));
        }
        let resumed =
            known.filter(|it| !self.terms.clean_start && it.id.durability() == Durability::Durable);
        if let Some(queue) = resumed {
            self.resume(queue, scope)?;
            scope.client_returned(self.session, &self.client_key(), EarlierSession::Resumed);
            return Ok(());
        }
        let earlier = known.map_or(EarlierSession::Absent, |_| EarlierSession::Discarded);
        let changes = self.replace(known, scope);
        let has_changes = !changes.is_empty();
        if has_changes {
            let token = MqttToken::Change.into();
            self.request(Command::change_all(token, self.namespace, changes), scope)?;
        }
        scope.client_returned(self.session, &self.client_key(), earlier);
        match has_changes {
            true => Ok(()),
            false => self.session_changed(scope),
        }
    }

    fn replace(
        &mut self,
        known: Option<&Arc<Queue>>,
        scope: &MqttScope<'_, '_>,
    ) -> Vec<TopologyChange> {
        if self.terms.expiry_s > 0 && !self.rights.may_keep_session(scope.cx) {
            self.terms.expiry_s = 0;
        }
        let delete = known.map(|queue| TopologyChange::DeleteQueue {
            name: Arc::clone(&queue.spec.name),
        });
        let declare = (self.terms.expiry_s > 0).then(|| {
            TopologyChange::DeclareQueue(QueueSpec {
                declared_by: Some(self.user_id()),
                ..(scope.shared.settings)
                    .applied_to(durable_session(&self.client_id, self.terms.expiry_s))
            })
        });
        delete.into_iter().chain(declare).collect()
    }

    /// A queue that is gone is noticed when its bookmarks are read.
    pub fn attach_answered(&self, refusal: Option<Refusal>) -> Result<(), MqttFault> {
        match refusal {
            None | Some(Refusal::NotFound { .. }) => Ok(()),
            Some(refusal) => Err(refusal.into()),
        }
    }

    pub fn session_changed(&mut self, scope: &mut MqttScope<'_, '_>) -> Result<(), MqttFault> {
        if let Some(queue) = self.queue {
            return self.finish_resuming(queue, scope);
        }
        if self.terms.expiry_s > 0 {
            self.attach_new_session(scope)?;
        }
        self.accept(false, scope);
        Ok(())
    }

    /// The broker has created the queue of the session.
    pub fn attach_new_session(&mut self, scope: &mut MqttScope<'_, '_>) -> Result<(), MqttFault> {
        let queue = scope.cx.names.queue(&session_queue(&self.client_id));
        let text = "the queue of the session is deleted";
        let queue = queue.ok_or(MqttFault::new(MqttReason::ADMINISTRATIVE_ACTION, text))?;
        self.queue = Some(queue.id);
        self.attach(queue.id, None, scope)
    }

    /// The session has expired or was deleted while it was resumed.
    pub fn open_again(&mut self, scope: &mut MqttScope<'_, '_>) -> Result<(), MqttFault> {
        let hello = self.hello.as_mut().expect("CONNACK is not sent");
        (hello.gone, hello.resumption) = (self.queue.take(), None);
        while !scope.shared.bindings.forget_some(self.session) {}
        (self.filters, self.feeds, self.incoming, self.outgoing) = Default::default();
        self.phase = MqttPhase::Queued;
        self.open(scope)
    }

    /// Without the flag for a present session.
    fn connack<'b>(
        &self,
        expiry_s: u32,
        settings: &MqttSettings,
        buffer: &'b mut Vec<u8>,
    ) -> MqttConnAck<'b> {
        let (hello, terms) = (
            self.hello.as_ref().expect("CONNACK is not sent"),
            self.terms,
        );
        let aliases_max = settings.mqtt.topic_alias_maximum;
        let properties = [
            (expiry_s != terms.asked_expiry_s).then_some(MqttProperty::SessionExpiry(expiry_s)),
            Some(MqttProperty::ReceiveMaximum(settings.mqtt.receive_maximum)),
            Some(MqttProperty::MaximumPacketSize(
                self.decoder.packet_bytes_max,
            )),
            (aliases_max > 0).then_some(MqttProperty::TopicAliasMaximum(aliases_max)),
            (!settings.mqtt.retain_available).then_some(MqttProperty::RetainAvailable(0)),
            (hello.has_assigned_id).then_some(MqttProperty::AssignedClientId(&self.client_id)),
            (hello.has_assigned_keep_alive)
                .then_some(MqttProperty::ServerKeepAlive(terms.keep_alive_s)),
        ];
        MqttConnAck {
            session_present: false,
            reason: MqttReason::SUCCESS,
            properties: MqttProperties::write(properties.into_iter().flatten(), buffer),
        }
    }

    /// No packet may precede CONNACK (MQTT-3.2.0-1). It is longest if the session gets no expiry.
    fn check_connack_fits(&self, settings: &MqttSettings) -> Result<(), MqttFault> {
        let mut buffer = Vec::new();
        let longest = MqttPacket::ConnAck(self.connack(0, settings, &mut buffer));
        match longest.encode_within(self.version(), self.terms.packet_bytes_max, &mut Vec::new()) {
            true => Ok(()),
            false => Err(MqttFault::too_large(&longest)),
        }
    }

    pub fn accept(&mut self, session_present: bool, scope: &mut MqttScope<'_, '_>) {
        let mut buffer = Vec::new();
        let answer = MqttConnAck {
            session_present,
            ..self.connack(self.terms.expiry_s, &scope.shared.settings, &mut buffer)
        };
        self.send(&MqttPacket::ConnAck(answer), scope);
        let hello = self.hello.take().expect("CONNACK is not sent");
        if let Some(will) = &hello.will {
            scope.store_will(self.session, &self.client_key(), self.rights.user(), will);
        }
        self.announce_connection("connection.created", scope);
        self.will = hello.will;
        self.phase = MqttPhase::Running;
        scope.shared.counters.connections[self.version() as usize] += 1;
        scope.shared.counters.subscriptions += self.filters.count() as u64;
        scope.shared.census.connected(self.namespace);
        self.watch_statistics(&[], scope);
        self.count_input(scope.cx.steady_now());
        self.set_timer(scope);
        self.has_work = true;
    }
}

fn check_connect(connect: &MqttConnect<'_>, settings: &MqttSettings) -> Result<(), MqttFault> {
    if connect.properties.authentication_method().is_some() {
        let text = "no authentication method is supported";
        return Err(MqttFault::new(MqttReason::BAD_AUTHENTICATION_METHOD, text));
    }
    let may_be_empty = match connect.version {
        // 3.1 demands an id, but RabbitMQ does not.
        MqttVersion::V31 | MqttVersion::V311 => connect.clean_start,
        MqttVersion::V5 => true,
    };
    let bytes_min = usize::from(!may_be_empty);
    if !(bytes_min..=CLIENT_ID_BYTES_MAX).contains(&connect.client_id.len()) {
        let text = format!("the client id must have {bytes_min} to {CLIENT_ID_BYTES_MAX} bytes");
        let fault = MqttFault::new(MqttReason::CLIENT_IDENTIFIER_NOT_VALID, text);
        if connect.client_id.is_empty() {
            return Err(fault);
        }
        return Err(fault.at(Limit::NAME));
    }
    let Some(will) = &connect.will else {
        return Ok(());
    };
    if will.retain && !settings.mqtt.retain_available && connect.version == MqttVersion::V5 {
        let text = "retained messages are turned off";
        return Err(MqttFault::new(MqttReason::RETAIN_NOT_SUPPORTED, text));
    }
    check_message(&will.as_publish())
}

/// `hint` says how the client would be admitted.
fn login_fault(refusal: MqttLoginRefusal, hint: Option<String>) -> MqttFault {
    match refusal {
        MqttLoginRefusal::BadCredentials => MqttFault::new(
            MqttReason::BAD_USER_NAME_OR_PASSWORD,
            hint.unwrap_or_else(|| "the login was refused".to_owned()),
        ),
        MqttLoginRefusal::Unavailable => {
            MqttFault::new(MqttReason::SERVER_UNAVAILABLE, BACKEND_SILENT)
        }
        MqttLoginRefusal::NotAuthorized => {
            let hint = hint.map(|it| format!("; {it}")).unwrap_or_default();
            MqttFault::forbidden(format!("access to the vhost is refused{hint}"))
        }
        MqttLoginRefusal::QuotaExceeded => MqttFault::new(
            MqttReason::QUOTA_EXCEEDED,
            "the vhost or the user has too many connections",
        ),
    }
}
