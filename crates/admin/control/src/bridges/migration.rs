//! The shovels of `troika migrate`. They hold its counts, and suspend the limits of their queues. So only
//! administrators change them, and no change drops the counts silently.

use api::bridge::{BridgeKind, IntakeCounts};
use broker::node::MACHINE_VERSION_SEVENTH;
use broker::topology::{ComponentParameter, Topology, TopologyScope};
use declarations::activemq::sharing::MODE_KEY;
use declarations::migration::IdleRule;
use serde_json::Value;
use server::mailbox::ControlHandle;

use super::{secrets, status};
use crate::error::ControlError;

pub(super) fn has_record(definition: &Value) -> bool {
    !definition["migration"].is_null()
}

/// A leader with machine version 6 could not read such a definition, and would let nothing cross.
pub(super) fn check_version(definition: &Value, topology: &Topology) -> Result<(), String> {
    let is_shared = !definition[IdleRule::KEY].is_null() || !definition[MODE_KEY].is_null();
    if !is_shared && !bridge::replies::is_definition(definition) {
        return Ok(());
    }
    let feature = "a migration in both directions";
    let checked = topology.require_version(MACHINE_VERSION_SEVENTH, feature);
    checked.map_err(|refusal| refusal.to_string())
}

/// The shovel that moves messages back has only its intake.
pub(crate) fn is_part(shovel: &ComponentParameter) -> bool {
    shovel.intake.is_some() || has_record(&secrets::masked(shovel))
}

pub(super) fn counts(
    handle: &ControlHandle,
    scope: TopologyScope<'_>,
    shovel: &ComponentParameter,
) -> Result<IntakeCounts, ControlError> {
    if shovel.intake.is_none() {
        return Ok(IntakeCounts::default());
    }
    let reports = status::intake_reports(handle, vec![shovel.as_owner(scope.namespace())])?;
    let report = reports.into_iter().flatten().next();
    Ok(report.map(status::intake_counts).unwrap_or_default())
}

/// The warning for a change that takes this shovel out of its migration.
pub(super) fn parting_warning(
    handle: &ControlHandle,
    scope: TopologyScope<'_>,
    shovel: &ComponentParameter,
) -> Result<Option<String>, ControlError> {
    let counts = counts(handle, scope, shovel)?;
    let (name, moved, waiting) = (&*shovel.name, counts.moved, counts.waiting);
    let lost = (counts.purged + counts.discarded + counts.deleted).min(moved);
    if lost > 0 {
        tracing::warn!(
            shovel = name,
            moved,
            lost,
            "a migration ends with lost messages"
        );
    }
    Ok((moved > 0).then(|| {
        format!(
            "no cutover will check the {moved} messages that \"{name}\" has moved: {lost} were purged or deleted \
             here, and the queue's limits will apply to the {waiting} that wait"
        )
    }))
}

/// The source no longer has the moved messages, and their counts would end with the virtual host.
pub(crate) fn check_vhost_deletion(
    handle: &ControlHandle,
    scope: TopologyScope<'_>,
    vhost: &str,
) -> Result<(), ControlError> {
    let mut moved = 0;
    for shovel in scope.parameters_of(BridgeKind::Shovel.name()) {
        moved += counts(handle, scope, shovel)?.moved;
    }
    match moved {
        0 => Ok(()),
        _ => Err(ControlError::Refused(format!(
            "a migration has moved {moved} messages into virtual host \"{vhost}\": end it first, or delete its \
             shovels there with --force"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use broker::topology::TopologyLimits;
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_migration_in_one_direction_starts_before_the_upgrade() {
        for (definition, is_older) in [
            (json!({"migration": {}}), true),
            (json!({"migration": {}, "src-sharing": "move"}), false),
            (json!({"migration": {}, "src-network": "share"}), false),
            (json!({"migration": {"stand-ins": "1"}}), false),
        ] {
            let mut topology = Topology::new(&[], |_| None, TopologyLimits::default());
            assert_eq!(check_version(&definition, &topology), Ok(()));
            topology.set_machine_version(6);
            assert_eq!(check_version(&definition, &topology).is_ok(), is_older);
        }
    }
}
