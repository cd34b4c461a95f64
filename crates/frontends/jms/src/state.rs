//! The state of one virtual host.

use std::rc::Rc;

use broker::topology::Topology;

use crate::advisory::watchers::Watchers;
use crate::client_ids::ClientIds;
use crate::client_notice::ClientNotice;
use crate::consumer_shares::ConsumerShares;
use crate::flow_control::memory_usage::MemoryUsage;
use crate::flow_control::system_usage::SystemUsage;
use crate::housekeeping::Housekeeping;
use crate::policy::PolicySteps;
use crate::recovery_buffers::RecoveryBuffers;
use crate::settings::ActivemqSettings;
use crate::temporaries::TemporaryDestinations;
use crate::topics::KnownTopics;
use crate::usage_counts::UsageCounts;

pub struct JmsState {
    pub settings: Rc<ActivemqSettings>,
    pub policy_steps: PolicySteps,
    pub client_ids: ClientIds,
    pub temporaries: TemporaryDestinations,
    pub topics: KnownTopics,
    pub watchers: Watchers,
    /// Consumers and producers per destination.
    pub consumers: UsageCounts,
    pub producers: UsageCounts,
    /// The same in all virtual hosts.
    pub consumer_shares: ConsumerShares,
    pub recovery_buffers: RecoveryBuffers,
    pub system_usage: SystemUsage,
    /// Those of the current batch.
    pub notices: Vec<ClientNotice>,
    pub(crate) memory_usage: MemoryUsage,
    pub(crate) housekeeping: Housekeeping,
    /// It is in the list of [`SharedJms::used`](crate::SharedJms::used).
    pub(crate) is_used: bool,
}

impl JmsState {
    #[cold]
    pub(crate) fn new(
        settings: &Rc<ActivemqSettings>,
        consumer_shares: &ConsumerShares,
        topology: &Topology,
    ) -> Box<JmsState> {
        let mut state = Box::new(JmsState {
            policy_steps: PolicySteps::of(settings),
            system_usage: SystemUsage::new(settings.system_limits),
            housekeeping: Housekeeping::new(&settings.policies),
            settings: Rc::clone(settings),
            client_ids: ClientIds::default(),
            temporaries: TemporaryDestinations::default(),
            topics: KnownTopics::default(),
            watchers: Watchers::default(),
            consumers: UsageCounts::default(),
            producers: UsageCounts::default(),
            consumer_shares: consumer_shares.clone(),
            recovery_buffers: RecoveryBuffers::default(),
            notices: Vec::new(),
            memory_usage: MemoryUsage::default(),
            is_used: false,
        });
        state.topics.limits_met = topology.limits_met().clone();
        state.recovery_buffers.charge_to(topology);
        state
    }
}
