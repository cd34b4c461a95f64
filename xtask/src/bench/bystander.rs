//! Runs the scenes in `tests/conformance/bystander`, in which one client does something big.
//!
//! `bystander` measures what a small client notices, beside RabbitMQ. `elections` plays the scenes on three nodes, and
//! fails if one causes an election.
//!
//! Caveats: each figure is a maximum from one run, so it needs a quiet machine. A stall is the processor time of the
//! deciding thread during one round trip. It can span several turns, and miss the 10 ms before the trip.

use std::fs;
use std::path::Path;

use conformance::toolchain::{self, ScenarioNeed};

use super::{BenchAmount, BenchPlan, BenchSubject, report};
use crate::peers::brokers::{guarded, troika_binary};
use crate::peers::{install, paths};

/// The brokers get their default ports, and end with the program.
const NAMESPACES: [&str; 5] = ["--net", "--pid", "--fork", "--kill-child", "--mount-proc"];
const START: &str = r#"ip link set lo up; exec python3 -B "$0" "$@""#;

pub fn run(subject: BenchSubject, plan: &BenchPlan) -> Result<(), String> {
    toolchain::prepare(&[ScenarioNeed::Namespaces])?;
    let (troika, runs) = (troika_binary(plan.troika.as_deref())?, paths::runs());
    fs::create_dir_all(&runs).map_err(|error| format!("{}: {error}", runs.display()))?;
    let scale = plan.scale.unwrap_or(match plan.amount {
        BenchAmount::Quick => 0.1,
        BenchAmount::Million | BenchAmount::Long => 1.0,
    });
    let mut scenes = guarded(Path::new("unshare"));
    scenes.args(NAMESPACES).args(["sh", "-ec", START]);
    scenes.arg(crate::root().join("tests/conformance/bystander/main.py"));
    scenes.arg(subject.name()).arg(troika).env("TMPDIR", runs);
    scenes.arg(format!("--scale={scale}"));
    scenes.args(plan.only.iter().map(|only| format!("--only={only}")));
    if subject == BenchSubject::Bystander {
        scenes.arg("--rabbitmq").arg(install::conda_rabbitmq()?);
        println!("Beside RabbitMQ {}.", install::CONDA_RABBITMQ);
    }
    println!("Scale {scale}, on {}.\n", report::machine());
    match scenes
        .status()
        .map_err(|error| format!("setpriv: {error}"))?
    {
        status if status.success() => Ok(()),
        status => Err(format!("the scenes have failed: {status}")),
    }
}
