//! Parameters of a namespace. Each belongs to a *component*, which is the part of the server that interprets it.
//! The core only stores them. They end with their namespace.
//!
//! A component whose name begins with `\0` is *reserved*: front ends keep their state there, and operators
//! neither see nor set it. The *progress* of a parameter has the same name in [`progress_component`]. It is removed
//! when the parameter is deleted or gets another value.

use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

use rpds::RedBlackTreeMapSync;

use super::plan::{TopologyAnswer, TopologyPlan, check_room};
use super::spec::{BindingTargetName, TopologyFact};
use super::{Topology, TopologyScope};
use crate::bookmark::BookmarkOwner;
use crate::id::NamespaceId;
use crate::node::MACHINE_VERSION_SEVENTH;
use crate::offsets::is_restore_mark;
use crate::refusal::Refusal;

/// In all namespaces together, without the reserved ones.
pub const COMPONENT_PARAMETERS_MAX: usize = 10_000;
/// The reserved ones of all namespaces.
const RESERVED_PARAMETERS_MAX: usize = 100_000;

/// The value of a parameter. It may contain passwords, so `Debug` leaves it out.
#[derive(Clone, PartialEq, Eq)]
pub struct ParameterText(Arc<str>);

impl ParameterText {
    pub fn new(text: impl Into<Arc<str>>) -> ParameterText {
        ParameterText(text.into())
    }

    /// With its passwords: for the component that interprets it, and for the log.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for ParameterText {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("ParameterText(..)")
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ComponentParameter {
    pub component: Arc<str>,
    pub name: Arc<str>,
    pub value: ParameterText,
    /// The user who set the value. `None`: an operator on the machine, or the server.
    pub creator: Option<Arc<str>>,
    /// A digest of the creator's password hash, if the creator has given all secrets of the value. It tells the creator
    /// from a later user of that name. It is left out below machine version 7.
    pub creator_digest: Option<u64>,
    /// The component keeps it, but does not act on it.
    pub paused: bool,
    /// The queue or partitioned address that it fills with the messages of another broker. The broker removes none of
    /// them by a rule of its own until the parameter is deleted. A target has one intake: a second one is left out.
    pub intake: Option<BindingTargetName>,
}

impl ComponentParameter {
    /// Without a creator, and not paused.
    pub fn new(component: &str, name: &str, value: &str) -> ComponentParameter {
        ComponentParameter {
            component: component.into(),
            name: name.into(),
            value: ParameterText::new(value),
            creator: None,
            creator_digest: None,
            paused: false,
            intake: None,
        }
    }

    pub fn as_owner(&self, namespace: NamespaceId) -> BookmarkOwner {
        BookmarkOwner {
            namespace,
            component: Arc::clone(&self.component),
            name: Arc::clone(&self.name),
        }
    }

    pub fn is_reserved(&self) -> bool {
        Topology::is_reserved_parameter(&self.component)
    }
}

/// The reserved component with the progress of the parameters of `component`.
pub fn progress_component(component: &str) -> String {
    format!("\0{component}")
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ComponentChange {
    /// Creates or replaces a parameter. Without an intake, it keeps the one that it has.
    Set(ComponentParameter),
    /// Keeps value, creator and progress. A missing parameter is answered as in `Delete`.
    SetPaused {
        component: Arc<str>,
        name: Arc<str>,
        paused: bool,
    },
    /// The same for [`ComponentParameter::intake`].
    SetIntake {
        component: Arc<str>,
        name: Arc<str>,
        target: BindingTargetName,
    },
    /// The backlog is in the queue of the parameter's intake. The queue's rules apply to the messages that follow.
    EndBacklog {
        component: Arc<str>,
        name: Arc<str>,
    },
    Delete {
        component: Arc<str>,
        name: Arc<str>,
    },
}

impl ComponentChange {
    /// The target of the intake that it asks for.
    pub fn intake(&self) -> Option<&BindingTargetName> {
        match self {
            ComponentChange::Set(parameter) => parameter.intake.as_ref(),
            ComponentChange::SetIntake { target, .. } => Some(target),
            ComponentChange::SetPaused { .. }
            | ComponentChange::EndBacklog { .. }
            | ComponentChange::Delete { .. } => None,
        }
    }
}

/// By component, then by name.
type ParameterKey = (Arc<str>, Arc<str>);

/// The parameters of one namespace.
#[derive(Clone, Default)]
pub(super) struct ComponentParameters {
    by_key: RedBlackTreeMapSync<ParameterKey, Arc<ComponentParameter>>,
    intakes: RedBlackTreeMapSync<BindingTargetName, Arc<BookmarkOwner>>,
    counts: ParameterCounts,
}

#[derive(Clone, Copy, Default)]
pub(super) struct ParameterCounts {
    of_operators: usize,
    reserved: usize,
    /// Among the reserved ones.
    restore_marks: usize,
    /// Among both.
    address_intakes: usize,
}

impl ParameterCounts {
    fn of(&mut self, component: &str) -> &mut usize {
        match Topology::is_reserved_parameter(component) {
            true => &mut self.reserved,
            false => &mut self.of_operators,
        }
    }
}

impl<'t> TopologyScope<'t> {
    pub fn component_parameter(
        self,
        component: &str,
        name: &str,
    ) -> Option<&'t Arc<ComponentParameter>> {
        let key = (Arc::from(component), Arc::from(name));
        self.names()?.parameters.by_key.get(&key)
    }

    /// The parameter whose [intake](ComponentParameter::intake) has this target.
    pub fn intake_owner(self, target: &BindingTargetName) -> Option<&'t Arc<BookmarkOwner>> {
        self.names()?.parameters.intakes.get(target)
    }

    /// Sorted by name.
    pub fn parameters_of(
        self,
        component: &str,
    ) -> impl Iterator<Item = &'t Arc<ComponentParameter>> + use<'t> {
        let component = Arc::<str>::from(component);
        let first = (Arc::clone(&component), Arc::default());
        let from = (Bound::Included(first), Bound::Unbounded);
        let following = (self.names()).map(|names| names.parameters.by_key.range(from));
        let following = following.into_iter().flatten().map(|(_, found)| found);
        following.take_while(move |found| found.component == component)
    }

    /// Sorted by component, then by name. The reserved ones are included.
    pub fn component_parameters(self) -> impl Iterator<Item = &'t Arc<ComponentParameter>> {
        let names = self.names().into_iter();
        names.flat_map(|names| names.parameters.by_key.values())
    }
}

impl Topology {
    /// Whether a restore keeps any stream or partitioned address [closed](crate::offsets::restore_mark).
    #[inline]
    pub(crate) fn has_restore_marks(&self) -> bool {
        self.component_counts.restore_marks > 0
    }

    /// Whether a migration keeps any partitioned address closed. Earlier releases cannot read the refusal.
    #[inline]
    pub(crate) fn has_closing_intakes(&self) -> bool {
        self.component_counts.address_intakes > 0
            && self.machine_version() >= MACHINE_VERSION_SEVENTH
    }
}

/// Applying.
impl Topology {
    pub(super) fn set_component_parameter(
        &mut self,
        namespace: NamespaceId,
        parameter: &ComponentParameter,
    ) {
        let ComponentParameter {
            component, name, ..
        } = parameter;
        if self.scope(namespace).names().is_none() {
            return;
        }
        self.remove_component_parameter(namespace, component, name);
        let parameters = &mut self.names_of(namespace).parameters;
        let key = (Arc::clone(component), Arc::clone(name));
        (parameters.by_key).insert_mut(key, Arc::new(parameter.clone()));
        if let Some(target) = &parameter.intake {
            let owner = Arc::new(parameter.as_owner(namespace));
            parameters.intakes.insert_mut(target.clone(), owner);
        }
        let closed = usize::from(is_restore_mark(component, name));
        *parameters.counts.of(component) += 1;
        parameters.counts.restore_marks += closed;
        let filled = usize::from(matches!(
            parameter.intake,
            Some(BindingTargetName::Address(_))
        ));
        parameters.counts.address_intakes += filled;
        self.component_counts.address_intakes += filled;
        *self.component_counts.of(component) += 1;
        self.component_counts.restore_marks += closed;
    }

    pub(super) fn remove_component_parameter(
        &mut self,
        namespace: NamespaceId,
        component: &Arc<str>,
        name: &Arc<str>,
    ) {
        let parameters = &mut self.names_of(namespace).parameters;
        let key = (Arc::clone(component), Arc::clone(name));
        let intake = (parameters.by_key.get(&key)).and_then(|it| it.intake.as_ref());
        let filled = usize::from(matches!(intake, Some(BindingTargetName::Address(_))));
        if let Some(target) = intake {
            parameters.intakes.remove_mut(target);
        }
        if parameters.by_key.remove_mut(&key) {
            let closed = usize::from(is_restore_mark(component, name));
            *parameters.counts.of(component) -= 1;
            parameters.counts.restore_marks -= closed;
            parameters.counts.address_intakes -= filled;
            self.component_counts.address_intakes -= filled;
            *self.component_counts.of(component) -= 1;
            self.component_counts.restore_marks -= closed;
        }
    }

    /// The namespace exists.
    pub(super) fn remove_component_parameters(&mut self, namespace: NamespaceId) {
        let removed = std::mem::take(&mut self.names_of(namespace).parameters).counts;
        self.component_counts.of_operators -= removed.of_operators;
        self.component_counts.reserved -= removed.reserved;
        self.component_counts.restore_marks -= removed.restore_marks;
        self.component_counts.address_intakes -= removed.address_intakes;
    }
}

/// Planning.
impl TopologyScope<'_> {
    pub(super) fn plan_component_change(
        self,
        change: &ComponentChange,
    ) -> Result<TopologyPlan, Refusal> {
        match change {
            ComponentChange::Set(parameter) => self.plan_set_component_parameter(parameter),
            ComponentChange::SetPaused {
                component,
                name,
                paused,
            } => self.plan_edit(component, name, |it| it.paused = *paused),
            ComponentChange::SetIntake {
                component,
                name,
                target,
            } => self.plan_edit(component, name, |it| it.intake = Some(target.clone())),
            ComponentChange::EndBacklog { component, name } => {
                let known = self.component_parameter(component, name);
                let fact = self.backlog_end_fact(known.and_then(|it| it.intake.as_ref()))?;
                Ok(TopologyPlan {
                    facts: Vec::from_iter(fact),
                    answer: TopologyAnswer::ParameterSet { created: false },
                })
            }
            ComponentChange::Delete { component, name } => {
                let known = self.component_parameter(component, name);
                let released = self.intake_fact(known.and_then(|it| it.intake.as_ref()), None);
                let own = self.removal(component, name);
                let existed = own.is_some();
                let progress = self.removal(&progress_component(component), name);
                Ok(TopologyPlan {
                    facts: released.into_iter().chain(own).chain(progress).collect(),
                    answer: TopologyAnswer::Deleted { existed },
                })
            }
        }
    }

    fn plan_edit(
        self,
        component: &str,
        name: &str,
        edit: impl FnOnce(&mut ComponentParameter),
    ) -> Result<TopologyPlan, Refusal> {
        let Some(known) = self.component_parameter(component, name) else {
            let answer = TopologyAnswer::Deleted { existed: false };
            return Ok(TopologyPlan::nothing(answer));
        };
        let mut edited = ComponentParameter::clone(known);
        edit(&mut edited);
        self.plan_set_component_parameter(&edited)
    }

    fn plan_set_component_parameter(
        self,
        parameter: &ComponentParameter,
    ) -> Result<TopologyPlan, Refusal> {
        self.open_namespace()?;
        let topology = self.topology;
        let known = self.component_parameter(&parameter.component, &parameter.name);
        let counts = topology.component_counts;
        match known {
            Some(_) => {}
            None if parameter.is_reserved() => {
                check_room("parameters", counts.reserved, RESERVED_PARAMETERS_MAX)?;
            }
            None => {
                topology.check_new_name(&parameter.name)?;
                check_room("parameters", counts.of_operators, COMPONENT_PARAMETERS_MAX)?;
            }
        }
        let created = known.is_none();
        let mut plan = TopologyPlan::nothing(TopologyAnswer::ParameterSet { created });
        if known.is_none_or(|known| known.value != parameter.value) {
            let progress = progress_component(&parameter.component);
            plan.facts.extend(self.removal(&progress, &parameter.name));
        }
        let earlier = known.and_then(|known| known.intake.as_ref());
        let begun = (parameter.intake.as_ref()).filter(|it| self.intake_owner(it).is_none());
        if begun.is_some() {
            plan.facts.extend(self.intake_fact(earlier, None));
        }
        let parameter = ComponentParameter {
            intake: begun.or(earlier).cloned(),
            creator_digest: (parameter.creator_digest)
                .filter(|_| topology.machine_version() >= MACHINE_VERSION_SEVENTH),
            ..parameter.clone()
        };
        let owner = Arc::new(parameter.as_owner(self.namespace()));
        if known.is_none_or(|known| **known != parameter) {
            plan.facts.push(TopologyFact::ComponentParameterSet {
                namespace: self.namespace(),
                parameter,
            });
        }
        plan.facts.extend(self.intake_fact(begun, Some(owner)));
        Ok(plan)
    }

    fn removal(self, component: &str, name: &str) -> Option<TopologyFact> {
        let known = self.component_parameter(component, name)?;
        Some(TopologyFact::ComponentParameterRemoved {
            namespace: self.namespace(),
            component: Arc::clone(&known.component),
            name: Arc::clone(&known.name),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::{NamespaceSpec, TopologyChange, TopologyLimits};

    const OTHER: NamespaceId = NamespaceId(1);

    fn with_two_namespaces() -> Topology {
        let mut topology = Topology::new(&[], |_| None, TopologyLimits::default());
        let change = TopologyChange::SetNamespace(NamespaceSpec::new("other"));
        run(&mut topology, NamespaceId::DEFAULT, change).unwrap();
        topology
    }

    /// The number of facts.
    fn run(
        topology: &mut Topology,
        namespace: NamespaceId,
        change: TopologyChange,
    ) -> Result<usize, Refusal> {
        let plan = topology.scope(namespace).plan(&change)?;
        plan.facts.iter().for_each(|fact| topology.apply(fact));
        Ok(plan.facts.len())
    }

    fn set(component: &str, name: &str, value: &str) -> TopologyChange {
        let parameter = ComponentParameter {
            creator: Some("ann".into()),
            ..ComponentParameter::new(component, name, value)
        };
        TopologyChange::Component(ComponentChange::Set(parameter))
    }

    fn pause(name: &str) -> TopologyChange {
        TopologyChange::Component(ComponentChange::SetPaused {
            component: "c".into(),
            name: name.into(),
            paused: true,
        })
    }

    fn all(topology: &Topology, namespace: NamespaceId) -> Vec<ComponentParameter> {
        let found = topology.scope(namespace).component_parameters();
        found.map(|it| ComponentParameter::clone(it)).collect()
    }

    #[test]
    fn a_checkpoint_keeps_value_creator_and_pause() {
        let mut topology = with_two_namespaces();
        for change in [set("c", "a", "secret"), set("d", "a", "2"), pause("a")] {
            assert_eq!(run(&mut topology, OTHER, change), Ok(1));
        }
        assert_eq!(run(&mut topology, OTHER, pause("a")), Ok(0));
        assert_eq!(run(&mut topology, OTHER, pause("b")), Ok(0));
        let mut bytes = Vec::new();
        topology.encode_checkpoint(&mut bytes);
        let limits = TopologyLimits::default();
        let read = Topology::decode_checkpoint(&bytes, &[], |_| None, limits).unwrap();
        assert_eq!(all(&read, OTHER), all(&topology, OTHER));
        assert_eq!(all(&read, NamespaceId::DEFAULT), []);
        let found: Vec<_> = read.scope(OTHER).parameters_of("c").collect();
        assert_eq!((found.len(), found[0].paused), (1, true));
        assert_eq!(found[0].creator.as_deref(), Some("ann"));
        assert!(!format!("{found:?}").contains("secret"));
    }

    #[test]
    fn progress_survives_a_pause_but_no_other_value() {
        let mut topology = with_two_namespaces();
        let delete = TopologyChange::Component(ComponentChange::Delete {
            component: "c".into(),
            name: "a".into(),
        });
        for (change, left) in [(pause("a"), 2), (set("c", "a", "2"), 1), (delete, 0)] {
            run(&mut topology, OTHER, set("c", "a", "1")).unwrap();
            run(&mut topology, OTHER, set("\0c", "a", "7")).unwrap();
            run(&mut topology, OTHER, change).unwrap();
            assert_eq!(all(&topology, OTHER).len(), left);
        }
    }

    #[test]
    fn a_deleted_namespace_frees_the_room_of_its_parameters() {
        let mut topology = with_two_namespaces();
        for number in 0..COMPONENT_PARAMETERS_MAX {
            run(&mut topology, OTHER, set("c", &number.to_string(), "")).unwrap();
        }
        let mut run = |namespace, change| run(&mut topology, namespace, change).is_ok();
        assert!(!run(NamespaceId::DEFAULT, set("c", "a", "")));
        assert!(run(NamespaceId::DEFAULT, set("\0c", "a", "")));
        let name = "other".into();
        assert!(run(OTHER, TopologyChange::DeleteNamespace { name }));
        assert!(!run(OTHER, set("c", "a", "")));
        assert!(run(NamespaceId::DEFAULT, set("c", "a", "")));
    }
}
