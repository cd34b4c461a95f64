//! The rights of a connection whose user has them from an outside backend.
//!
//! [Grants](crate::access::Grants) are matched like stored patterns. Rights that are
//! [asked](crate::access::RightsAsker) are read from [`Decisions`](super::Decisions), which a
//! [rehearsal](super::Rehearsal) has filled.

use std::sync::Arc;

use broker::id::SessionId;
use broker::topology::{Pattern, Router, TopologyScope};
use declarations::resource::Resource;

use super::Rights;
use super::decisions::Asking;
use super::rights::ACTIONS;
use super::wanted_right::WantedRight;
use crate::access::{Action, RightsAsker, RightsSource, User, VhostGrants};
use crate::frontend::Context;

impl<'a> WantedRight<'a> {
    pub(super) fn on(action: Action, resource: Resource<'a>) -> WantedRight<'a> {
        match resource {
            Resource::Queue(_) | Resource::Group(_) => WantedRight::Queue(action, resource.name()),
            Resource::Address(_) => WantedRight::Exchange(action, resource.name()),
        }
    }

    /// No backend can be asked about all keys, so it is asked about the wildcard for them.
    pub(super) fn on_every_key(action: Action, exchange: &'a str) -> WantedRight<'a> {
        WantedRight::Topic(action, exchange, Pattern::MANY)
    }
}

/// As in RabbitMQ, outside backends limit only the keys of topic exchanges.
pub(super) fn has_topics(names: TopologyScope<'_>, address: &str) -> bool {
    (names.address(address)).is_some_and(|it| it.spec.router == Router::Pattern)
}

impl Rights {
    /// Whether a backend decides each right of the user, so that requests need a [`Rights::must_wait`].
    #[inline]
    pub fn is_asked(&self) -> bool {
        self.asker().is_some()
    }

    #[inline]
    pub(super) fn asker(&self) -> Option<&Arc<dyn RightsAsker>> {
        match self.user().map(User::rights)? {
            RightsSource::Asked(asker) => Some(asker),
            RightsSource::Stored | RightsSource::Granted(_) => None,
        }
    }

    /// `None` unless the user's rights are asked.
    #[inline]
    pub(super) fn decided(&self, right: WantedRight<'_>, cx: &Context<'_>) -> Option<bool> {
        let asking = Asking {
            session: self.session,
            asker: self.asker()?,
            access: cx.access,
            namespace: cx.names.namespace(),
            now: cx.now,
        };
        Some(cx.decisions.permits(asking, right))
    }

    /// The three rights, for a check that any of them passes. A backend is not asked about another while it has
    /// permitted one.
    pub(super) fn likeliest_first(&self, resource: Resource<'_>, cx: &Context<'_>) -> [Action; 3] {
        let mut actions = ACTIONS;
        if self.is_asked() {
            let right = |action: &Action| WantedRight::on(*action, resource);
            actions.sort_by_key(|it| !cx.decisions.has_permitted(self.session, right(it)));
        }
        actions
    }

    /// For a user without stored rights.
    pub(super) fn outside_permits_key(
        &self,
        action: Action,
        address: &str,
        key: &str,
        cx: &Context<'_>,
    ) -> bool {
        let has_topics = self.mqtt_rules().is_some() || has_topics(cx.names, address);
        let granted = || self.granted(cx, |it| it.permit_key(action, address, key));
        !has_topics
            || action == Action::Configure
            || (self.decided(WantedRight::Topic(action, address, key), cx)).unwrap_or_else(granted)
    }

    /// Whether a user without stored rights may write to an address with any key.
    pub(super) fn outside_writes_every_key(&self, address: &str, cx: &Context<'_>) -> bool {
        let granted = || self.granted(cx, |it| it.permit_every_key(Action::Write, address));
        let right = WantedRight::on_every_key(Action::Write, address);
        !has_topics(cx.names, address) || self.decided(right, cx).unwrap_or_else(granted)
    }

    /// The grants of the user in the namespace of `cx`, if it has some.
    pub(super) fn grants_in(&self, cx: &Context<'_>) -> Option<VhostGrants> {
        let RightsSource::Granted(grants) = self.user()?.rights() else {
            return None;
        };
        let vhost = cx.topology.namespace_name(cx.names.namespace());
        Some(grants.in_vhost(vhost, self.mqtt_rules().map(|it| it.device())))
    }
}

/// The rights for a will, which is checked after its connection has ended.
impl Rights {
    /// Keeps the decisions of [`Rehearsal::keep_following`](super::Rehearsal::keep_following) until
    /// [`Context::forget_decisions`]. Their answers still reach the front end as `rights_decided`.
    pub fn outlast_connection(&self, cx: &Context<'_>) {
        cx.decisions.outlast(self.session);
    }

    /// Whether the backend is being asked again about a decision that a check has found too old.
    pub fn is_renewing(&self, cx: &Context<'_>) -> bool {
        cx.decisions.is_renewing(self.session)
    }

    /// Whether the last decisions of a backend permit a message with this key. Asks nothing.
    pub fn has_permitted_key(&self, exchange: &str, key: &str, cx: &Context<'_>) -> bool {
        let rights = [
            WantedRight::Exchange(Action::Write, exchange),
            WantedRight::Topic(Action::Write, exchange, key),
        ];
        (rights.into_iter()).all(|right| cx.decisions.has_permitted(self.session, right))
    }
}

impl Context<'_> {
    /// Ends [`Rights::outlast_connection`].
    pub fn forget_decisions(&self, session: SessionId) {
        self.decisions.forget(session);
    }
}
