//! Measures backup and restore beside `cp` with a sync, their memory, and the bytes of a second backup. Each row has
//! its goal, and says whether it is met.
//!
//! Caveats: it needs three times the largest size on the checkout's disk, and the server is idle. All programs read
//! from the page cache as far as the files fit into it.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use conformance::toolchain::{self, ScenarioNeed, quiet, system};

use super::report::{self, shown};
use super::space::server::{SpaceQueue, SpaceServer};
use super::{BenchAmount, BenchPlan, BenchSubject};
use crate::peers::brokers::troika_binary;

const SIZES_BYTES: [u64; 2] = [500_000_000, 5_000_000_000];
const QUEUE: SpaceQueue = SpaceQueue {
    name: "orders",
    message_bytes: 4096,
};
const SEGMENT_BYTES: u64 = 64 << 20;
const TIME_RATIO_MAX: f64 = 1.5;
/// For ten times the size.
const MEMORY_RATIO_MAX: f64 = 1.25;

/// A title, a script in which `$0` is the program, and what is deleted before it, its own output too. The reference is
/// the last one.
#[rustfmt::skip]
const JOBS: [(&str, &str, &str); 5] = [
    ("backup to an archive", r#""$0" backup - --data-dir data > archive"#, "archive monday copy"),
    ("restore from an archive", r#""$0" restore archive --data-dir copy"#, "copy"),
    ("backup to a directory", r#""$0" backup monday --data-dir data"#, "archive monday copy"),
    ("restore from a directory", r#""$0" restore monday --data-dir copy"#, "copy"),
    ("`cp` with a sync", "cp -r --reflink=never monday copy && find copy -exec sync {} +", "copy"),
];

#[derive(Clone, Copy)]
struct JobCost {
    seconds: f64,
    peak_bytes: u64,
}

pub fn run(plan: &BenchPlan) -> Result<(), String> {
    toolchain::prepare(&[ScenarioNeed::Namespaces, ScenarioNeed::Tool(system::TIME)])?;
    let troika = &troika_binary(plan.troika.as_deref())?;
    let sizes = match plan.amount {
        BenchAmount::Quick => &SIZES_BYTES[..1],
        BenchAmount::Million | BenchAmount::Long => &SIZES_BYTES,
    };
    let (method, message_bytes) = (report::method(plan), QUEUE.message_bytes);
    let mut table = format!(
        "{method}. Messages have {message_bytes} bytes.\n\n| | measured | goal | met |\n|---|---|---|---|\n"
    );
    let measure = |bytes: &u64| measure(troika, *bytes, plan.rounds, &mut table);
    if let [small, large] = sizes.iter().map(measure).collect::<Result<Vec<_>, _>>()?[..] {
        let ratio = large as f64 / small as f64;
        let measured = format!("{} MB, then {} MB", megabytes(small), megabytes(large));
        let goal = format!("at most {MEMORY_RATIO_MAX} ×");
        let title = "peak memory, at ten times the size";
        table += &row(title, &measured, &goal, ratio <= MEMORY_RATIO_MAX);
    }
    report::publish(BenchSubject::Backup, &table, plan)
}

/// Adds the rows of one size, and returns the most memory that a command has taken.
fn measure(troika: &Path, bytes: u64, rounds: usize, table: &mut String) -> Result<u64, String> {
    let server = SpaceServer::start(troika, None)?;
    let fill = |bytes: u64| {
        let options = format!("--fill {}", bytes / QUEUE.message_bytes);
        quiet(&mut server.generator(QUEUE, &options))
    };
    let dir = &server.disk_dir();
    let run = |script: &str, deleted: &str| {
        // Deleting is work for the disk, too, and must not fall into the measurement.
        timed(troika, dir, &format!("rm -rf {deleted} && sync ."))?;
        timed(troika, dir, script)
    };
    fill(bytes)?;
    let mut costs = JOBS.map(|_| Vec::new());
    for _ in 0..rounds {
        for ((_, script, deleted), costs) in JOBS.iter().zip(&mut costs) {
            // In a virtual machine, memory that has been unused for seconds is several times slower to fill.
            // So each job gets the memory of its own rehearsal.
            run(script, deleted)?;
            costs.push(run(script, deleted)?);
        }
    }
    let [own @ .., reference] = costs.map(|costs| summary(&costs));
    let size = format!("{} GB", bytes as f64 / 1e9);
    let ([.., (title, ..)], seconds) = (JOBS, reference.seconds);
    *table += &format!("| {title}, {size} | {seconds:.2} s | | |\n");
    for ((title, ..), cost) in JOBS.iter().zip(own) {
        let (seconds, peak) = (cost.seconds, megabytes(cost.peak_bytes));
        let ratio = seconds / reference.seconds;
        *table += &row(
            &format!("{title}, {size}"),
            &format!("{seconds:.2} s, {ratio:.2} ×, {peak} MB of memory"),
            &format!("at most {TIME_RATIO_MAX} ×"),
            ratio <= TIME_RATIO_MAX,
        );
    }
    fill(bytes / 20)?;
    let script = r#""$0" backup tuesday --since monday --data-dir data"#;
    let second = run(script, "copy")?;
    let files = files(&dir.join("tuesday"));
    let whole_bytes: u64 = files.iter().map(fs::Metadata::len).sum();
    let unshared = files.iter().filter(|file| file.nlink() == 1);
    let new_bytes: u64 = unshared.map(fs::Metadata::len).sum();
    let goal_bytes = whole_bytes / 10 + SEGMENT_BYTES;
    let [new, whole, goal] = [new_bytes, whole_bytes, goal_bytes].map(megabytes);
    *table += &row(
        &format!("a second backup after 5 % more messages, {size}"),
        &format!("{new} of {whole} MB, {:.2} s", second.seconds),
        &format!("at most {goal} MB"),
        new_bytes <= goal_bytes,
    );
    let peaks = own.iter().map(|cost| cost.peak_bytes);
    Ok(peaks.fold(second.peak_bytes, u64::max))
}

fn timed(troika: &Path, dir: &Path, script: &str) -> Result<JobCost, String> {
    let mut command = Command::new("time");
    command.args(["-f", "%M", "-o", "peak", "sh", "-c", script]);
    let began = Instant::now();
    quiet(command.arg(troika).current_dir(dir))?;
    let seconds = began.elapsed().as_secs_f64();
    let text = fs::read_to_string(dir.join("peak")).unwrap_or_default();
    let kilobytes = text.trim().parse::<u64>();
    let kilobytes = kilobytes.map_err(|_| format!("`time` has reported {text:?}"))?;
    Ok(JobCost {
        seconds,
        peak_bytes: kilobytes << 10,
    })
}

/// The median time and the highest memory.
fn summary(costs: &[JobCost]) -> JobCost {
    let mut seconds = Vec::from_iter(costs.iter().map(|cost| cost.seconds));
    seconds.sort_by(f64::total_cmp);
    JobCost {
        seconds: seconds[seconds.len() / 2],
        peak_bytes: costs.iter().map(|it| it.peak_bytes).max().unwrap_or(0),
    }
}

fn files(backup: &Path) -> Vec<fs::Metadata> {
    let folders = [backup.to_owned(), backup.join("log")].into_iter();
    let entries = folders.flat_map(fs::read_dir).flatten().flatten();
    let all = entries.flat_map(|entry| entry.metadata());
    all.filter(fs::Metadata::is_file).collect()
}

fn megabytes(bytes: u64) -> String {
    shown(bytes as f64 / 1e6)
}

fn row(title: &str, measured: &str, goal: &str, is_met: bool) -> String {
    let verdict = if is_met { "yes" } else { "**no**" };
    format!("| {title} | {measured} | {goal} | {verdict} |\n")
}
