//! How far a shovel is from deleting itself. It is logged, so that a new lead does not count anew.

use broker::id::Millis;
use broker::topology::{ComponentParameter, TopologyScope, progress_component};
use formats::partition::tag_hash;
use gateway::bridges::SHOVEL;
use serde_json::{Value, json};

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct ShovelProgress {
    /// Messages.
    pub remaining: Option<u64>,
    pub until: Option<Millis>,
}

impl ShovelProgress {
    /// `None` also if it belongs to an earlier definition, which an operator replaced while it was being logged.
    pub fn logged(shovel: &ComponentParameter, scope: TopologyScope<'_>) -> Option<ShovelProgress> {
        let logged = scope.component_parameter(&progress_component(SHOVEL), &shovel.name)?;
        let value: Value = serde_json::from_str(logged.value.expose()).ok()?;
        (value["definition"] == tag_hash(shovel.value.expose())).then(|| ShovelProgress {
            remaining: value["remaining"].as_u64(),
            until: value["until"].as_u64().map(Millis),
        })
    }

    pub fn to_parameter(self, shovel: &ComponentParameter) -> ComponentParameter {
        let value = json!({
            "definition": tag_hash(shovel.value.expose()),
            "remaining": self.remaining,
            "until": self.until.map(|until| until.0),
        });
        ComponentParameter::new(
            &progress_component(SHOVEL),
            &shovel.name,
            &value.to_string(),
        )
    }

    pub fn is_complete(self, now: Millis) -> bool {
        self.remaining == Some(0) || self.until.is_some_and(|until| until <= now)
    }
}
