//! How a request waits for the decisions of an outside backend, although no front end blocks.
//!
//! Before a front end touches a request, it gives [`Rights::must_wait`] the checks that the request will make. They
//! change nothing but to ask for each decision that is missing or has expired. If there is one, the front end leaves
//! the request unread. The [event loop](crate::event_loop) holds the connection's input until the answers are there,
//! calls [`Frontend::rights_decided`](crate::frontend::Frontend::rights_decided), and offers the input again. Then
//! the request runs as that of any user, with all its checks.
//!
//! So a rehearsal permits nothing. If it lacks a check, the request is refused; the property of rights finds that.

use amqp::TableRef;
use broker::id::{QueueId, SessionId};
use broker::topology::{Namespace, NamespaceAccess, TopologyChange};
use declarations::activemq::object::JmsObject;
use declarations::rabbitmq::arguments::alternate;
use declarations::rabbitmq::names::generated;
use declarations::resource::Resource;

use super::Rights;
use super::decisions::Asking;
use super::wanted_right::WantedRight;
use crate::access::{Action, RightsSource, User};
use crate::frontend::Context;

/// The advisories and new queues that wait at one connection for [`Rights::news_must_wait`].
pub const NEWS_MAX: usize = 65_536;
/// So many of them are rehearsed together. That leaves some of the connection's open questions to its requests.
pub const NEWS_BATCH: usize = 12;

/// The checks of a request that is not carried out yet. Any check of [`Rehearsal::rights`] counts. The methods return
/// whether the right is known to be permitted, so that checks which follow only then need not be asked.
pub struct Rehearsal<'r, 'c> {
    pub rights: &'r Rights,
    pub cx: &'r Context<'c>,
}

impl Rights {
    /// Whether a request with these checks must wait. Always `false`, without a call of `checks`, unless the rights
    /// of the user are [asked](Rights::is_asked).
    #[inline]
    #[must_use]
    pub fn must_wait<'c, R>(
        &self,
        cx: &Context<'c>,
        checks: impl FnOnce(&Rehearsal<'_, 'c>) -> R,
    ) -> bool {
        self.is_asked()
            && cx.decisions.rehearse(self.session, cx.now, || {
                checks(&Rehearsal { rights: self, cx });
            })
    }

    /// The same for news that the server passes on, such as an advisory. The client has not asked for it, so its
    /// requests go on meanwhile. The front end must call this again at each `rights_decided`.
    #[inline]
    #[must_use]
    pub fn news_must_wait<'c>(
        &self,
        cx: &Context<'c>,
        checks: impl FnOnce(&Rehearsal<'_, 'c>),
    ) -> bool {
        self.is_asked()
            && cx.decisions.rehearse_news(self.session, cx.now, || {
                checks(&Rehearsal { rights: self, cx });
            })
    }

    /// Ends the wait that [`Rights::must_wait`] has begun, if the backend fails or hangs. The front end must then set
    /// the request aside, and rehearse it as [news](Rights::news_must_wait).
    #[must_use]
    pub fn stop_waiting_if_failing(&self, cx: &Context<'_>) -> bool {
        cx.decisions.stop_waiting_if_failing(self.session, cx.now)
    }

    /// Whether the last rehearsal has ended without some answers: they were too many, or the connection is being
    /// closed. A request that would leave out what is refused, without a word, must fail then.
    pub fn lacks_answers(&self, cx: &Context<'_>) -> bool {
        self.is_asked() && cx.decisions.lacks_answers(self.session)
    }

    /// A random name for a new queue. The rehearsal has seen it as [`Rehearsal::generated_name`].
    pub fn generated_name(&self, prefix: &str, cx: &mut Context<'_>) -> String {
        let next = || cx.decisions.name_bits(self.session, Some(&mut *cx.entropy));
        match self.is_asked().then(next).flatten() {
            Some(bits) => name_with(prefix, bits),
            None => generated(prefix, cx.entropy),
        }
    }
}

fn name_with(prefix: &str, bits: [u64; 2]) -> String {
    let mut bits = bits.into_iter();
    generated(prefix, &mut || bits.next().unwrap_or(0))
}

impl Rehearsal<'_, '_> {
    pub fn needs(&self, action: Action, resource: Resource<'_>) -> bool {
        self.rights.permits(action, resource, self.cx)
    }

    /// Any of the three rights.
    pub fn needs_any(&self, resource: Resource<'_>) -> bool {
        self.rights.check_any(resource, self.cx).is_ok()
    }

    /// The right for an exchange, and for a key if it is a topic exchange.
    pub fn needs_key(&self, action: Action, exchange: &str, key: &str) -> bool {
        self.needs(action, Resource::Address(exchange))
            && self.rights.permits_key(action, exchange, key, self.cx)
    }

    /// The right to bind to an exchange with this key. For a JMS connection, the keys of its topics have other rules.
    pub fn needs_binding_source(&self, exchange: &str, key: &str) -> bool {
        (self.rights.check_binding_source(exchange, key, self.cx)).is_ok()
    }

    pub fn needs_jms(&self, action: Action, object: &JmsObject<'_>) -> bool {
        self.rights.permits_jms(action, object, self.cx)
    }

    /// The right for an existing queue, which can follow from its topics or its owner.
    pub fn needs_queue(&self, action: Action, queue: QueueId) -> bool {
        (self.rights.check_queue_by_id(action, queue, self.cx)).is_ok()
    }

    /// For an exchange that gets the messages of another.
    pub fn needs_every_key(&self, exchange: &str) -> bool {
        self.rights.check_every_key(exchange, self.cx).is_ok()
    }

    /// For RabbitMQ's declaration of a queue with these arguments.
    pub fn needs_declared_queue(&self, name: &str, arguments: TableRef<'_>) -> bool {
        let text = |argument: &str| {
            let value = arguments.find(argument)?.as_long_string()?;
            Some(String::from_utf8_lossy(value))
        };
        let is_new = (self.cx.names.queue(name)).is_none_or(|it| it.spec.implicit);
        let dead_letters = text("x-dead-letter-exchange").filter(|_| is_new);
        self.needs(Action::Configure, Resource::Queue(name))
            && dead_letters.is_none_or(|exchange| {
                self.needs(Action::Read, Resource::Queue(name))
                    && self.needs(Action::Write, Resource::Address(&exchange))
                    && match text("x-dead-letter-routing-key") {
                        Some(key) => self.needs_key(Action::Write, &exchange, &key),
                        None => self.needs_every_key(&exchange),
                    }
            })
    }

    /// The same for an exchange.
    pub fn needs_declared_exchange(&self, name: &str, arguments: TableRef<'_>) -> bool {
        let alternate = alternate(name, arguments).ok().flatten();
        let alternate = alternate.filter(|_| self.cx.names.address(name).is_none());
        self.needs(Action::Configure, Resource::Address(name))
            && alternate.is_none_or(|alternate| {
                self.needs(Action::Read, Resource::Address(name))
                    && self.needs(Action::Write, Resource::Address(&alternate))
                    && self.needs_every_key(&alternate)
            })
    }

    pub fn needs_change(&self, change: &TopologyChange) -> bool {
        self.rights.check_change(change, self.cx).is_ok()
    }

    /// What the next [`Rights::generated_name`] returns.
    pub fn generated_name(&self, prefix: &str) -> String {
        let bits = self.cx.decisions.name_bits(self.rights.session, None);
        name_with(prefix, bits.unwrap_or_default())
    }

    /// The decisions for the following checks are needed again when the connection ends.
    pub fn keep_following(&self) {
        self.cx.decisions.keep(self.rights.session);
    }
}

impl Context<'_> {
    /// [`Rights::must_wait`] for [`Context::enter_namespace`]. `client_id` is that of an MQTT client.
    #[must_use]
    pub fn must_wait_to_enter(
        &mut self,
        session: SessionId,
        user: &User,
        namespace: Option<&Namespace>,
        client_id: Option<&str>,
    ) -> bool {
        let (RightsSource::Asked(asker), Some(namespace)) = (user.rights(), namespace) else {
            return false;
        };
        let place = (namespace.id, &namespace.spec.name);
        self.decisions
            .open((session, asker), place, client_id, self.entropy);
        self.decisions.rehearse(session, self.now, || {
            self.decisions.keep(session);
            self.admits(session, user, namespace);
        })
    }

    /// Whether a user may work in a namespace at all.
    pub(crate) fn admits(&self, session: SessionId, user: &User, namespace: &Namespace) -> bool {
        match user.rights() {
            RightsSource::Stored => {
                let names = self.topology.scope(namespace.id);
                let access = self.access.namespace_access(user, names);
                !matches!(access, NamespaceAccess::Refused)
            }
            RightsSource::Granted(grants) => grants.in_vhost(&namespace.spec.name, None).admit(),
            RightsSource::Asked(asker) => {
                let asking = Asking {
                    session,
                    asker,
                    access: self.access,
                    namespace: namespace.id,
                    now: self.now,
                };
                self.decisions.permits(asking, WantedRight::Vhost)
            }
        }
    }
}
