//! Gives a consumer that has chosen no prefetch that of its destination's policy.

use declarations::activemq::destination::split_composite;
use jms::policy::DispatchPolicy;
use openwire::{ConsumerControl, ConsumerInfo, OpenwireCommand};

use crate::wire::scope::OpenwireScope;

/// What the policy of a consumer's first destination makes of its window.
#[derive(Clone, Copy)]
pub(crate) struct PolicyPrefetch {
    pub size: i32,
    pub policy: DispatchPolicy,
    /// The client expects messages without asking, and must be told to pull them.
    needs_notice: bool,
}

impl PolicyPrefetch {
    pub fn of(
        info: &ConsumerInfo,
        requested: i32,
        scope: &OpenwireScope<'_, '_>,
    ) -> PolicyPrefetch {
        let places = info.destination.as_ref().map(split_composite);
        let places = places.and_then(Result::ok).map(|(places, _)| places);
        // Bridges and the HTTP API rely on the windows that they have asked for.
        let is_application = scope.wire.network.is_none()
            && scope.cx.connections.local_user(scope.session).is_none();
        let place = places.iter().flatten().next();
        let place = place.filter(|place| is_application && !place.is_advisory());
        let policies = &scope.jms.settings.policies;
        let policy = place.map_or(DispatchPolicy::default(), |it| policies.of(it).dispatch);
        let is_topic = place.is_some_and(|place| place.kind.is_topic());
        let can_pull = scope.wire.stomp.is_none() && scope.client.info().manageable;
        let least = i32::from(!can_pull);
        let replaced = policy.prefetch(info, is_topic, requested);
        let replaced = replaced.map(|size| size.max(least));
        PolicyPrefetch {
            size: replaced.unwrap_or(requested),
            policy,
            needs_notice: replaced == Some(0),
        }
    }

    /// Tells the client if it must pull. As in ActiveMQ, it is not told of any other size.
    pub fn announce(self, info: &ConsumerInfo, scope: &mut OpenwireScope<'_, '_>) {
        if self.needs_notice {
            scope.send(&OpenwireCommand::ConsumerControl(ConsumerControl {
                consumer_id: info.consumer_id.clone(),
                prefetch: 0,
                ..ConsumerControl::default()
            }));
        }
    }
}
