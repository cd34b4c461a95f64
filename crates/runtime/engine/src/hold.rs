//! Sets the [hold](broker::hold) in a data directory that no server uses, and tells what a start does without one.

use std::path::Path;
use std::sync::Arc;

use broker::event::PageSlot;
use broker::hold::Hold;
use broker::id::Millis;
use broker::node::{Node, StartForecast};
use broker::shard_state::Fact;
use store::{
    AppendDurability, Disk, EntryClass, LogEntryBuilder, NodeId, PageFileSlot, StoreOptions,
};

use crate::offline::OfflineDataDir;
use crate::{EngineError, EngineSettings, SHARD, lookup, restore, upgrade};

/// Appends the hold to the log of a single node, durably. It upgrades a directory of the first format, as a start does.
pub fn set(disk: Arc<dyn Disk>, settings: &EngineSettings, now: Millis) -> Result<(), EngineError> {
    let mut options = StoreOptions::new(NodeId(0), Arc::new(|| {}));
    options.keys = lookup::KEYS;
    // A new segment holds one small entry.
    options.segment_bytes = 64 << 10;
    let checked = upgrade::read(disk, options, settings, None)?;
    let mut last = checked.stamp(SHARD);
    for entry in checked.replay() {
        last = entry?.stamp();
    }
    let mut facts = Vec::new();
    Fact::Topology(Hold::beginning(now)).encode(&mut facts);
    let mut builder = LogEntryBuilder::new();
    builder.push_facts(&facts).expect("one small fact fits");
    let entry = builder.finish(last.index.next(), SHARD, last.term, last.time);
    let (mut store, _) = checked.open()?;
    store
        .append(entry, AppendDurability::Awaited, EntryClass::Essential)
        .map_err(EngineError::Append)?;
    Ok(store.close()?)
}

/// Restores a node as a start would, and counts what its lead removes or fires at `now`. Changes no file.
pub fn forecast(
    dir: &Path,
    settings: &EngineSettings,
    now: Millis,
) -> Result<(Node, StartForecast), EngineError> {
    let mut directory = OfflineDataDir::open(dir)?;
    if let Some(refusal) = directory.take_refusal() {
        return Err(refusal.within(dir));
    }
    let survey = directory.survey();
    let mut node = if directory.needs_upgrade() {
        upgrade::preview(survey, settings)?.0
    } else {
        restore::inspected(survey)?.node
    };
    node.set_retention(settings.retention);
    node.spare_like_files_of(settings.retention_file_bytes);
    node.set_readers_rule(declarations::rocketmq::topic::readers);
    let read = &mut |slot: PageSlot| {
        let page = survey.page(PageFileSlot(u32::try_from(slot.0).ok()?));
        page.ok().map(|bytes| bytes.to_vec())
    };
    let forecast = node.forecast(now, read);
    Ok((node, forecast))
}
