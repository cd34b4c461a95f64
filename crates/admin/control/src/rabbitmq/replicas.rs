//! The members of a cluster as RabbitMQ shows the replicas of a queue. Every member has every logged queue, whatever
//! a policy or an argument asks for.

use api::cluster::MemberRow;
use api::rabbitmq::{RabbitQueue, RabbitVhost};
use broker::id::Durability;
use broker::topology::Queue;
use server::mailbox::{ControlHandle, LoopEnded};

use super::pid;

/// As the leader knows them. A witness has no replica.
pub(super) struct ReplicaNames {
    members: Vec<String>,
    online: Vec<String>,
    /// Without the leader, like `synchronised`.
    mirrors: Vec<String>,
    synchronised: Vec<String>,
}

impl ReplicaNames {
    /// `None` on a single node.
    pub fn of(handle: &ControlHandle) -> Result<Option<ReplicaNames>, LoopEnded> {
        let is_mirror =
            |member: &MemberRow| member.has_data() && member.is_connected && !member.is_leader;
        Ok(handle.cluster_status()?.map(|cluster| ReplicaNames {
            members: cluster.rabbitmq_names(MemberRow::has_data),
            online: cluster.rabbitmq_names(|member| member.has_data() && member.is_connected),
            mirrors: cluster.rabbitmq_names(is_mirror),
            synchronised: cluster.rabbitmq_names(|member| member.is_in_sync() && !member.is_leader),
        }))
    }

    pub fn add_to_queue(&self, queue: &Queue, row: &mut RabbitQueue) {
        if row.members.is_some() {
            row.members = Some(self.members.clone());
            row.online = Some(self.online.clone());
        } else if queue.spec.durability == Durability::Durable
            && row.effective_policy_definition.contains_key("ha-mode")
        {
            let pids = |nodes: &[String]| {
                nodes
                    .iter()
                    .map(|node| pid::queue(node, queue.id))
                    .collect()
            };
            row.slave_pids = Some(pids(&self.mirrors));
            row.synchronised_slave_pids = Some(pids(&self.synchronised));
            row.slave_nodes = Some(self.mirrors.clone());
            row.synchronised_slave_nodes = Some(self.synchronised.clone());
        }
    }

    pub fn add_to_vhost(&self, row: &mut RabbitVhost) {
        let states = self
            .members
            .iter()
            .map(|node| match self.online.contains(node) {
                true => (node.clone(), "running".to_owned()),
                false => (node.clone(), "nodedown".to_owned()),
            });
        row.cluster_state = states.collect();
    }
}
