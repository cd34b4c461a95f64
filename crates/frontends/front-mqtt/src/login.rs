//! Logs a client in, and lets it enter its virtual host.
//!
//! The virtual host is the first that is named, in RabbitMQ's order:
//!
//! | client | order |
//! |---|---|
//! | with a certificate | `mqtt_default_vhosts`, `mqtt_port_to_vhost_mapping`, `vhost:user` |
//! | without | `vhost:user`, `mqtt_port_to_vhost_mapping` |
//!
//! If none is named, [`User::choose_vhost`] decides, with the setting as the default.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::id::{NamespaceId, SessionId};
use broker::memory::MemoryShortage;
use broker::topology::Topology;
use declarations::rabbitmq::parameter::text_members;
use gateway::access::{BACKEND_SILENT, Credentials, Denied, Login, User, UserKind};
use gateway::frontend::{Context, EntryRefusal, Peer, ReplacedConnection, TlsIdentity};
use gateway::guard::{MqttIdentity, Rights};
use jms::SharedJms;

use crate::settings::MqttSettings;
use crate::shared::MqttShared;

/// Characters of a client's names that are logged.
const NAME_SHOWN_MAX: usize = 128;

/// Reads the client id from a certificate in DER. `None` if it names none.
pub type CertifiedClientId = Box<dyn Fn(&[u8]) -> Option<String>>;

/// What all logins share.
pub struct MqttLogins {
    settings: MqttSettings,
    exchange: Arc<str>,
    by_certificate: VhostParameter,
    by_port: VhostParameter,
    pub certified_id: Option<CertifiedClientId>,
}

/// A global parameter that maps names to virtual hosts. It is parsed once for each value.
struct VhostParameter {
    name: &'static str,
    parsed: Option<(Arc<str>, BTreeMap<String, String>)>,
}

/// What a CONNECT asks for, while its password is checked.
pub struct MqttClaim {
    vhost: Box<str>,
    /// The client has named the virtual host, not an operator.
    is_chosen: bool,
    /// Nobody has named it, and the user is not known yet.
    is_default: bool,
    /// For a refusal, if nobody has named it.
    pub hint: Option<String>,
}

impl MqttClaim {
    pub fn vhost(&self) -> &str {
        &self.vhost
    }

    /// The credentials are right.
    pub fn follow_user(&mut self, user: &User, topology: &Topology) {
        if std::mem::take(&mut self.is_default) {
            self.vhost = user.choose_vhost(topology, &self.vhost).into();
            self.hint = Some(user.home_hint(topology));
        }
    }
}

/// Why CONNACK refuses a login.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MqttLoginRefusal {
    BadCredentials,
    /// A login backend has not answered.
    Unavailable,
    NotAuthorized,
    /// The virtual host or the user has too many connections.
    QuotaExceeded,
}

impl MqttLogins {
    pub fn new(settings: &MqttSettings) -> MqttLogins {
        let parameter = |name| VhostParameter { name, parsed: None };
        MqttLogins {
            settings: settings.clone(),
            exchange: settings.mqtt.exchange.as_str().into(),
            by_certificate: parameter("mqtt_default_vhosts"),
            by_port: parameter("mqtt_port_to_vhost_mapping"),
            certified_id: None,
        }
    }

    /// As in RabbitMQ, a client may have any id unless its certificate names one.
    pub fn may_have_id(&self, session: SessionId, client_id: &str, cx: &Context<'_>) -> bool {
        let Some(certified_id) = &self.certified_id else {
            return true;
        };
        match cx.connections.client_certificate(session) {
            Some(certificate) => certified_id(&certificate).is_none_or(|id| id == client_id),
            // A certificate that was too large for a relay must not be a way around the rule.
            None => !matches!(cx.connections.tls_identity(session), TlsIdentity::User(_)),
        }
    }

    /// Checks the credentials of a CONNECT. The result, now or later, is for [`MqttLogins::enter`].
    pub fn begin(
        &mut self,
        session: SessionId,
        peer: &Peer,
        (user_name, password): (Option<&str>, Option<&[u8]>),
        client_id: &str,
        cx: &mut Context<'_>,
    ) -> (MqttClaim, Login) {
        let certificate = match cx.connections.tls_identity(session) {
            TlsIdentity::User(name) => Some(name),
            TlsIdentity::Plain | TlsIdentity::Unknown => None,
        };
        // Many devices send empty fields in place of none.
        let (user_name, password) = (user_name.unwrap_or_default(), password.unwrap_or_default());
        let (claim, name) = self.place(user_name, certificate.as_deref(), peer, cx.topology);
        let settings = &self.settings;
        let certificate = (certificate.as_deref())
            .filter(|name| settings.mqtt.ssl_cert_login && cx.may_know_user(name));
        let credentials = match (certificate, settings.mqtt.default_login()) {
            _ if !user_name.is_empty() || !password.is_empty() => {
                Credentials::Password { name, password }
            }
            (Some(name), _) => Credentials::Verified { name },
            (None, _) if !settings.mqtt.allow_anonymous => {
                cx.connections
                    .set_end_reason(session, "mqtt.allow_anonymous is false");
                Credentials::Unreadable
            }
            (None, Some((name, password))) => Credentials::Password {
                name,
                password: password.as_bytes(),
            },
            (None, None) => Credentials::Missing,
        };
        let login = (cx.access).log_in_device(session, peer, credentials, &claim.vhost, client_id);
        (claim, login)
    }

    /// The virtual host, and the name of the user.
    fn place<'n>(
        &mut self,
        user_name: &'n str,
        certificate: Option<&str>,
        peer: &Peer,
        topology: &Topology,
    ) -> (MqttClaim, &'n str) {
        let by_certificate = certificate.and_then(|it| self.by_certificate.find(it, topology));
        let by_port = self.by_port.find(&peer.local.port().to_string(), topology);
        let mapped = by_certificate.or(by_port);
        let may_choose =
            !self.settings.mqtt.ignore_colons_in_username && certificate.and(mapped).is_none();
        let chosen = user_name.rsplit_once(':').filter(|_| may_choose);
        let vhost = chosen.map(|(vhost, _)| vhost).or(mapped);
        let claim = MqttClaim {
            vhost: vhost.unwrap_or(self.settings.default_vhost()).into(),
            is_chosen: chosen.is_some(),
            is_default: vhost.is_none(),
            hint: None,
        };
        (claim, chosen.map_or(user_name, |(_, name)| name))
    }

    /// Ends the login. If it succeeds, the connection is authenticated, and `cx` is in its namespace.
    pub fn enter(
        &self,
        claim: MqttClaim,
        result: Result<User, Denied>,
        session: SessionId,
        client_id: &str,
        shared: &MqttShared,
        cx: &mut Context<'_>,
    ) -> Result<(Rights, NamespaceId), MqttLoginRefusal> {
        if result.as_ref().is_err_and(|denied| denied.is_unavailable) {
            cx.connections.set_end_reason(session, BACKEND_SILENT);
            return Err(MqttLoginRefusal::Unavailable);
        }
        let may_enter = |user: &User| self.settings.mqtt.allow_anonymous || user.is_proven();
        let Some(user) = result.ok().filter(may_enter) else {
            cx.connections
                .set_end_reason(session, "the login was refused");
            return Err(MqttLoginRefusal::BadCredentials);
        };
        let shown = |name: &str| String::from_iter(name.chars().take(NAME_SHOWN_MAX));
        cx.connections
            .core_mut()
            .set_client(session, &user, &shown(client_id));
        let replaced = |namespace| {
            (shared.directory).replaced_by(&(namespace, client_id.into()), Arc::clone(user.id()))
        };
        let namespace = self.enter_vhost(&claim, &user, session, replaced, cx);
        let namespace = namespace.map_err(|(refusal, why)| {
            let mut reason = format!("vhost \"{}\" refused: {why}", shown(&claim.vhost));
            if let (MqttLoginRefusal::NotAuthorized, Some(hint)) = (refusal, &claim.hint) {
                reason = format!("{reason}; {hint}");
            }
            cx.connections.set_end_reason(session, &reason);
            refusal
        })?;
        cx.names = cx.topology.scope(namespace);
        cx.connections.core_mut().set_authenticated(session);
        Ok((
            self.rights(user, session, client_id, &shared.jms),
            namespace,
        ))
    }

    pub fn rights(
        &self,
        user: User,
        session: SessionId,
        client_id: &str,
        jms: &SharedJms,
    ) -> Rights {
        let entries = jms.settings.authorization.clone();
        Rights::mqtt(user, session, self.identity(client_id), entries)
    }

    pub fn identity(&self, client_id: &str) -> MqttIdentity {
        MqttIdentity {
            client_id: client_id.into(),
            mapping: self.settings.mapping(),
            exchange: Arc::clone(&self.exchange),
        }
    }

    /// A missing virtual host gets the answer of a forbidden one, so that a user learns no names.
    fn enter_vhost(
        &self,
        claim: &MqttClaim,
        user: &User,
        session: SessionId,
        replaced: impl FnOnce(NamespaceId) -> ReplacedConnection,
        cx: &mut Context<'_>,
    ) -> Result<NamespaceId, (MqttLoginRefusal, &'static str)> {
        use MqttLoginRefusal::{NotAuthorized, QuotaExceeded};
        // Such a user has all rights, which ActiveMQ's clients get in one virtual host.
        let is_unknown = user.kind == UserKind::Anonymous && cx.topology.user(user.id()).is_none();
        let usual = [self.settings.default_vhost(), &*self.settings.jms_vhost];
        if is_unknown && claim.is_chosen && !usual.contains(&&*claim.vhost) {
            return Err((NotAuthorized, "an anonymous client cannot choose it"));
        }
        let namespace = cx.topology.namespace(&claim.vhost);
        let namespace = namespace.ok_or((NotAuthorized, "it does not exist"))?;
        match cx.enter_in_place_of(replaced(namespace.id), session, user, namespace) {
            Ok(()) => Ok(namespace.id),
            Err(EntryRefusal::NoPermission) => Err((NotAuthorized, "the user has no permission")),
            Err(EntryRefusal::NamespaceLimit(_)) => {
                Err((QuotaExceeded, "it has too many connections"))
            }
            Err(EntryRefusal::Memory) => Err((QuotaExceeded, MemoryShortage::TEXT)),
            Err(EntryRefusal::UserLimit(_)) => {
                Err((QuotaExceeded, "the user has too many connections"))
            }
        }
    }
}

impl VhostParameter {
    fn find(&mut self, key: &str, topology: &Topology) -> Option<&str> {
        let value = topology.parameter(self.name);
        self.parsed
            .take_if(|(known, _)| value.is_none_or(|value| !Arc::ptr_eq(known, value)));
        let value = value?;
        let parse = || (Arc::clone(value), text_members(value));
        let (_, vhosts) = self.parsed.get_or_insert_with(parse);
        vhosts.get(key).map(String::as_str)
    }
}
