//! Restores one queue, topic or virtual host into the running server.
//!
//! The command [selects](selection) the objects in the backup, says what it will do, creates what is missing, and
//! [copies](copy) the messages of each source. The server decides which of them it lacks, and logs the progress with
//! them. So the command keeps no state, and can be repeated.
//!
//! Of the folder that a member has kept after a take-over, only the messages that its successor lacks are restored.

mod copy;
mod link;
mod listing;
mod room;
mod selection;
mod source;
mod steps;

use std::collections::BTreeSet;
use std::env::temp_dir;
use std::path::Path;

use api::restore::{
    DEFINITIONS_MAX, DefinitionOutcome, RestoreRequest, RestoreTarget, RestoredDefinitions,
};
use broker::id::Index;
use clap::builder::NonEmptyStringValueParser;
use clap::{ArgGroup, Args};
use cli::ServerOptions;
use cli::consent::{agrees, has_person};
use cli::failure::CommandFailure;
use engine::backup_reader::BackupReader;
use indicatif::HumanBytes;
use joining::KeptParting;
use store::ReadOnlyDisk;
use terminal::say::{complain, say};

use super::directory_writer::SpaceCheck;
use super::error::{BackupError, store_error};
use super::progress::Progress;
use super::source::OpenSource;
use copy::{CopiedMessages, MessageCopy};
use link::ServerLink;
use room::DiskRoom;
use selection::{BackupPart, PartDefinition, topic_label};
use source::MessageSource;

/// The plan names this many objects of each step, unless it is a dry run.
const LISTED_MAX: usize = 20;

#[derive(Args)]
#[command(group = ArgGroup::new("part").multiple(true).conflicts_with_all(["replace", "hold"]))]
pub struct PartOptions {
    /// Restore only this queue or stream, into the running server
    #[arg(long, value_name = "NAME", group = "part")]
    queue: Vec<String>,
    /// Restore only this RocketMQ topic, into the running server
    #[arg(long, value_name = "NAME", group = "part", conflicts_with = "queue")]
    topic: Vec<String>,
    /// Restore only this virtual host, into the running server. With --queue or --topic: their virtual host
    #[arg(long, value_name = "NAME", group = "part")]
    vhost: Vec<String>,
    /// Give the queue, topic or virtual host this name
    #[arg(long = "as", value_name = "NAME", requires = "part", value_parser = NonEmptyStringValueParser::new())]
    new_name: Vec<String>,
    /// Fill empty queues again that an earlier restore has filled
    #[arg(long, requires = "part")]
    again: bool,
    /// Succeed although offsets or messages stay out that no repetition can restore
    #[arg(long, requires = "part")]
    partial: bool,
    /// Only say what the restore of a queue, topic or virtual host would do
    #[arg(long, requires = "part")]
    dry_run: bool,
    /// Only list the messages of the queue, topic or virtual host; this needs no server
    #[arg(long, requires = "part", conflicts_with_all = ["dry_run", "again", "new_name"])]
    list: bool,
    /// Do not ask for confirmation on a terminal
    #[arg(long, short, requires = "part")]
    yes: bool,
}

impl PartOptions {
    pub fn is_chosen(&self) -> bool {
        !(self.queue.is_empty() && self.topic.is_empty() && self.vhost.is_empty())
    }

    /// The names are lists, because the parser would otherwise keep only the last of several.
    fn check_single(&self) -> Result<(), BackupError> {
        let lists = [&self.queue, &self.topic, &self.vhost, &self.new_name];
        if lists.iter().all(|names| names.len() <= 1) {
            return Ok(());
        }
        let text =
            "--queue, --topic, --vhost and --as take one name each; run one command for each name";
        Err(BackupError::Usage(text))
    }
}

pub fn restore(
    backup: &Path,
    open: OpenSource,
    space: SpaceCheck,
    server: &ServerOptions,
    options: &PartOptions,
) -> Result<(), CommandFailure> {
    options.check_single()?;
    let link = (!options.list)
        .then(|| ServerLink::open(server))
        .transpose()?;
    // An archive is not unpacked in the data directory, where it could raise the disk alarm.
    let opened =
        open(backup).and_then(|it| it.open_read_only(&temp_dir(), space, &Progress::start()));
    let opened = opened?;
    let reader = open_reader(opened.dir())?;
    let part = BackupPart::select(&reader, options)?;
    let Some(link) = link else {
        return Ok(listing::print(&reader, &part.sources)?);
    };
    if reader.is_narrowed() {
        say!("this data was kept after a take-over: only the messages that came after that count");
    }
    let missing_bytes = say_plan(&link, &part, options)?;
    let mut room = DiskRoom::new(&link);
    room.check(missing_bytes)
        .map_err(|why| format!("nothing was changed: {why}"))?;
    if options.dry_run {
        say!("nothing was changed");
        return Ok(());
    }
    if !options.yes && has_person() && !agrees("Restore?")? {
        return Err("nothing was changed".to_owned().into());
    }
    let total = execute(&link, room, &reader, &part, options)?;
    if total.incomplete > 0 {
        return Err("the restore is incomplete".to_owned().into());
    }
    let lacking = lacking(&link, &part, &total);
    if options.partial || lacking.is_empty() {
        return Ok(());
    }
    Err(format!(
        "the server still lacks\n  {}\n--partial accepts that",
        lacking.join("\n  ")
    )
    .into())
}

/// What the backup has, and the server lacks after a restore without faults.
fn lacking(link: &ServerLink<'_>, part: &BackupPart, total: &CopiedMessages) -> Vec<String> {
    let mut lines = Vec::from_iter(part.unrestorable.iter().cloned());
    let offsets = total.without_offsets.iter();
    lines.extend(offsets.map(|label| format!("the consumers' offsets in {label}")));
    for (queue, earlier) in &total.earlier_by_queue {
        let length = link.queue_length(&part.vhost, queue).unwrap_or(0);
        if let gone @ 1.. = earlier.saturating_sub(length) {
            lines.push(format!(
                "at least {} of queue \"{queue}\", which an earlier restore has handled and which were consumed or \
                 removed since; --again fills an empty queue, and --as another one",
                count(gone)
            ));
        }
    }
    lines
}

fn open_reader(dir: &Path) -> Result<BackupReader, BackupError> {
    let mut reader = BackupReader::open(dir)?;
    if let Some(kept) = KeptParting::read(&ReadOnlyDisk::new(dir)).map_err(store_error(dir))? {
        // All members of the old cluster have the same messages, so a second folder doubles none.
        reader.narrow(kept.cluster, Index(kept.first_own));
    }
    Ok(reader)
}

/// Returns the size of the messages whose queue or topic does not exist. The server lacks at least those.
fn say_plan(
    link: &ServerLink<'_>,
    part: &BackupPart,
    options: &PartOptions,
) -> Result<u64, CommandFailure> {
    let (mut created, mut existing, mut notes) = (Vec::new(), 0, part.notes.clone());
    let is_missing = |(_, outcome): (_, DefinitionOutcome)| outcome == DefinitionOutcome::Created;
    if ask(link, part, &part.needed, RestoreRequest::Preview)?
        .into_iter()
        .any(is_missing)
    {
        let vhost = &part.vhost;
        let text =
            format!("the server has no virtual host \"{vhost}\"; add it, or restore all of it");
        return Err(text.into());
    }
    let mut missing = BTreeSet::new();
    let no_right = "a restore brings back no user and no right";
    let no_loss = "it would apply to queues that exist, and could drop their messages";
    for (definitions, why_withheld) in [
        (&part.namespace, no_right),
        (&part.policies, no_loss),
        (&part.first, no_right),
        (&part.last, no_right),
    ] {
        for (label, outcome) in ask(link, part, definitions, RestoreRequest::Preview)? {
            match outcome {
                DefinitionOutcome::Created => {
                    created.push(format!("create {label}"));
                    missing.insert(label);
                }
                DefinitionOutcome::Exists => existing += 1,
                DefinitionOutcome::Withheld => {
                    notes.insert(format!("{label}: {why_withheld}"));
                }
                DefinitionOutcome::Refused(why) => return Err(why.into()),
            }
        }
    }
    let sources = part.sources.iter().filter(|source| source.messages > 0);
    let copied = sources.map(|source| {
        let (messages, bytes) = (count(source.messages), HumanBytes(source.bytes));
        format!(
            "add to {} what it lacks of {messages} (about {bytes})",
            source.label
        )
    });
    say!("restoring {} into the running server will", part.label);
    let listed_max = if options.dry_run {
        usize::MAX
    } else {
        LISTED_MAX
    };
    for steps in [created, copied.collect()] {
        steps
            .iter()
            .take(listed_max)
            .for_each(|step| say!("  {step}"));
        if let more @ 1.. = steps.len().saturating_sub(listed_max) {
            say!("  do the same for {more} more, which --dry-run lists");
        }
    }
    if existing > 0 {
        say!("  leave the definitions that exist as they are: {existing}");
    }
    if part.sources.iter().any(|source| source.messages > 0) {
        say!("  bring back also the messages that were consumed after the backup");
    } else {
        say!("  add no messages: the backup has none");
    }
    if !notes.is_empty() {
        say!("not restored:");
        notes.iter().for_each(|note| say!("  {note}"));
    }
    let is_missing = |source: &&MessageSource| match &source.transfer.target {
        RestoreTarget::Queue(_) => missing.contains(&*source.label),
        RestoreTarget::Partition { topic, .. } => missing.contains(&*topic_label(topic)),
        RestoreTarget::Retained(_) | RestoreTarget::Delayed(_) => false,
    };
    Ok(part
        .sources
        .iter()
        .filter(is_missing)
        .map(|it| it.bytes)
        .sum())
}

/// A refused definition counts as an incomplete source.
fn execute<'l>(
    link: &'l ServerLink<'l>,
    room: DiskRoom<'l>,
    reader: &BackupReader,
    part: &BackupPart,
    options: &PartOptions,
) -> Result<CopiedMessages, CommandFailure> {
    let refusals = define(link, part, &part.namespace)?
        + define(link, part, &part.policies)?
        + define(link, part, &part.first)?;
    let progress = Progress::start();
    progress.step(
        "restoring",
        Some(part.sources.iter().map(|it| it.bytes).sum()),
    );
    let copy = MessageCopy {
        link,
        room,
        reader,
        progress: &progress,
        again: options.again,
        total: CopiedMessages::default(),
    };
    let mut total = copy.run(&part.sources)?;
    drop(progress);
    total.incomplete +=
        refusals + define(link, part, &part.last)? + define(link, part, &part.openings)?;
    say_result(&total);
    Ok(total)
}

fn say_result(total: &CopiedMessages) {
    say!("restored {}", count(total.restored));
    for (messages, why) in [
        (total.present, "the server still has"),
        (total.expired, "expired after the backup"),
        (total.damaged, "the backup cannot read"),
        (
            total.earlier,
            "an earlier restore has handled; --again repeats that for an empty queue",
        ),
    ] {
        if messages > 0 {
            say!("left out {} that {why}", count(messages));
        }
    }
    for label in &total.without_offsets {
        say!(
            "not restored: the consumers' offsets in {label}, whose messages now have other offsets"
        );
    }
}

/// Returns the number of refusals.
fn define(
    link: &ServerLink<'_>,
    part: &BackupPart,
    definitions: &[PartDefinition],
) -> Result<usize, CommandFailure> {
    let mut refusals = 0;
    for (label, outcome) in ask(link, part, definitions, RestoreRequest::Define)? {
        if let DefinitionOutcome::Refused(why) = outcome {
            complain(format_args!("{label}: {why}"));
            refusals += 1;
        }
    }
    Ok(refusals)
}

/// Returns the label and the outcome of each definition.
fn ask<'p>(
    link: &ServerLink<'_>,
    part: &BackupPart,
    definitions: &'p [PartDefinition],
    request: fn(RestoredDefinitions) -> RestoreRequest,
) -> Result<Vec<(&'p str, DefinitionOutcome)>, CommandFailure> {
    let mut outcomes = Vec::new();
    for chunk in definitions.chunks(DEFINITIONS_MAX) {
        let answered: Vec<DefinitionOutcome> = link.ask(&[request(RestoredDefinitions {
            vhost: part.vhost.clone(),
            definitions: chunk.iter().map(|it| it.definition.clone()).collect(),
        })])?;
        outcomes.extend(chunk.iter().map(|it| &*it.label).zip(answered));
    }
    Ok(outcomes)
}

fn count(messages: u64) -> String {
    match messages {
        1 => "1 message".to_owned(),
        _ => format!("{messages} messages"),
    }
}
