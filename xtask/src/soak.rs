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
                        [--io-threads on|off|auto] [--troika FILE]";

pub const HELP: &str =
    "soak    months of traffic, bursts and faults in minutes, on small disks; draws them in target/soak
        --days N     simulated days (365)
        --seed N     repeats the incidents of an earlier run
        --layout X   only one node, or only three
        --io-threads the mode of the servers (auto)
        --troika F   an existing binary instead of a new release build";

const LAYOUTS: [(&str, SoakLayout); 2] = [
    ("single", SoakLayout::Single),
    ("cluster", SoakLayout::Cluster),
];
const DISK_MEGABYTES: u64 = 400;

pub fn run(words: &[&str]) -> Result<(), String> {
    let (mut days, mut seed) = (365, random::new_seed());
    let (mut layouts, mut given) = (LAYOUTS.to_vec(), None);
    let mut io_threads = IoThreads::Auto;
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
    let binary = troika_binary(given.as_deref())?;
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
