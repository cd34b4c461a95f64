//! Publishes a late will before the next message on its topic.
//!
//! A will is late if it would have been published by now, but for a new lead or a full disk. After a newer message, it
//! would overwrite the state of a device that has returned with another client id, or over another protocol.
//!
//! A PUBLISH waits for such wills. The messages of other senders are found when the batch ends, and the wills are moved
//! to its front. So other front ends do nothing for this, and nothing is searched while no will is late.
//!
//! Caveats: a message of another sender cannot wait. It passes the wills that a new lead has not read yet, and on a
//! topic that many devices share, those that exceed the turn.

use std::sync::Arc;

use broker::id::{NamespaceId, SessionId};
use broker::work::cost;
use gateway::frontend::FrontendKind;
use mqtt::MqttPublish;

use crate::connection::MqttConnection;
use crate::shared::{MqttScope, UPKEEP_SESSION};

impl MqttConnection {
    /// Returns `false` if the turn is over, and the message must wait.
    #[cold]
    pub fn publish_earlier_wills(
        &self,
        message: &MqttPublish<'_>,
        scope: &mut MqttScope<'_, '_>,
    ) -> bool {
        let Some(topic) = self.incoming.topic_of(message) else {
            return true;
        };
        let key = Arc::<str>::from(scope.shared.mapping.key(topic, &mut scope.shared.key));
        scope.shared.wills.first_on(self.namespace, &key).is_none()
            || self.rights.permit_mqtt_publish(&key, scope.cx).is_err()
            || scope.publish_wills_on(self.session, self.namespace, &key)
    }
}

impl MqttScope<'_, '_> {
    /// Must follow the last message of a batch.
    #[cold]
    pub fn precede_other_senders(&mut self) {
        let (shared, work, mut topics) = (&*self.shared, self.cx.topology.work(), Vec::new());
        self.cx.commands.visit_sends(&mut |send| {
            work.charge(cost::INDEX_STEP);
            if send.address == &*shared.exchange
                && FrontendKind::of_session(send.session) != Some(FrontendKind::Mqtt)
            {
                let key = Arc::<str>::from(send.key);
                if shared.wills.first_on(send.namespace, &key).is_some() {
                    topics.push((send.namespace, key));
                }
            }
        });
        topics.retain(|(namespace, _)| !self.shell.alarms_in(*namespace).disk);
        if topics.is_empty() {
            return;
        }
        let wills = self.cx.commands.begin_preceding();
        for (namespace, key) in topics {
            self.publish_wills_on(UPKEEP_SESSION, namespace, &key);
        }
        self.cx.commands.move_to_front(wills);
    }

    /// Returns `false` if the turn is over. One will is published even then.
    fn publish_wills_on(
        &mut self,
        session: SessionId,
        namespace: NamespaceId,
        key: &Arc<str>,
    ) -> bool {
        while let Some(client) = self.shared.wills.first_on(namespace, key) {
            if let Some(orphan) = self
                .shared
                .wills
                .take_preceding(&client, self.cx.steady_now())
            {
                self.publish_will(session, &client, orphan);
            }
            self.cx.topology.work().charge(cost::CHANGE);
            if self.cx.is_turn_over() {
                return false;
            }
        }
        true
    }
}
