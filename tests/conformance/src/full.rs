//! Rounds in which the disk or the memory becomes full under load from all front ends.
//! Publishers are blocked, consumers continue, publishers are unblocked when there is space, and at
//! the end no message is lost.
//!
//! Disk: publishers alone fill a small disk; then consumers empty it. Memory: a separate program
//! fills it with volatile messages, beside the publishers and consumers, and empties it again.

use std::path::Path;
use std::thread;
use std::time::Duration;

use crate::case::{ProgramLanguage, ScarceResource};
use crate::never_lose::BrokerLoad;
use crate::program::ProgramLaunch;
use crate::progress::{Confirmed, LoadRecords, wait_until, wait_while_changing};
use crate::server::ServerUnderTest;
use crate::toolchain::ScenarioNeed;

/// Publishers count as blocked after this time without a confirm.
const BLOCKED_TIME: Duration = Duration::from_secs(3);

/// The server logs this once when its disk has no space for messages.
const FULL: &str = "the disk is full";

const LOAD: BrokerLoad = BrokerLoad::Protocols;

/// Several times the confirms that fill the disk in one round.
const FILLING_CONFIRMS_MAX: usize = 100_000;

pub fn prerequisites(scarce: ScarceResource) -> Vec<ScenarioNeed> {
    let mut all = LOAD.prerequisites();
    if scarce == ScarceResource::Memory {
        all.push(ScenarioNeed::PythonPackages);
    }
    all
}

/// Runs the rounds and returns a summary.
pub fn run(
    server: &ServerUnderTest,
    dir: &Path,
    scarce: ScarceResource,
    rounds: u32,
    names: &str,
) -> Result<String, String> {
    let records = LOAD.records(dir)?;
    let mut publishers = LOAD.start(server, dir, names, &words(scarce))?;
    for round in 1..=rounds {
        let outcome = match scarce {
            ScarceResource::Disk => disk(server, dir, &records, names, round),
            ScarceResource::Memory => memory(server, dir, &records, names),
        };
        outcome.map_err(|reason| format!("round {round}: {reason}"))?;
    }
    for program in &mut publishers {
        program.send_line("stop");
    }
    // A blocked publisher has a message in flight, and ends only when there is space for it.
    consume_while(server, dir, &records, names, || {
        records.finish(&mut publishers)
    })?;
    records.finish(&mut LOAD.start(server, dir, names, &["mode=drain"])?)?;
    LOAD.check(&records)
}

fn words(scarce: ScarceResource) -> Vec<&'static str> {
    match scarce {
        ScarceResource::Disk => vec!["mode=publish", "pad=16000"],
        ScarceResource::Memory => vec!["mode=load"],
    }
}

fn disk(
    server: &ServerUnderTest,
    dir: &Path,
    records: &LoadRecords,
    names: &str,
    round: u32,
) -> Result<(), String> {
    let confirms = || Ok(records.confirmed()?.iter().sum::<usize>());
    let confirms_max = confirms()? + FILLING_CONFIRMS_MAX;
    wait_while_changing(FULL, confirms, |confirms| match *confirms > confirms_max {
        true => Err("the server confirms more than its disk holds".into()),
        false => Ok(server.log().matches(FULL).count() >= round as usize),
    })?;
    let resting = wait_until_blocked(records)?;
    consume_while(server, dir, records, names, || {
        records.wait_for_progress(&resting)
    })
}

fn consume_while(
    server: &ServerUnderTest,
    dir: &Path,
    records: &LoadRecords,
    names: &str,
    what: impl FnOnce() -> Result<(), String>,
) -> Result<(), String> {
    let mut consumers = LOAD.start(server, dir, names, &["mode=consume"])?;
    what()?;
    for program in &mut consumers {
        program.send_line("stop");
    }
    records.finish(&mut consumers)
}

fn memory(
    server: &ServerUnderTest,
    dir: &Path,
    records: &LoadRecords,
    names: &str,
) -> Result<(), String> {
    records.wait_for_progress(&records.confirmed()?)?;
    let mut hog = ProgramLaunch {
        language: ProgramLanguage::Python,
        program: "hog",
        set: "",
        arguments: Vec::new(),
        ports: server.ports(),
        standby: None,
        network: server.network(),
        run: names,
        dir,
    }
    .start()?;
    hog.until_ready()?;
    let resting = wait_until_blocked(records)?;
    hog.send_line("drain");
    if !hog.finish() {
        return Err(hog.tail());
    }
    records.wait_for_progress(&resting)
}

/// Waits until all publishers are blocked at the same time; returns their confirmed counts.
/// Messages in flight are confirmed first, and compaction frees space for a while.
fn wait_until_blocked(records: &LoadRecords) -> Result<Confirmed, String> {
    let mut last = records.confirmed()?;
    wait_until("every publisher is blocked", || {
        thread::sleep(BLOCKED_TIME);
        let before = std::mem::replace(&mut last, records.confirmed()?);
        Ok(before == last)
    })?;
    Ok(last)
}
