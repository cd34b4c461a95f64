//! Peer properties, SASL, Tune and Open, and the renewal of a secret. Logins and virtual hosts are those of AMQP 0-9-1.

use amqp::SaslMechanism;
use broker::memory::MemoryShortage;
use declarations::rabbitmq::parameter::cluster_name;
use gateway::access::{BACKEND_SILENT, Credentials, Denied, Login, User};
use gateway::frontend::{AdvertisedAddress, EntryRefusal};
use gateway::guard::Rights;
use gateway::sasl::{self, SaslResponse};
use gateway::stream_report::property_table;
use stream::{
    SERVER_VERSIONS, StreamCode, StreamFrame, StreamKey, StreamList, StreamPairs, StreamRequest,
    StreamResponse, StreamVersions,
};

use crate::connection::{StreamConnection, StreamPhase};
use crate::input::StreamWait;
use crate::settings::StreamSettings;
use crate::shared::{StreamScope, shown};

/// What the handshake has settled.
pub(crate) struct StreamTerms {
    /// An encoded table.
    pub client_properties: Box<[u8]>,
    /// For the operator's log.
    client_name: Box<str>,
    pub mechanism: Option<SaslMechanism>,
    /// The user that has been asked for its password.
    challenged: Option<Box<str>>,
    pub frame_bytes_max: u32,
    /// 0: none.
    pub heartbeat_s: u32,
    /// From Open on.
    pub address: Option<AdvertisedAddress>,
    /// The client has announced version 2 of Deliver.
    pub wants_committed_chunk: bool,
    /// The client is the migration of another Troika, and gets [stored records](formats::peer_record).
    pub wants_records: bool,
}

impl StreamTerms {
    pub fn new(settings: &StreamSettings) -> StreamTerms {
        StreamTerms {
            client_properties: Box::default(),
            client_name: Box::default(),
            mechanism: None,
            challenged: None,
            frame_bytes_max: settings.stream.frame_max,
            heartbeat_s: 0,
            address: None,
            wants_committed_chunk: false,
            wants_records: false,
        }
    }
}

impl StreamConnection {
    pub fn take_handshake(&mut self, frame: StreamFrame<'_>, scope: &mut StreamScope<'_, '_>) {
        use StreamFrame::{Request, Tune};
        use StreamPhase::{Greeting, Tuning};
        match (self.phase, frame) {
            (Greeting, Request(correlation, StreamRequest::PeerProperties { properties })) => {
                self.exchange_properties(correlation, properties, scope);
            }
            (Greeting, Request(correlation, StreamRequest::SaslHandshake)) => {
                let names =
                    Vec::from_iter(self.mechanisms(scope).into_iter().map(SaslMechanism::name));
                let (code, mechanisms) = (StreamCode::OK, StreamList::of(&names));
                self.respond(
                    correlation,
                    StreamResponse::SaslHandshake { code, mechanisms },
                    scope,
                );
            }
            (
                Greeting,
                Request(correlation, StreamRequest::SaslAuthenticate { mechanism, data }),
            ) => {
                self.authenticate(correlation, mechanism, data, scope);
            }
            (
                Tuning,
                Tune {
                    frame_bytes_max,
                    heartbeat_seconds,
                },
            ) => {
                // 0 is no limit.
                let offered = scope.shared.settings.stream.frame_max;
                self.terms.frame_bytes_max = Some(frame_bytes_max)
                    .filter(|it| (1..offered).contains(it))
                    .unwrap_or(offered);
                self.terms.heartbeat_s = heartbeat_seconds;
            }
            (Tuning, Request(correlation, StreamRequest::Open { vhost })) => {
                self.open(correlation, vhost, scope)
            }
            (_, Request(correlation, StreamRequest::Close { .. })) => {
                self.close_for_client(correlation, scope)
            }
            _ => self.refuse_unexpected(frame.key(), scope),
        }
    }

    fn exchange_properties(
        &mut self,
        correlation: u32,
        properties: StreamPairs<'_>,
        scope: &mut StreamScope<'_, '_>,
    ) {
        let words = ["product", "version", "connection_name"].map(|key| properties.get(key));
        self.terms.client_name =
            shown(&Vec::from_iter(words.into_iter().flatten()).join(" ")).into();
        self.terms.client_properties = property_table(properties.iter());
        self.terms.wants_records = properties.get(formats::peer_record::CAPABILITY).is_some();

        let (cluster, version) = (
            cluster_name(scope.cx.topology),
            scope.shared.settings.amqp.version.clone(),
        );
        let own = [
            ("broker", "Troika"),
            ("broker_version", env!("CARGO_PKG_VERSION")),
            ("cluster_name", &cluster),
            ("copyright", "See the licence of the broker"),
            (
                "information",
                "One broker and one log for the clients of three",
            ),
            ("platform", concat!("Troika ", env!("CARGO_PKG_VERSION"))),
            ("product", "RabbitMQ"),
            ("version", &version),
        ];
        let (code, properties) = (StreamCode::OK, StreamList::of(&own));
        self.respond(
            correlation,
            StreamResponse::PeerProperties { code, properties },
            scope,
        );
    }

    fn mechanisms(&self, scope: &StreamScope<'_, '_>) -> Vec<SaslMechanism> {
        let identity = scope.cx.connections.tls_identity(self.session);
        let configured = scope.shared.settings.amqp.auth_mechanisms.iter().copied();
        configured
            .filter(|it| sasl::suits(*it, &identity))
            .collect()
    }

    /// On an open connection, this renews the secret.
    pub fn authenticate(
        &mut self,
        correlation: u32,
        name: &str,
        data: &[u8],
        scope: &mut StreamScope<'_, '_>,
    ) {
        if self
            .terms
            .mechanism
            .is_some_and(|first| first.name() != name)
        {
            return self.refuse_login(correlation, StreamCode::CANNOT_CHANGE_MECHANISM, scope);
        }
        self.terms.mechanism = self
            .mechanisms(scope)
            .into_iter()
            .find(|it| it.name() == name);
        let identity = scope.cx.connections.tls_identity(self.session);
        let (anonymous, challenged) = (
            scope.shared.settings.amqp.anonymous_login(),
            self.terms.challenged.take(),
        );
        let response = self
            .terms
            .mechanism
            .and_then(|mechanism| match &challenged {
                Some(user) => sasl::challenge_response(user, data).map(SaslResponse::Credentials),
                None => {
                    sasl::first_response(mechanism, data, sasl::anonymous(&anonymous), &identity)
                }
            });
        match response {
            Some(SaslResponse::Credentials(credentials)) => {
                match scope
                    .cx
                    .access
                    .log_in(self.session, &self.peer, credentials)
                {
                    Login::Finished(result) => self.answer_login(correlation, result, scope),
                    Login::Pending => self.wait = Some(StreamWait::Login(correlation)),
                }
            }
            Some(SaslResponse::User(user)) => {
                self.terms.challenged = Some(user.into());
                let (code, challenge) = (StreamCode::SASL_CHALLENGE, sasl::CHALLENGE);
                self.respond(
                    correlation,
                    StreamResponse::SaslAuthenticate { code, challenge },
                    scope,
                );
            }
            None => {
                // Always denied; called so that the denial is logged.
                let _ = scope
                    .cx
                    .access
                    .authenticate(&self.peer, Credentials::Unreadable);
                let code = self
                    .terms
                    .mechanism
                    .map_or(StreamCode::MECHANISM_NOT_SUPPORTED, |_| {
                        StreamCode::SASL_ERROR
                    });
                self.refuse_login(correlation, code, scope);
            }
        }
    }

    pub fn login_finished(
        &mut self,
        result: Result<User, Denied>,
        scope: &mut StreamScope<'_, '_>,
    ) {
        if let Some(StreamWait::Login(correlation)) = self.wait {
            (self.wait, self.last_input) = (None, scope.cx.steady_now());
            self.answer_login(correlation, result, scope);
            self.set_timer(scope);
        }
    }

    fn answer_login(
        &mut self,
        correlation: u32,
        result: Result<User, Denied>,
        scope: &mut StreamScope<'_, '_>,
    ) {
        self.announce_login(result.as_ref().ok().map(User::name), scope);
        let code = match result {
            Err(denied) if denied.is_unavailable => {
                self.answer_sasl(correlation, StreamCode::INTERNAL_ERROR, scope);
                return self.close(BACKEND_SILENT, scope);
            }
            Err(Denied {
                remedy: Some(_), ..
            }) => StreamCode::LOOPBACK_ONLY,
            Err(Denied { remedy: None, .. }) => StreamCode::AUTHENTICATION_FAILURE,
            Ok(user) if !self.is_open() => return self.admit(correlation, user, scope),
            Ok(user) => match scope.cx.renew(self.session, &mut self.rights, user) {
                false => StreamCode::CANNOT_CHANGE_USERNAME,
                true if !self.rights.is_admitted(scope.cx) => StreamCode::VHOST_ACCESS_FAILURE,
                true => {
                    self.answer_sasl(correlation, StreamCode::OK, scope);
                    return self.review_rights(scope);
                }
            },
        };
        self.refuse_login(correlation, code, scope);
    }

    fn admit(&mut self, correlation: u32, user: User, scope: &mut StreamScope<'_, '_>) {
        let (shared, connections) = (&mut *scope.shared, &mut scope.cx.connections);
        connections.core_mut().set_authenticated(self.session);
        connections.core_mut().set_client(
            self.session,
            &user,
            &std::mem::take(&mut self.terms.client_name),
        );
        let tune = StreamFrame::Tune {
            frame_bytes_max: shared.settings.stream.frame_max,
            heartbeat_seconds: shared.settings.stream.heartbeat.into(),
        };
        (self.rights, self.phase) = (Rights::amqp(user, self.session), StreamPhase::Tuning);
        self.answer_sasl(correlation, StreamCode::OK, scope);
        self.send(&tune, scope);
    }

    fn answer_sasl(&mut self, correlation: u32, code: StreamCode, scope: &mut StreamScope<'_, '_>) {
        self.respond(
            correlation,
            StreamResponse::SaslAuthenticate {
                code,
                challenge: &[],
            },
            scope,
        );
    }

    fn refuse_login(
        &mut self,
        correlation: u32,
        code: StreamCode,
        scope: &mut StreamScope<'_, '_>,
    ) {
        self.answer_sasl(correlation, code, scope);
        self.close(&format!("the login was refused: {code}"), scope);
    }

    fn open(&mut self, correlation: u32, vhost: &str, scope: &mut StreamScope<'_, '_>) {
        if let Err(why) = self.enter_vhost(vhost, scope) {
            let (code, properties) = (StreamCode::VHOST_ACCESS_FAILURE, StreamList::EMPTY);
            self.respond(
                correlation,
                StreamResponse::Open { code, properties },
                scope,
            );
            return self.close(&format!("vhost \"{}\" refused: {why}", shown(vhost)), scope);
        }
        // Clients behind a load balancer compare these with the address in Metadata.
        let address = scope.cx.advertised_address(self.session, &self.peer);
        let port = address.port.to_string();
        let properties = [
            ("advertised_host", &*address.host),
            ("advertised_port", &port),
        ];
        let (code, properties) = (StreamCode::OK, StreamList::of(&properties));
        self.respond(
            correlation,
            StreamResponse::Open { code, properties },
            scope,
        );

        (self.phase, self.terms.address, self.last_input) =
            (StreamPhase::Open, Some(address), scope.cx.steady_now());
        let half_ms = u64::from(self.terms.heartbeat_s) * 500;
        self.heartbeat_due = (half_ms > 0).then(|| self.last_input.plus(half_ms));
        self.set_timer(scope);
        self.announce_connection("connection.created", scope);
    }

    /// An error is for the operator's log. The client learns no names and no limits.
    fn enter_vhost(&mut self, vhost: &str, scope: &mut StreamScope<'_, '_>) -> Result<(), String> {
        let cx = &mut *scope.cx;
        let user = self.rights.user().ok_or("the client is not logged in")?;
        let vhost = user.named_or_chosen(cx.topology, vhost);
        let namespace = cx.topology.namespace(vhost).ok_or("it does not exist")?;
        cx.enter_namespace(self.session, user, namespace)
            .map_err(|refusal| match refusal {
                EntryRefusal::NoPermission => "the user has no permission",
                EntryRefusal::NamespaceLimit(_) => "it has too many connections",
                EntryRefusal::Memory => MemoryShortage::TEXT,
                EntryRefusal::UserLimit(_) => "the user has too many connections",
            })?;
        (self.namespace, cx.names) = (namespace.id, cx.topology.scope(namespace.id));
        Ok(())
    }

    pub fn exchange_versions(
        &mut self,
        correlation: u32,
        versions: StreamList<'_, StreamVersions>,
        scope: &mut StreamScope<'_, '_>,
    ) {
        let is_second_deliver = |it: StreamVersions| {
            it.key == StreamKey::Deliver as u16 && (it.min..=it.max).contains(&2)
        };
        self.terms.wants_committed_chunk |= versions.iter().any(is_second_deliver);
        let (code, versions) = (StreamCode::OK, StreamList::of(SERVER_VERSIONS));
        self.respond(
            correlation,
            StreamResponse::ExchangeCommandVersions { code, versions },
            scope,
        );
    }
}
