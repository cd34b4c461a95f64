//! What an import would change: it is done with a copy of the topology, whose definitions are then
//! compared with those of now. So the preview follows the same rules as the import.
//!
//! Caveats: limits of the node that depend on more than names, and the start of tracing, are no part
//! of it.

use std::collections::BTreeMap;

use api::definitions::{DefinitionNote, DefinitionOutcome};
use broker::topology::Topology;
use serde_json::Value;

use super::apply::snapshot::differences;
use super::export::Export;
use super::import::{Definitions, ImportReport};
use super::key::DefinedKey;

pub(crate) fn preview(
    topology: &Topology,
    definitions: &Definitions<'_>,
) -> (Vec<DefinitionNote>, ImportReport) {
    let mut copy = topology.clone();
    let Ok(report) = definitions.import(&mut copy);
    (changes(topology, &copy, definitions), report)
}

/// What an import has changed.
pub(super) fn changes(
    before: &Topology,
    after: &Topology,
    definitions: &Definitions<'_>,
) -> Vec<DefinitionNote> {
    let known = BTreeMap::from_iter(objects(before));
    // Others are consequences, such as the permissions of administrators in a new virtual host.
    let named = objects(after).filter(|(key, _)| definitions.has(&key.category));
    let changes = named.filter_map(|(key, object)| {
        let (outcome, fields) = match known.get(&key) {
            None => (DefinitionOutcome::Created, Vec::new()),
            Some(known) if *known != object => (
                DefinitionOutcome::Changed,
                differences(Some(known), Some(&object)),
            ),
            Some(_) => return None,
        };
        Some(DefinitionNote {
            outcome,
            category: key.category,
            vhost: key.vhost,
            name: key.name,
            fields,
            reason: String::new(),
            is_noticed: false,
            differs: false,
        })
    });
    changes.collect()
}

/// The objects of a category are together.
fn objects(topology: &Topology) -> impl Iterator<Item = (DefinedKey, Value)> {
    let objects = Export::new(topology, None, "").objects(|it| it != "omitted_secret_keys");
    objects.map(|(category, object)| (DefinedKey::of(&category, &object), object))
}
