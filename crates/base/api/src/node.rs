//! The name and the role of a node.
//!
//! A server has one [`NodeIdentity`]. The name that AMQP clients see, process ids, rows and metrics come
//! from it, and the command lines ask for it.

use config::{CLUSTER_PORT, NodeAddress};
use serde::{Deserialize, Serialize};

use crate::cluster::ClusterRole;
use crate::question::{NoRow, Question};
use crate::request::ControlRequest;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NodeIdentity {
    /// As RabbitMQ names a node.
    pub name: String,
    pub role: ClusterRole,
}

impl NodeIdentity {
    /// A server that is no part of a cluster.
    pub fn single() -> NodeIdentity {
        NodeIdentity {
            name: "rabbit@localhost".to_owned(),
            role: ClusterRole::Leader,
        }
    }

    /// A node of a cluster as it is while it leads. `name` is `host:port`.
    pub fn member(name: &str) -> NodeIdentity {
        NodeIdentity {
            name: rabbitmq_name(name),
            role: ClusterRole::Leader,
        }
    }

    /// Asks a server for its identity.
    pub fn question() -> Question<NoRow, NodeIdentity> {
        Question::new(ControlRequest::Node)
    }

    /// The name of the node that leads the queues. Only that node tells of them.
    pub fn leader(&self) -> &str {
        &self.name
    }
}

/// The name that RabbitMQ's tools show for a member: `rabbit@a` for `a:25672`, `rabbit-7@a` for `a:7`, and `hare@a`
/// for `hare@a:7`.
pub fn rabbitmq_name(member: &str) -> String {
    match member.parse() {
        Ok(NodeAddress {
            label: Some(label),
            host,
            ..
        }) => format!("{label}@{host}"),
        Ok(NodeAddress {
            host,
            port: CLUSTER_PORT,
            ..
        }) => format!("rabbit@{host}"),
        Ok(NodeAddress { host, port, .. }) => format!("rabbit-{port}@{host}"),
        Err(_) => format!("rabbit@{member}"),
    }
}

/// Whether `given` has another name before its `@` than `member`. A host may have many names.
pub fn is_misnamed(given: &str, member: &str) -> bool {
    let Some((label, _)) = given.split_once('@') else {
        return false;
    };
    let is_default = label == "rabbit" && !member.contains('@');
    !is_default && !rabbitmq_name(member).starts_with(&format!("{label}@"))
}
