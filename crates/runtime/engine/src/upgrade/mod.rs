//! Upgrades a data directory of release f290469. No other module knows that format.
//!
//! The files of the store are the same in both formats, and both call themselves version 1. The
//! bytes in them differ:
//!
//! - [`message`]: envelopes and heads have other flags, and always a priority.
//! - [`topology`]: specs have fixed fields instead of options, and predeclared addresses other ids.
//! - [`shard`]: delivery marks are one position instead of a set, and index entries have the size of
//!   the record only.
//!
//! A start translates every file with [`store::rewrite()`], which is safe against crashes. Message ids,
//! positions and offsets stay the same. Tools translate in memory and change nothing.
//!
//! Caveats: f290469 numbered RocketMQ's own topics by the names of cluster and broker, so an upgrade
//! needs the configuration that the directory had. Damaged pages must be rebuilt by that release.

mod message;
mod shard;
#[cfg(test)]
mod tests;
mod topology;

use std::cell::Cell;
use std::sync::Arc;
use std::time::{Duration, Instant};

use broker::bytes::Undecodable;
use broker::id::{Index, Millis};
use broker::node::{Node, NodeConfig};
use store::{
    CheckedStore, Disk, Inspection, LogIndex, LogReplay, StoreError, StoreOptions,
    TranslatedMessage, Translation, WritePage,
};

use crate::{EngineError, EngineSettings, StartCheck, megabytes, node_config, restore};
pub(crate) use shard::is_old_state;
use topology::AddressIds;

/// The log reports the progress of a long upgrade this often.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Why a directory of f290469 cannot be translated.
#[derive(Debug, thiserror::Error)]
pub enum UpgradeError {
    #[error("{0}{remedy}", remedy = store_remedy(.0))]
    Store(#[from] StoreError),
    #[error("{0}; nothing was changed, and that release can still open it")]
    Undecodable(#[from] Undecodable),
    #[error(
        "its log or its index pages are damaged; `troika inspect DIR --repair` of that release rebuilds the pages"
    )]
    DamagedPages,
    #[error(
        "it was written with other values of broker.name and broker.cluster, equal instead of different or \
         the other way round; nothing was changed: start with the configuration that it had"
    )]
    OtherNames,
    /// A start would refuse the new files.
    #[error("{0}")]
    Refused(Box<EngineError>),
}

fn store_remedy(error: &StoreError) -> String {
    match error.is_full() {
        true => "; an upgrade needs as much free space as the directory uses".to_owned(),
        false => crate::error::remedy(error),
    }
}

/// Reads a data directory for a start, after an upgrade if it needs one. The caller holds its lock.
pub(crate) fn read(
    disk: Arc<dyn Disk>,
    options: StoreOptions,
    settings: &EngineSettings,
    check: Option<StartCheck<'_>>,
) -> Result<CheckedStore, EngineError> {
    let checked = CheckedStore::read(Arc::clone(&disk), options.clone())?;
    if !is_needed(checked.state(), checked.replay()) {
        return Ok(checked);
    }
    drop(checked);
    let source = inspect(&disk)?;
    if let Some(check) = check {
        let (node, _) = preview(&source, settings)?;
        check(node.topology()).map_err(EngineError::StartRefused)?;
    }
    run(&disk, &source, settings)?;
    drop(source);
    Ok(CheckedStore::read(disk, options)?)
}

/// Whether f290469 wrote the directory with this checkpoint and this log after it.
pub(crate) fn is_needed(state: Option<&[u8]>, replay: LogReplay) -> bool {
    match state {
        Some(state) => is_old_state(state),
        // Damage is reported by the replay that follows.
        None => replay
            .map_while(Result::ok)
            .find(|entry| !restore::node_facts(entry).is_empty())
            .is_some_and(|first| shard::are_first_old_facts(first.facts())),
    }
}

fn inspect(disk: &Arc<dyn Disk>) -> Result<Inspection, UpgradeError> {
    let mut source = store::inspect(Arc::clone(disk))?;
    match source.refusal.take() {
        Some(refusal) => Err(refusal.into()),
        None => Ok(source),
    }
}

fn run(
    disk: &Arc<dyn Disk>,
    source: &Inspection,
    settings: &EngineSettings,
) -> Result<(), UpgradeError> {
    let started = Instant::now();
    tracing::warn!(
        "the data directory has the format of release f290469 and is upgraded; that release cannot \
         open it afterwards"
    );
    for note in &source.notes {
        tracing::warn!("{note}");
    }
    let upgrade = FormatUpgrade::new(settings, Some(source));
    store::rewrite(disk, source, &upgrade)?;
    let seconds = started.elapsed().as_secs_f32();
    tracing::info!("data directory upgraded and verified in {seconds:.2} s");
    Ok(())
}

/// Restores the node as it would be after an upgrade, and counts the replayed entries. It reads no
/// page, so the sizes of bodies are estimates.
pub(crate) fn preview(
    source: &Inspection,
    settings: &EngineSettings,
) -> Result<(Node, u64), UpgradeError> {
    let upgrade = FormatUpgrade::new(settings, None);
    let config = NodeConfig {
        limits: settings.topology_limits,
        ..node_config()
    };
    let mut node = match source.checkpoint() {
        Some(checkpoint) => {
            let state = upgrade.state(&checkpoint.state, &mut |_, _| Ok(()))?;
            Node::restore(config, &state)?
        }
        None => Node::new(config),
    };
    let mut replayed = 0;
    for entry in source.replay() {
        let entry = entry?;
        let translate = |head: store::RecordHead<'_>| {
            upgrade.message(head.meta, entry.record(head.slot).unwrap_or_default())
        };
        let messages: Vec<_> = entry.heads().map(translate).collect::<Result<_, _>>()?;
        let metas = messages.iter();
        let mut metas = metas.map(|message| (message.record.len() as u32, &*message.meta));
        let facts = upgrade.facts(entry.index(), entry.facts())?;
        let (index, time) = (Index(entry.index().number()), Millis(entry.time().0));
        node.replay(index, time, &mut metas, &facts)?;
        replayed += 1;
    }
    Ok((node, replayed))
}

/// A record of f290469 in the present format.
pub(crate) fn record(old: &[u8]) -> Result<Vec<u8>, Undecodable> {
    Ok(message::encode(&message::decode(old)?)?.0)
}

/// The translation from the format of f290469.
struct FormatUpgrade<'a> {
    ids: AddressIds,
    /// Has the pages and the records to which index entries refer. With `None` they are not read,
    /// and index entries keep their sizes.
    source: Option<&'a Inspection>,
    reported: Cell<Instant>,
}

impl<'a> FormatUpgrade<'a> {
    fn new(settings: &EngineSettings, source: Option<&'a Inspection>) -> FormatUpgrade<'a> {
        FormatUpgrade {
            ids: AddressIds::new(settings),
            source,
            reported: Cell::new(Instant::now()),
        }
    }
}

impl Translation for FormatUpgrade<'_> {
    type Error = UpgradeError;

    fn message(&self, meta: &[u8], record: &[u8]) -> Result<TranslatedMessage, UpgradeError> {
        let old = message::decode(record)?;
        let (record, summary) = message::encode(&old)?;
        let head = message::head(meta, summary, &self.ids)?;
        // A preview may lack the configuration, and can do no harm.
        if self.source.is_some() && !self.ids.fit(old.envelope.address, &head) {
            return Err(UpgradeError::OtherNames);
        }
        let mut meta = Vec::new();
        head.encode_meta(&mut meta);
        Ok(TranslatedMessage { meta, record })
    }

    fn facts(&self, index: LogIndex, facts: &[u8]) -> Result<Vec<u8>, UpgradeError> {
        shard::facts(self, index, facts)
    }

    fn state(&self, state: &[u8], write_page: &mut WritePage<'_>) -> Result<Vec<u8>, UpgradeError> {
        shard::state(self, state, write_page)
    }

    /// Restores a node from the new files, as a start does.
    fn verify(&self, draft: &Inspection) -> Result<(), UpgradeError> {
        let restored = restore::inspected(draft).map(drop);
        restored.map_err(|error| UpgradeError::Refused(Box::new(error)))
    }

    fn progress(&self, bytes_done: u64, bytes_total: u64) {
        if self.reported.get().elapsed() >= PROGRESS_INTERVAL {
            let (done, total) = (megabytes(bytes_done), megabytes(bytes_total));
            tracing::info!("upgrading the data directory: {done} of {total}");
            self.reported.set(Instant::now());
        }
    }
}
