//! What `troika cluster status --json` says.

use serde_json::Value;

use super::machine::NodeMachine;

/// A cluster as one node sees it.
pub struct SeenCluster(pub Value);

impl SeenCluster {
    pub fn by(node: &NodeMachine) -> Result<SeenCluster, String> {
        let text = node.operate(&["cluster", "status", "--json"]);
        let text = text.map_err(|reason| format!("{}: {reason}", node.name))?;
        let json = serde_json::from_str(&text);
        json.map(SeenCluster)
            .map_err(|error| format!("{error}: {text}"))
    }

    pub fn role(&self) -> &str {
        self.0["role"].as_str().unwrap_or_default()
    }

    /// `None` while the node is in no cluster.
    pub fn id(&self) -> Option<&str> {
        self.0["cluster_id"].as_str()
    }

    pub fn commit_index(&self) -> Option<u64> {
        self.0["commit_index"].as_u64()
    }

    pub fn applied_index(&self) -> Option<u64> {
        self.0["applied_index"].as_u64()
    }

    pub fn members(&self) -> &[Value] {
        self.0["members"].as_array().map_or(&[], Vec::as_slice)
    }

    /// The newest member of this name; `null` if there is none.
    pub fn member(&self, name: &str) -> &Value {
        let named = self
            .members()
            .iter()
            .filter(|member| member["name"] == name);
        let newest = named.max_by_key(|member| member["number"].as_u64());
        newest.unwrap_or(&Value::Null)
    }

    /// The numbers of the members that vote, in ascending order.
    pub fn voters(&self) -> Vec<u64> {
        let voters = self
            .members()
            .iter()
            .filter(|member| member["is_voter"] == true);
        let mut numbers: Vec<u64> = voters
            .filter_map(|member| member["number"].as_u64())
            .collect();
        numbers.sort();
        numbers
    }

    /// What the node waits for, and its alarms.
    pub fn complaints(&self) -> String {
        format!("{} {}", self.0["progress"], self.0["alarms"])
    }
}
