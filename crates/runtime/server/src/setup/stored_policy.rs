//! The text of a policy, which the broker stores without reading it.

use broker::topology::PolicySpec;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// What only lists, federation and the audit log need of a policy.
#[derive(Serialize, Deserialize)]
pub struct StoredPolicy {
    #[serde(rename = "apply-to")]
    pub apply_to: String,
    pub definition: Map<String, Value>,
    /// The user who has set it, unless that was an administrator. Federation links have its rights.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub creator: Option<String>,
}

impl StoredPolicy {
    pub fn of(spec: &PolicySpec) -> StoredPolicy {
        // Only `to_bytes` writes the arguments.
        serde_json::from_slice(&spec.arguments).unwrap_or_else(|_| StoredPolicy {
            apply_to: "all".to_owned(),
            definition: Map::new(),
            creator: None,
        })
    }

    /// For [`PolicySpec::arguments`].
    pub fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("text and numbers")
    }
}
