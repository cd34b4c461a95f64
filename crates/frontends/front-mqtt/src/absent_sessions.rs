//! Applies the settings for sessions without a connection: how long they last, and whether they keep QoS 0.
//!
//! Both are options of a session's queue, which CONNECT sets. The client of an abandoned session never connects again,
//! so a new lead also visits the stored sessions, a few in each turn.

use broker::command_batch::Command;
use broker::id::{Durability, QueueId};
use broker::topology::{QueueSpec, Topology, TopologyChange};
use declarations::mqtt_queues::SESSION_PREFIX;
use declarations::mqtt_sessions::{idle_ms_of, session_client_id};
use gateway::clock::SteadyTime;
use gateway::guard::Exception;

use crate::settings::MqttSettings;
use crate::shared::{MqttScope, UPKEEP_SESSION};
use crate::token::MqttToken;

/// This many sessions are changed at once, and then again after [`SLICE_PAUSE_MS`].
const SLICE: usize = 64;
const SLICE_PAUSE_MS: u64 = 10;

/// The stored sessions whose options differ from the settings.
#[derive(Default)]
pub(crate) struct OutdatedSessions {
    queues: Vec<QueueId>,
    due: SteadyTime,
}

impl OutdatedSessions {
    pub fn find(settings: &MqttSettings, topology: &Topology) -> OutdatedSessions {
        let mut queues = Vec::new();
        for namespace in topology.namespaces() {
            let following = topology
                .scope(namespace.id)
                .queues_from(SESSION_PREFIX.into());
            let sessions = following.take_while(|it| it.spec.name.starts_with(SESSION_PREFIX));
            let durable = sessions.filter(|it| it.id.durability() == Durability::Durable);
            queues.extend(
                durable
                    .filter(|it| settings.is_outdated(&it.spec))
                    .map(|it| it.id),
            );
        }
        OutdatedSessions {
            queues,
            ..OutdatedSessions::default()
        }
    }

    pub fn next_due(&self) -> Option<SteadyTime> {
        (!self.queues.is_empty()).then_some(self.due)
    }
}

impl MqttSettings {
    /// The queue of a durable session, with the options that the settings demand.
    pub(crate) fn applied_to(&self, mut spec: QueueSpec) -> QueueSpec {
        spec.options.idle_ms = self.idle_ms(&spec);
        if self.differs_in_qos0(&spec) {
            let drops = !self.mqtt.queue_qos0_messages;
            (
                spec.options.pending_max,
                spec.options.pending_keeps_persistent,
            ) = (drops.then_some(0), drops);
        }
        spec
    }

    pub(crate) fn is_outdated(&self, spec: &QueueSpec) -> bool {
        self.idle_ms(spec) != spec.options.idle_ms || self.differs_in_qos0(spec)
    }

    fn idle_ms(&self, spec: &QueueSpec) -> Option<u64> {
        let longest = self.mqtt.offline_session_timeout.and_then(idle_ms_of);
        spec.options.idle_ms.into_iter().chain(longest).min()
    }

    fn differs_in_qos0(&self, spec: &QueueSpec) -> bool {
        spec.options.keeps_transient_for_consumers_only() == self.mqtt.queue_qos0_messages
    }
}

impl MqttScope<'_, '_> {
    /// Changes the next slice, if it is due.
    pub fn update_absent_sessions(&mut self) {
        let (shared, cx) = (&mut *self.shared, &mut *self.cx);
        let (outdated, now) = (&mut shared.outdated, cx.steady_now());
        if outdated.next_due().is_none_or(|due| now < due) {
            return;
        }
        outdated.due = now.plus(SLICE_PAUSE_MS);
        for id in outdated
            .queues
            .split_off(outdated.queues.len().saturating_sub(SLICE))
        {
            let Some(spec) = cx.topology.queue_by_id(id).map(|it| &it.spec) else {
                continue;
            };
            // A connection sets the options itself.
            let client = session_client_id(spec).map(|id| (spec.namespace, id.into()));
            if client.is_some_and(|it| shared.directory.holder_of(&it).is_none()) {
                let change =
                    TopologyChange::ConfigureQueue(shared.settings.applied_to(spec.clone()));
                let change = Command::change(MqttToken::Ignored.into(), spec.namespace, change);
                cx.commands
                    .push(UPKEEP_SESSION, Exception::SessionUpkeep.permit(change));
            }
        }
        if outdated.queues.is_empty() {
            *outdated = OutdatedSessions::default();
        }
    }
}
