//! RabbitMQ's static shovels: one link for each definition in the settings of the leader.
//!
//! They belong to the virtual host `/`, and have an operator's rights. A dynamic shovel there replaces the static one
//! of its name, so a copy of a static shovel does not forward the messages of an exchange twice.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::id::NamespaceId;
use broker::topology::{ComponentParameter, Topology, TopologyFact};
use gateway::bridges::{LinkId, SHOVEL, STATIC_LINK};

use super::definition::ShovelDefinition;
use super::link_id;
use super::plan::ShovelPlan;
use crate::links::BridgeLinks;

#[derive(Default)]
pub(crate) struct StaticShovels {
    /// As parameters that are not stored.
    defined: BTreeMap<Arc<str>, Arc<ComponentParameter>>,
}

/// Checks the JSON text of a static shovel. An error quotes no URI.
pub fn check_static(definition: &str) -> Result<(), String> {
    parse(definition).map(drop)
}

fn parse(definition: &str) -> Result<ShovelDefinition, String> {
    let value = serde_json::from_str(definition).map_err(|_| "its definition is not JSON")?;
    ShovelDefinition::parse_static(&value)
}

impl StaticShovels {
    pub fn define(&mut self, name: &str, definition: &str) {
        let parameter = ComponentParameter::new(SHOVEL, name, definition);
        self.defined.insert(name.into(), Arc::new(parameter));
    }

    pub fn start(&self, links: &mut BridgeLinks, topology: &Topology) {
        let scope = topology.scope(NamespaceId::DEFAULT);
        for name in self.defined.keys() {
            let is_replaced = scope.component_parameter(SHOVEL, name).is_some();
            self.set_running(name, !is_replaced, links);
        }
    }

    pub fn topology_changed(&self, fact: &TopologyFact, links: &mut BridgeLinks) {
        if let TopologyFact::ComponentParameterSet {
            namespace: NamespaceId::DEFAULT,
            parameter,
        } = fact
            && *parameter.component == *SHOVEL
        {
            self.set_running(&parameter.name, false, links);
        } else if let TopologyFact::ComponentParameterRemoved {
            namespace: NamespaceId::DEFAULT,
            component,
            name,
        } = fact
            && **component == *SHOVEL
        {
            self.set_running(name, true, links);
        }
    }

    fn set_running(&self, name: &Arc<str>, is_running: bool, links: &mut BridgeLinks) {
        let Some(parameter) = self.defined.get(name) else {
            return;
        };
        let label = format!("static shovel {name:?}");
        let id = LinkId {
            link: STATIC_LINK.into(),
            ..link_id(NamespaceId::DEFAULT, name)
        };
        if !is_running {
            links.remove(&id);
            let line = format!("{label} does not run, because a dynamic one has its name");
            return links.shared.log_lines.push(line);
        }
        match parse(parameter.value.expose()) {
            Ok(definition) => {
                let options = definition.link_options(label);
                let vhost = Topology::DEFAULT_NAMESPACE;
                let plan = ShovelPlan::new(definition, Arc::clone(parameter), vhost, None);
                links.add(id, options, Box::new(plan));
            }
            Err(reason) => {
                let line = format!("{label} does not run: {}", reason.escape_debug());
                links.shared.log_lines.push(line);
            }
        }
    }
}
