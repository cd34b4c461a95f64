//! Parameters: named values of operators and front ends, for all namespaces. The core stores them and
//! does not interpret them, nor the shared settings of a cluster.

use std::sync::Arc;

use super::Topology;
use super::plan::{TopologyAnswer, TopologyPlan, check_room};
use super::spec::TopologyFact;
use crate::refusal::Refusal;

impl Topology {
    pub fn parameter(&self, name: &str) -> Option<&Arc<str>> {
        self.parameters.get(name)
    }

    /// Names and values, sorted by name.
    pub fn parameters(&self) -> impl Iterator<Item = (&Arc<str>, &Arc<str>)> {
        self.parameters.iter()
    }

    /// The settings that the members of a cluster share, as the server has encoded them.
    pub fn shared_settings(&self) -> Option<&Arc<str>> {
        self.shared_settings.as_ref()
    }
}

/// Planning.
impl Topology {
    pub(super) fn plan_set_parameter(
        &self,
        name: &Arc<str>,
        value: &Arc<str>,
    ) -> Result<TopologyPlan, Refusal> {
        let known = self.parameter(name);
        if known.is_none() {
            self.check_new_name(name)?;
            check_room(
                "parameters",
                self.parameters.size(),
                self.limits().parameters,
            )?;
        }
        let created = known.is_none();
        let answer = TopologyAnswer::ParameterSet { created };
        if known == Some(value) {
            return Ok(TopologyPlan::nothing(answer));
        }
        let fact = TopologyFact::ParameterSet {
            name: Arc::clone(name),
            value: Arc::clone(value),
        };
        Ok(TopologyPlan::one(fact, answer))
    }

    pub(super) fn plan_set_shared_settings(&self, text: &Arc<str>) -> TopologyPlan {
        let answer = TopologyAnswer::SharedSettingsSet;
        match self.shared_settings.as_deref().unwrap_or_default() == &**text {
            true => TopologyPlan::nothing(answer),
            false => TopologyPlan::one(TopologyFact::SharedSettingsSet(Arc::clone(text)), answer),
        }
    }

    pub(super) fn plan_delete_parameter(&self, name: &Arc<str>) -> TopologyPlan {
        let existed = self.parameter(name).is_some();
        let answer = TopologyAnswer::Deleted { existed };
        if !existed {
            return TopologyPlan::nothing(answer);
        }
        let name = Arc::clone(name);
        TopologyPlan::one(TopologyFact::ParameterRemoved { name }, answer)
    }
}
