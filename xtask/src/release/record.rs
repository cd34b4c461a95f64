//! The outcome of each step so far. Its file is written before and after each step.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::iter;
use std::path::PathBuf;
use std::time::Duration;

use serde_json::{Value, json};

use super::in_path;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome {
    NotRun,
    Interrupted,
    Failed,
    CannotRun,
    Passed,
}

impl Outcome {
    pub fn name(self) -> &'static str {
        match self {
            Outcome::NotRun => "not run",
            Outcome::Interrupted => "interrupted",
            Outcome::Failed => "FAILED",
            Outcome::CannotRun => "cannot run here",
            Outcome::Passed => "passed",
        }
    }
}

pub struct Record {
    file: PathBuf,
    /// By their names.
    steps: Value,
}

impl Record {
    pub fn open(file: PathBuf) -> Result<Record, String> {
        let steps = Value::Null;
        let mut record = Record { file, steps };
        record.refresh().map(|()| record)
    }

    /// Reads what other runs have added.
    fn refresh(&mut self) -> Result<(), String> {
        let steps = match fs::read(&self.file) {
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(std::io::Error::from),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(json!({})),
            Err(error) => Err(error),
        };
        self.steps = steps.map_err(in_path(&self.file))?;
        Ok(())
    }

    pub fn outcome(&self, step: &str) -> Outcome {
        use Outcome::{CannotRun, Failed, Interrupted, NotRun, Passed};
        let mut all = [Interrupted, Failed, CannotRun, Passed].into_iter();
        (all.find(|it| self.steps[step]["outcome"] == it.name())).unwrap_or(NotRun)
    }

    pub fn forget(&mut self, step: &str) {
        self.steps[step] = Value::Null;
    }

    /// The commits of earlier attempts stay, since a run of tests keeps those that have passed.
    pub fn begin(&mut self, step: &str, commit: &str) -> Result<(), String> {
        let earlier = self.texts(step, "commits").filter(|it| *it != commit);
        let commits = Vec::from_iter(earlier.chain(iter::once(commit)));
        self.steps[step]["commits"] = json!(commits);
        self.steps[step]["outcome"] = Outcome::Interrupted.name().into();
        self.save(step)
    }

    /// `prevented` are its tests that this machine cannot run.
    pub fn end(
        &mut self,
        step: &str,
        outcome: Outcome,
        time: Duration,
        prevented: Vec<String>,
    ) -> Result<(), String> {
        self.steps[step]["seconds"] = (self.seconds(step) + time.as_secs()).into();
        self.steps[step]["outcome"] = outcome.name().into();
        self.steps[step]["prevented"] = prevented.into();
        self.save(step)
    }

    pub fn table<'a>(&self, steps: impl Iterator<Item = &'a str>) -> String {
        let mut table = String::from(
            "| step | outcome | commits | minutes | not run |\n|---|---|---|---:|---|\n",
        );
        let (mut passed, mut all) = (0, 0);
        for step in steps {
            let (outcome, minutes) = (self.outcome(step), (self.seconds(step) + 30) / 60);
            let [commits, prevented] = ["commits", "prevented"]
                .map(|field| Vec::from_iter(self.texts(step, field)).join(", "));
            let name = outcome.name();
            table += &format!("| {step} | {name} | {commits} | {minutes} | {prevented} |\n");
            (passed, all) = (passed + u32::from(outcome == Outcome::Passed), all + 1);
        }
        format!("{table}\n{passed} of {all} steps have passed")
    }

    fn seconds(&self, step: &str) -> u64 {
        self.steps[step]["seconds"].as_u64().unwrap_or(0)
    }

    fn texts(&self, step: &str, field: &str) -> impl Iterator<Item = &str> {
        let texts = self.steps[step][field].as_array().into_iter().flatten();
        texts.filter_map(Value::as_str)
    }

    /// Writes one step, and keeps what other runs have written. An interruption leaves the last whole file.
    fn save(&mut self, step: &str) -> Result<(), String> {
        let lock = self.file.with_extension("lock");
        let held = File::create(&lock).map_err(in_path(&lock))?;
        held.lock().map_err(in_path(&lock))?;
        let changed = self.steps[step].take();
        self.refresh()?;
        self.steps[step] = changed;
        let draft = self.file.with_extension("new");
        fs::write(&draft, format!("{:#}\n", self.steps))
            .and_then(|()| fs::rename(&draft, &self.file))
            .map_err(in_path(&self.file))
    }
}
