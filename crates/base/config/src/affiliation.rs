//! A node with `[cluster]` is either a cluster's node, or a single one that can join and be joined. Its data
//! directory decides, so the configuration has both forms.

use super::{ClusterConfig, ServerConfig};

impl ServerConfig {
    /// The section `[cluster]`, in either form.
    pub fn cluster_section(&self) -> Option<&ClusterConfig> {
        self.cluster.as_ref().or(self.joinable.as_ref())
    }

    /// The configuration of a single node.
    pub fn alone(mut self) -> ServerConfig {
        self.joinable = self.cluster.take().or(self.joinable);
        self
    }

    /// The configuration of a cluster's node, if there is a section `[cluster]`.
    pub fn in_cluster(mut self) -> ServerConfig {
        self.cluster = self.joinable.take().or(self.cluster);
        self
    }

    /// In the form that `other` has.
    pub(super) fn in_form_of(self, other: &ServerConfig) -> ServerConfig {
        match (&other.cluster, &other.joinable) {
            // The server has made that section.
            (cluster, _) if other.replication.role.is_some() => ServerConfig {
                cluster: cluster.clone(),
                ..self
            },
            (Some(_), _) => self.in_cluster(),
            (None, Some(_)) => self.alone(),
            (None, None) => self,
        }
    }
}
