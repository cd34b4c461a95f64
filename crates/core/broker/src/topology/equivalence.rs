//! Redeclaring objects that already exist.

use super::plan::{TopologyAnswer, TopologyPlan};
use super::queue_options::QueueType;
use super::spec::*;
use super::{Address, Queue, TopologyScope};
use crate::id::Durability;
use crate::refusal::{DeclaredField, Refusal, ResourceKind};

/// Redeclares a queue: this changes nothing, makes an implicit queue explicit, or is refused.
pub(super) fn redeclare_queue(
    scope: &TopologyScope<'_>,
    known: &Queue,
    requested: QueueSpec,
) -> Result<TopologyPlan, Refusal> {
    let same = TopologyPlan::nothing(TopologyAnswer::QueueDeclared {
        id: known.id,
        created: false,
    });
    // Using a name does not check the owner: every client may send to an exclusive queue.
    if requested.implicit {
        return Ok(same);
    }
    let name = || Box::from(&*requested.name);
    if known.spec.owner != requested.owner {
        return Err(Refusal::Locked { name: name() });
    }
    let becomes_stream = requested.queue_type == QueueType::Stream;
    if known.spec.implicit && becomes_stream {
        // Its messages are for one consumer each.
        return Err(Refusal::ArgumentsDiffer {
            kind: ResourceKind::Queue,
            name: name(),
        });
    }
    // A cluster would lose the messages of a queue that its clients take for a logged one.
    let loses_messages = scope.topology.is_replicated()
        && known.id.durability() == Durability::Volatile
        && requested.durability == Durability::Durable;
    if known.spec.implicit && !loses_messages {
        scope.topology.check_queue_texts(&requested)?;
        let mut spec = QueueSpec {
            durability: known.id.durability(),
            policies: known.spec.policies.clone(),
            intake: known.spec.intake.clone(),
            has_backlog_arrived: known.spec.has_backlog_arrived,
            is_paused: known.spec.is_paused,
            ..requested
        };
        spec.policies = scope.queue_policies(&spec);
        return Ok(TopologyPlan {
            facts: vec![TopologyFact::QueueSet { id: known.id, spec }],
            ..same
        });
    }
    let differs = |field, received: bool, current: bool| Refusal::Inequivalent {
        kind: ResourceKind::Queue,
        name: name(),
        field,
        received: received.to_string().into(),
        current: current.to_string().into(),
    };
    let durable = QueueSpec::is_declared_durable;
    if durable(&requested) != durable(&known.spec) {
        return Err(differs(
            DeclaredField::Durable,
            durable(&requested),
            durable(&known.spec),
        ));
    }
    if requested.auto_delete != known.spec.auto_delete {
        return Err(differs(
            DeclaredField::AutoDelete,
            requested.auto_delete,
            known.spec.auto_delete,
        ));
    }
    let same_options = requested.queue_type == known.spec.queue_type
        && requested.options == known.spec.options
        && requested.arguments == known.spec.arguments;
    if !same_options {
        return Err(Refusal::ArgumentsDiffer {
            kind: ResourceKind::Queue,
            name: name(),
        });
    }
    Ok(same)
}

/// Compares the fields of a redeclared address; its arguments may differ.
pub(super) fn compare_addresses(known: &Address, requested: &AddressSpec) -> Result<(), Refusal> {
    let name = || Box::from(&*requested.name);
    let has = &*known.spec;
    if (has.router == Router::Partitioned) != (requested.router == Router::Partitioned) {
        return Err(Refusal::AddressTaken { name: name() });
    }
    if has.owner != requested.owner {
        return Err(Refusal::Locked { name: name() });
    }
    let differs = |field, received: &str, current: &str| Refusal::Inequivalent {
        kind: ResourceKind::Address,
        name: name(),
        field,
        received: received.into(),
        current: current.into(),
    };
    if has.router != requested.router {
        return Err(differs(
            DeclaredField::Router,
            requested.router.name(),
            has.router.name(),
        ));
    }
    if has.delay_property != requested.delay_property {
        let name = |spec: &AddressSpec| match spec.delay_property {
            Some(_) => "delayed",
            None => spec.router.name(),
        };
        return Err(differs(DeclaredField::Router, name(requested), name(has)));
    }
    let flag = |value: bool| if value { "true" } else { "false" };
    let durable = AddressSpec::is_declared_durable;
    for (field, received, current) in [
        (DeclaredField::Durable, durable(requested), durable(has)),
        (
            DeclaredField::AutoDelete,
            requested.auto_delete,
            has.auto_delete,
        ),
        (DeclaredField::Internal, requested.internal, has.internal),
    ] {
        if received != current {
            return Err(differs(field, flag(received), flag(current)));
        }
    }
    if has.alternate != requested.alternate {
        let (received, current) = (requested.alternate.as_deref(), has.alternate.as_deref());
        return Err(differs(
            DeclaredField::Alternate,
            received.unwrap_or("none"),
            current.unwrap_or("none"),
        ));
    }
    Ok(())
}
