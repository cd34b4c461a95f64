//! `troika inspect DIR`: inspects a data directory while no broker uses it.
//!
//! It verifies every checksum and lists checkpoints, segments, queues and partitions. If a broker
//! would refuse to start, or stop later, it prints the broker's own error and what may be lost. It
//! changes nothing without `--repair`, which rebuilds index pages from the log after a
//! confirmation.
//!
//! Caveat: in a directory of release f290469, the names of RocketMQ's own topics depend on the
//! configuration; use `--config` if the broker has one.

mod consequences;
mod listing;
mod verify;

use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use clap::Args;
use config::ServerConfig;
use engine::offline::OfflineDataDir;
use engine::{EngineError, offline};
use terminal::say::say;

/// Check the data directory of a stopped server
#[derive(Args)]
pub struct InspectOptions {
    /// The data directory [default: from the configuration, or troika-data]
    #[arg(value_name = "DIR")]
    dir: Option<PathBuf>,
    /// The server's configuration file [default: troika.toml here, else the installed one]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// List only; do not read all files to verify their checksums
    #[arg(long)]
    quick: bool,
    /// Rebuild damaged index pages from the log
    #[arg(long)]
    repair: bool,
    /// Do not ask before repairing
    #[arg(long, requires = "repair")]
    yes: bool,
}

pub fn inspect(options: &InspectOptions) -> Result<(), String> {
    let config = match options {
        // The configuration of an installed server is secret, and not needed here.
        InspectOptions {
            dir: Some(_),
            config: None,
            repair: false,
            ..
        } => ServerConfig::default(),
        _ => cli::local_config::server_config(options.config.as_deref())?,
    };
    let dir = options.dir.as_deref().unwrap_or(&config.data_dir.0);
    let mut directory = OfflineDataDir::open(dir).map_err(words)?;
    listing::head(dir, &directory);
    let needs_upgrade = directory.needs_upgrade();
    if needs_upgrade {
        say!("at a start: the format of release f290469 is upgraded");
    }
    let checked = match options.quick {
        true => verify::known_damage(&directory),
        false => verify::verify(&directory),
    };
    listing::files(&directory, &checked);
    let contents = directory.contents(&server::engine_settings(&config));
    let (contents, mut refusal) = match contents {
        Ok(contents) => (contents, None),
        Err(fault) => (None, Some(fault)),
    };
    if let Some(contents) = &contents {
        listing::contents(contents);
    }
    let lost_pages = directory.has_lost_pages();
    let damaged = directory.damaged_pages().len();
    let needed = contents.is_some_and(|contents| {
        listing::damaged_pages(&contents);
        contents.damaged.iter().any(|(owner, _)| owner.is_some())
    });
    if let Some(of_store) = directory.take_refusal() {
        refusal = Some(of_store);
    }
    let is_refused = refusal.is_some();
    match refusal {
        Some(fault) => {
            let lost = consequences::consequences(&fault, &directory);
            say!(
                "\nthe server would refuse to start here:\n  {}",
                fault.within(dir)
            );
            say!("what may be lost: {lost}");
        }
        None if needs_upgrade && damaged > 0 => say!("\nthe server cannot upgrade a damaged index"),
        None if needed => say!(
            "\nthe server starts here, but stops when it first needs a damaged page, \
             after each start"
        ),
        None => {}
    }
    drop(directory);
    if lost_pages || damaged > 0 {
        if needs_upgrade {
            return Err(words(engine::UpgradeError::DamagedPages.into()));
        }
        if options.repair {
            return repair(dir, &config, options, lost_pages);
        }
        if !offline::is_member(dir) {
            let dir = dir.display();
            say!("\nthe index can be rebuilt: troika inspect {dir} --repair");
        }
    }
    match (is_refused, checked.damages.max(damaged)) {
        (true, _) if options.repair => {
            Err("this cannot be repaired: only index pages can be rebuilt".into())
        }
        (true, _) => Err("the server would refuse to start here".into()),
        (false, 0) => {
            if options.repair {
                say!("\nnothing needs to be repaired");
            }
            Ok(())
        }
        (false, damages) => Err(format!("{damages} damaged places")),
    }
}

fn words(fault: EngineError) -> String {
    fault.to_string()
}

fn repair(
    dir: &Path,
    config: &ServerConfig,
    options: &InspectOptions,
    lost_pages: bool,
) -> Result<(), String> {
    let which = match lost_pages {
        true => "every page",
        false => "the damaged pages",
    };
    say!(
        "\nThis rebuilds {which} of the index. The current page file, if there is one, is kept as
pages.damaged, or pages.damaged-2 and so on."
    );
    say!(
        "The messages in the log are not changed. If the log no longer has all entries of a page, all
remaining messages of the page are delivered again, even settled ones. Messages that do not fit
into their old positions go to the end of the queue."
    );
    if !options.yes && !confirm()? {
        return Err("nothing was changed".into());
    }
    let repaired = offline::repair(dir, &server::engine_settings(config)).map_err(words)?;
    let rebuilt = repaired.pages;
    if let Some(kept) = repaired.backup_name {
        say!("the old page file is kept: {kept}");
    }
    say!(
        "rebuilt pages: {}, exactly restored: {}, messages on the others: {}",
        rebuilt.pages,
        rebuilt.exact,
        rebuilt.incomplete
    );
    if let messages @ 1.. = rebuilt.lost_history {
        say!("settled messages that were dropped from histories: {messages}");
    }
    let is_exact = rebuilt.exact == rebuilt.pages;
    match repaired.skipped {
        0 => {}
        places if is_exact => {
            say!("damaged places of the log: {places}; no page needed them");
        }
        places => {
            say!("damaged places of the log: {places}; they were skipped");
        }
    }
    if rebuilt.lost > 0 {
        return Err(format!(
            "at least {} messages are no longer in the log",
            rebuilt.lost
        ));
    }
    if repaired.skipped > 0 && !is_exact {
        return Err("messages in damaged places of the log may be missing".into());
    }
    Ok(())
}

pub fn confirm() -> Result<bool, String> {
    if !std::io::stdin().is_terminal() {
        return Err("cannot ask for confirmation without a terminal: use --yes".into());
    }
    cli::consent::agrees("Continue?")
}
