//! The durable subscriptions that an ActiveMQ peer keeps for brokers behind it.
//!
//! ActiveMQ advises such a subscription with the client id of the far subscriber, and its removal with that of its
//! own bridge. Only the order connects them: the bridge removes its consumer, and next its subscription.
//!
//! Caveat: if the removal of another consumer comes in between, the subscription here stays.

use std::collections::HashMap;

use openwire::{ConsumerId, ConsumerInfo, JavaString};

use super::demand::{DEMAND_MAX, DemandHolder};

#[derive(Default)]
pub(super) struct RelayedSubscriptions {
    active: HashMap<ConsumerId, DemandHolder>,
    /// The holder of the consumer that was removed last.
    ending: Option<DemandHolder>,
}

impl RelayedSubscriptions {
    /// The holder of any durable subscription of the broker `peer`.
    pub fn holder(&mut self, info: &ConsumerInfo, name: &JavaString, peer: &str) -> DemandHolder {
        let client = info.client_id.clone().unwrap_or_default();
        let is_relayed = name.as_bytes().starts_with(b"NC-DS_")
            && !client.to_str().ends_with(&format!("_inbound_{peer}"));
        let behind = info.broker_path.as_ref().and_then(|path| path.last());
        let (Some(behind), Some(id), true) = (behind, &info.consumer_id, is_relayed) else {
            return DemandHolder::Subscription(client, name.clone());
        };
        // Subscribers at two brokers can have the same client id.
        let holder = DemandHolder::Subscription(behind.value.clone(), name.clone());
        if self.active.len() < DEMAND_MAX {
            self.active.insert(id.clone(), holder.clone());
        }
        holder
    }

    pub fn consumer_removed(&mut self, id: &ConsumerId) {
        self.ending = self.active.remove(id);
    }

    /// The holder that ends with a subscription of this name.
    pub fn subscription_removed(&mut self, name: &JavaString) -> Option<DemandHolder> {
        self.ending
            .take_if(|it| matches!(it, DemandHolder::Subscription(_, known) if known == name))
    }
}

#[cfg(test)]
mod tests {
    use openwire::BrokerId;

    use super::*;

    #[test]
    fn a_removal_ends_only_the_subscription_whose_consumer_has_just_left() {
        let (mut all, name) = (RelayedSubscriptions::default(), "NC-DS_middle_t".into());
        let id = |value| ConsumerId {
            value,
            ..ConsumerId::default()
        };
        let [left, right] = [(1, "left"), (2, "right")].map(|(number, broker)| {
            let info = ConsumerInfo {
                consumer_id: Some(id(number)),
                client_id: Some("reader".into()),
                broker_path: Some(vec![BrokerId {
                    value: broker.into(),
                }]),
                ..ConsumerInfo::default()
            };
            all.holder(&info, &name, "middle")
        });
        assert!(left != right);
        all.consumer_removed(&id(1));
        all.consumer_removed(&id(3));
        assert!(all.subscription_removed(&name).is_none());
        all.consumer_removed(&id(2));
        assert!(all.subscription_removed(&"other".into()).is_none());
        assert!(all.subscription_removed(&name) == Some(right));
    }
}
