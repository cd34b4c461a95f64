//! Runs the phases of a test run, and records the wall time, CPU time and outcome of each.
//!
//! Phases run side by side, so the CPU time of this process's children cannot tell them apart. A shell
//! around each command reports that of the command.
//!
//! Caveat: a process that outlives its parent is not counted.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use conformance::toolchain::CANNOT_RUN;

use crate::root;

/// Separates the output of a command from that of `times`.
const MARK: &str = "times of the command:";

/// An error shows so many words of its command, which may name a thousand tests.
const SHOWN_WORDS_MAX: usize = 8;

/// Who gets the processor when phases compete for it.
#[derive(Clone, Copy)]
pub enum PhasePriority {
    /// Tests, and what they wait for.
    Normal,
    /// Work that nothing waits for. It gets the time in which tests wait, and a third of another program's share.
    /// With less, it would hardly advance on a machine that has other work.
    Low,
}

/// One running phase.
pub struct TestPhase {
    priority: PhasePriority,
    cpu: Mutex<Duration>,
    prevented: Mutex<BTreeSet<String>>,
}

impl TestPhase {
    /// A command that runs in the root of the checkout, for [`TestPhase::read`].
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let niceness = match self.priority {
            PhasePriority::Normal => 0,
            PhasePriority::Low => 5,
        };
        let script =
            format!("nice -n {niceness} \"$@\" 2>&1; ended=$?; echo '{MARK}'; times; exit $ended");
        let mut command = Command::new("sh");
        command.args(["-c", &script, "sh"]).arg(program);
        command.current_dir(root()).stdin(Stdio::null());
        command
    }

    /// Whether the machine could run all its tests so far.
    pub fn is_whole(&self) -> bool {
        self.prevented.lock().expect("no panic").is_empty()
    }

    /// Runs a program and shows its output.
    pub fn show(&self, program: impl AsRef<OsStr>, words: &[&str]) -> Result<(), String> {
        self.read(self.command(program).args(words), |line| println!("{line}"))
    }

    /// Runs a command from [`TestPhase::command`], and passes on each line of its output and errors.
    pub fn read(&self, command: &mut Command, each: impl FnMut(&str)) -> Result<(), String> {
        self.measure(command, each).map(drop)
    }

    /// As [`TestPhase::read`]. Returns the CPU time of the command.
    pub fn measure(
        &self,
        command: &mut Command,
        mut each: impl FnMut(&str),
    ) -> Result<Duration, String> {
        let words: Vec<_> = command
            .get_args()
            .skip(3)
            .take(SHOWN_WORDS_MAX)
            .map(OsStr::to_string_lossy)
            .collect();
        let shown = words.join(" ");
        let failed = |error| format!("{shown}: {error}");
        let mut child = command.stdout(Stdio::piped()).spawn().map_err(failed)?;
        let output = BufReader::new(child.stdout.take().expect("piped"));
        let lines = output.split(b'\n').map_while(Result::ok);
        let mut lines = lines.map(|line| String::from_utf8_lossy(&line).into_owned());
        for line in lines.by_ref() {
            let mut prevented = self.prevented.lock().expect("no panic");
            prevented.extend(prevented_test(&line).map(str::to_owned));
            drop(prevented);
            match line.strip_suffix(MARK) {
                None => each(&line),
                Some("") => break,
                Some(unfinished) => {
                    each(unfinished);
                    break;
                }
            }
        }
        // The first line is for the shell itself, the second for its children.
        let cpu = lines.nth(1).map_or(Duration::ZERO, |line| cpu_time(&line));
        *self.cpu.lock().expect("no panic") += cpu;
        match child.wait().map_err(failed)? {
            status if status.success() => Ok(cpu),
            status => Err(format!("{shown} ended with {status}")),
        }
    }
}

/// `NAME: REASON; REMEDY` of a test that this machine cannot run. Output of the Rust runner can precede it.
pub fn prevented_test(line: &str) -> Option<&str> {
    line.split_once(CANNOT_RUN).map(|(_, test)| test)
}

/// Adds user and system time: `1m2.50s 0m0.25s`.
fn cpu_time(line: &str) -> Duration {
    let seconds = |word: &str| {
        let (minutes, seconds) = word.strip_suffix('s')?.split_once('m')?;
        Some(minutes.parse::<f64>().ok()? * 60.0 + seconds.replace(',', ".").parse::<f64>().ok()?)
    };
    Duration::from_secs_f64(line.split_whitespace().filter_map(seconds).sum())
}

struct EndedPhase {
    name: &'static str,
    /// Since the start of the run.
    start: Duration,
    wall: Duration,
    cpu: Duration,
    has_passed: bool,
    prevented: BTreeSet<String>,
}

/// The phases of a run that have ended. After a failed one, the others run nevertheless.
pub struct TestPhases {
    start: Instant,
    ended: Mutex<Vec<EndedPhase>>,
}

impl TestPhases {
    pub fn new() -> TestPhases {
        TestPhases {
            start: Instant::now(),
            ended: Mutex::default(),
        }
    }

    /// Returns the result of `work`; `None` if it has failed.
    pub fn run<T>(
        &self,
        name: &'static str,
        priority: PhasePriority,
        work: impl FnOnce(&TestPhase) -> Result<T, String>,
    ) -> Option<T> {
        let start = self.start.elapsed();
        println!("== {name}");
        let phase = TestPhase {
            priority,
            cpu: Mutex::default(),
            prevented: Mutex::default(),
        };
        let outcome = work(&phase).inspect_err(|reason| println!("FAILED {name}: {reason}"));
        self.ended.lock().expect("no panic").push(EndedPhase {
            name,
            start,
            wall: self.start.elapsed() - start,
            cpu: phase.cpu.into_inner().expect("no panic"),
            has_passed: outcome.is_ok(),
            prevented: phase.prevented.into_inner().expect("no panic"),
        });
        outcome.ok()
    }

    pub fn print(&self) {
        let mut ended = self.ended.lock().expect("no panic");
        ended.sort_by_key(|phase| phase.start);
        let row = |name: &str, times: [Duration; 3]| {
            let [start, wall, cpu] = times.map(|time| time.as_secs_f64());
            println!("{start:7.1} s {wall:7.1} s {cpu:7.1} s  {name}");
        };
        println!("{:>9} {:>9} {:>9}  phase", "start", "wall", "CPU");
        for phase in ended.iter() {
            row(phase.name, [phase.start, phase.wall, phase.cpu]);
        }
        let cpu = ended.iter().map(|phase| phase.cpu).sum();
        row("all", [Duration::ZERO, self.start.elapsed(), cpu]);
    }

    pub fn failed(&self) -> Vec<&'static str> {
        let ended = self.ended.lock().expect("no panic");
        let failed = ended.iter().filter(|phase| !phase.has_passed);
        failed.map(|phase| phase.name).collect()
    }

    /// See [`prevented_test`].
    pub fn prevented(&self) -> Vec<String> {
        let ended = self.ended.lock().expect("no panic");
        ended
            .iter()
            .flat_map(|phase| phase.prevented.clone())
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_phase_counts_and_others_follow() {
        let phases = TestPhases::new();
        let run =
            |name, program| phases.run(name, PhasePriority::Low, |phase| phase.show(program, &[]));
        assert_eq!(run("packages", "false"), None);
        assert_eq!(run("lints", "no-such-program"), None);
        assert_eq!(run("scenarios", "true"), Some(()));
        assert_eq!(phases.failed(), ["packages", "lints"]);
    }

    #[test]
    fn tests_that_cannot_run_are_collected() {
        let said = "echo 'test a ... CANNOT RUN a: no Go; install it' >&2; echo 'test b ... ok'";
        let phases = TestPhases::new();
        phases.run("tests", PhasePriority::Normal, |phase| {
            phase.read(phase.command("sh").args(["-c", said]), |_| ())
        });
        assert_eq!(phases.prevented(), ["a: no Go; install it"]);
        assert!(phases.failed().is_empty());
    }

    #[test]
    fn a_phase_has_the_output_and_cpu_time_of_its_command() {
        let busy = "i=0; while [ $i -lt 50000 ]; do i=$((i+1)); done; echo a; echo b >&2; printf c";
        let (phases, mut lines) = (TestPhases::new(), Vec::new());
        phases.run("count", PhasePriority::Normal, |phase| {
            phase.read(phase.command("sh").args(["-c", busy]), |line| {
                lines.push(line.to_owned())
            })
        });
        assert_eq!(lines, ["a", "b", "c"]);
        assert!(phases.ended.lock().unwrap()[0].cpu > Duration::ZERO);
        assert_eq!(
            cpu_time("1m2.500000s 0m0,25s"),
            Duration::from_millis(62_750)
        );
    }
}
