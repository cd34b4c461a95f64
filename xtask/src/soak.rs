//! `cargo xtask soak`: the options of [`conformance::cluster::soak`].

use std::fs;
use std::path::PathBuf;
use std::time::Instant;

use conformance::cluster::soak::{CHART_FILE, SoakLayout, SoakPlan};
use conformance::io_threads::IoThreads;
use conformance::toolchain::rights;
use conformance::{process, random};

use crate::peers::brokers::troika_binary;

pub const USAGE: &str = "       cargo xtask soak [--days N] [--seed N] [--layout single|cluster]
                        [--io-threads 0|2|8|auto] [--troika FILE]";

pub const HELP: &str =
    "soak    months of traffic, bursts and faults in minutes, on small disks; draws them in target/soak
        --days N     simulated days (365)
        --seed N     repeats the incidents of an earlier run
        --layout X   only one node, or only three
        --io-threads their number in the servers (8)
        --troika F   an existing binary instead of a release build with the packages' allocator";

const LAYOUTS: [(&str, SoakLayout); 2] = [
    ("single", SoakLayout::Single),
    ("cluster", SoakLayout::Cluster),
];
const DISK_MEGABYTES: u64 = 400;

pub fn run(words: &[&str]) -> Result<(), String> {
    let (mut days, mut seed) = (365, random::new_seed());
    let (mut layouts, mut given) = (LAYOUTS.to_vec(), None);
    let mut io_threads = IoThreads::Eight;
    for option in words.chunks(2) {
        let wrong = || format!("wrong argument \"{}\"\n{USAGE}", option.join(" "));
        match *option {
            ["--days", value] => days = value.parse().map_err(|_| wrong())?,
            ["--seed", value] => seed = value.parse().map_err(|_| wrong())?,
            ["--layout", value] => {
                let named = LAYOUTS.into_iter().find(|(name, _)| *name == value);
                layouts = vec![named.ok_or_else(wrong)?];
            }
            ["--io-threads", value] => io_threads = IoThreads::parse(value)?,
            ["--troika", value] => given = Some(PathBuf::from(value)),
            _ => return Err(wrong()),
        }
    }
    rights::acquire()?;
    let binary = match given {
        Some(given) => troika_binary(Some(&given))?,
        None => build_with_packaged_allocator()?,
    };
    let mut verdict = Ok(());
    for (name, layout) in layouts {
        let dir = crate::target().join("soak").join(name);
        let _ = fs::remove_dir_all(&dir);
        fs::create_dir_all(&dir).map_err(|error| format!("{}: {error}", dir.display()))?;
        println!(
            "soak --layout {name} --days {days} --seed {seed} --io-threads {}; its steps are in {}/story",
            io_threads.word(),
            dir.display()
        );
        let plan = SoakPlan {
            layout,
            days,
            seed,
            disk_megabytes: DISK_MEGABYTES,
        };
        let began = Instant::now();
        let outcome = plan.run(&binary, &dir, io_threads);
        let [seconds, cpu] = [began.elapsed(), process::take_cpu_time()].map(|it| it.as_secs());
        match outcome {
            Ok(summary) => println!("ok ({seconds} s, CPU {cpu} s): {summary}"),
            Err(reason) => {
                println!("FAILED ({seconds} s) {reason}");
                verdict = Err("the soak has failed".into());
            }
        }
        if dir.join(CHART_FILE).exists() {
            println!("the drawing is {}", dir.join(CHART_FILE).display());
        }
    }
    verdict
}

/// The binary leaves cargo's directory, where it would pass for an ordinary release build.
fn build_with_packaged_allocator() -> Result<PathBuf, String> {
    crate::cargo(&[
        "build",
        "--quiet",
        "--release",
        "--package=troika",
        "--features=mimalloc",
    ])?;
    let (built, dir) = (
        crate::target().join("release/troika"),
        crate::target().join("soak"),
    );
    let binary = dir.join("troika");
    // A rename does nothing if both names are links to one file.
    let _ = fs::remove_file(&binary);
    fs::create_dir_all(&dir)
        .and_then(|()| fs::rename(&built, &binary))
        .map_err(|error| format!("{}: {error}", binary.display()))?;
    Ok(binary)
}
