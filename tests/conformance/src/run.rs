//! Runs the scenarios in parallel, each against its own server, and counts the results.

use std::collections::{BTreeSet, VecDeque};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, mpsc};
use std::thread;
use std::time::Instant;

use crate::admission::CaseAdmission;
use crate::case::{Case, CaseKind, ClientLocation, ServerSetup};
use crate::full;
use crate::guides;
use crate::hostile;
use crate::io_threads::IoThreads;
use crate::jvm;
use crate::never_lose;
use crate::options::ConformanceOptions;
use crate::paths;
use crate::process;
use crate::program::{ProgramEvent, ProgramLaunch, RunningProgram, ends_a_step};
use crate::scenarios;
use crate::server::{self, ServerUnderTest, TroikaProcess};
use crate::stall;
use crate::suites::Authorities;
use crate::suites::memory_dir::MemoryDir;
use crate::tier::Tier;
use crate::toolchain::{self, PrerequisiteError, ScenarioNeed, rights};

#[derive(Default)]
pub struct CaseTotals {
    pub passed: u32,
    pub failed: u32,
    /// Those that this machine cannot run.
    pub prevented: u32,
}

/// The number of scenarios with kills and full resources that run in parallel. Each needs less than
/// one core.
const LOADED_JOBS: usize = 2;

/// The scenarios that the options select and that have not passed before, each with the mode of its servers.
pub fn chosen(options: &ConformanceOptions) -> VecDeque<Case> {
    let filter = options.filter.as_deref().unwrap_or_default();
    let mut cases = scenarios::cases();
    cases.retain(|case| {
        case.name == filter || (case.tier <= options.tier && case.name.contains(filter))
    });
    let passed = options.passed.names();
    cases.retain(|case| !passed.contains(&case.name));
    if options.peer.is_some() {
        return cases.into_iter().filter(Case::suits_peers).collect();
    }
    for case in &mut cases {
        let drawn = IoThreads::for_scenario(&case.name, options.tier.max(case.tier));
        case.io_threads = options.io_threads.unwrap_or(drawn);
    }
    cases.into()
}

/// Gets the rights and the tools for these scenarios. It may start this program again: see [`rights::acquire`].
fn prepare_machine(cases: &VecDeque<Case>) -> Result<(), String> {
    let needed: BTreeSet<ScenarioNeed> = cases.iter().flat_map(Case::prerequisites).collect();
    if needed.contains(&ScenarioNeed::Namespaces) {
        rights::acquire()?;
    }
    unless_obstacle(toolchain::install_tools(&needed))
}

/// Each scenario reports its obstacle when it is due.
fn unless_obstacle(outcome: Result<(), PrerequisiteError>) -> Result<(), String> {
    match outcome {
        Ok(()) | Err(PrerequisiteError::Obstacle(_)) => Ok(()),
        Err(PrerequisiteError::Failed(reason)) => Err(reason),
    }
}

/// Installs what the selected scenarios need, except for the packages of suites.
pub fn install(options: &ConformanceOptions) -> Result<(), String> {
    let cases = chosen(options);
    prepare_machine(&cases)?;
    let mut needs = cases.iter().map(Case::prerequisites);
    needs.try_for_each(|needed| unless_obstacle(toolchain::prepare(&needed)))
}

/// Runs all scenarios that the options select.
pub fn all(options: &ConformanceOptions) -> Result<CaseTotals, String> {
    let cases = chosen(options);
    if cases.is_empty() && options.passed.names().is_empty() {
        return Err("no scenario has such a name; --list shows them, and --long has more".into());
    }
    if options.list {
        for case in &cases {
            println!("{}", case.name);
        }
        return Ok(CaseTotals {
            passed: cases.len() as u32,
            ..CaseTotals::default()
        });
    }
    prepare_machine(&cases)?;
    if options.tier == Tier::Long && cases.iter().any(|case| case.is_through_follower) {
        println!("{}", scenarios::follower::left_out());
    }
    let binary = match &options.peer {
        Some(_) => PathBuf::new(),
        None => server::binary(options.troika.as_deref())?,
    };
    let (loaded, ordinary): (VecDeque<Case>, VecDeque<Case>) = cases
        .into_iter()
        .partition(|case| matches!(case.kind, CaseKind::NeverLose(_) | CaseKind::Full(_)));
    let total = loaded.len() + ordinary.len();
    let (suites, ordinary): (VecDeque<Case>, VecDeque<Case>) = ordinary
        .into_iter()
        .partition(|case| matches!(case.kind, CaseKind::Suite(_)));
    let runner = CaseRunner::new(options, binary, total);
    let (ready, installed) = mpsc::channel();
    thread::scope(|scope| {
        // The suites are large builds. They get the processor time that the other scenarios leave.
        scope.spawn(|| {
            toolchain::give_precedence();
            runner.install(suites, ready, |case| {
                toolchain::prepare(&case.prerequisites())?;
                Ok(case
                    .suite()
                    .map_or(Ok(()), |suite| suite.install().map(drop))?)
            });
        });
        // Their tests mostly wait.
        let runner = &runner;
        scope.spawn(move || {
            for case in installed {
                scope.spawn(move || runner.run(&case));
            }
        });
        match options.peer {
            // A load kills its server, and there is only one peer.
            Some(_) => {
                runner.side_by_side(options.jobs, ordinary);
                runner.side_by_side(1, loaded);
            }
            None => {
                scope.spawn(|| runner.side_by_side(options.jobs.min(LOADED_JOBS), loaded));
                runner.side_by_side(options.jobs, ordinary);
            }
        }
    });
    runner.finish()
}

/// Runs cases and counts their results.
struct CaseRunner<'a> {
    options: &'a ConformanceOptions,
    binary: PathBuf,
    /// The directory for the files of this run.
    dir: PathBuf,
    admission: CaseAdmission,
    total: usize,
    totals: Mutex<CaseTotals>,
}

impl CaseRunner<'_> {
    fn new(options: &ConformanceOptions, binary: PathBuf, total: usize) -> CaseRunner<'_> {
        let runs = paths::installed().join("run");
        CaseRunner {
            options,
            binary,
            dir: runs.join(std::process::id().to_string()),
            admission: CaseAdmission::new(stall::cores() + 1),
            total,
            totals: Mutex::default(),
        }
    }

    fn side_by_side(&self, jobs: usize, cases: VecDeque<Case>) {
        let cases = Mutex::new(cases);
        let next = || cases.lock().ok()?.pop_front();
        thread::scope(|scope| {
            for _ in 0..jobs {
                scope.spawn(|| {
                    while let Some(case) = next() {
                        self.run(&case);
                    }
                });
            }
        });
    }

    fn run(&self, case: &Case) {
        if let Err(error) = toolchain::prepare(&case.prerequisites()) {
            return self.count_unprepared(case, error);
        }
        self.admission.run(|| {
            let began = Instant::now();
            let verdict = one(self.options, &self.binary, &self.dir(case), case);
            if verdict.is_ok() {
                jvm::archive_classes(&self.dir(case));
            }
            self.count(case, began, verdict);
        });
    }

    /// Installs the package of each suite, and sends those that can run. It counts the others.
    fn install(
        &self,
        suites: VecDeque<Case>,
        ready: mpsc::Sender<Case>,
        install: impl Fn(&Case) -> Result<(), PrerequisiteError>,
    ) {
        for case in suites {
            match install(&case) {
                // The receiver exists until all are sent.
                Ok(()) => drop(ready.send(case)),
                Err(error) => self.count_unprepared(&case, error),
            }
        }
    }

    fn dir(&self, case: &Case) -> PathBuf {
        self.dir.join(case.name.replace([' ', '/', ':'], "_"))
    }

    fn count_unprepared(&self, case: &Case, error: PrerequisiteError) {
        match error {
            PrerequisiteError::Failed(reason) => self.count(case, Instant::now(), Err(reason)),
            PrerequisiteError::Obstacle(obstacle) => {
                if let Ok(mut totals) = self.totals.lock() {
                    totals.prevented += 1;
                    obstacle.report(&case.name);
                }
            }
        }
    }

    /// Shows and counts the result of a case.
    fn count(&self, case: &Case, began: Instant, verdict: Result<String, String>) {
        let Ok(mut totals) = self.totals.lock() else {
            return;
        };
        let (name, total, dir) = (&case.name, self.total, self.dir(case));
        let done = totals.passed + totals.failed + totals.prevented + 1;
        let seconds = began.elapsed().as_secs_f32();
        let cpu = process::take_cpu_time().as_secs_f32();
        let mode = case.io_threads.word();
        let ended = format!("{name} ({seconds:.1} s), I/O threads {mode}");
        match verdict {
            Ok(note) => {
                totals.passed += 1;
                self.options.passed.add(name);
                let _ = fs::remove_dir_all(&dir);
                println!("[{done}/{total}] ok     {ended}, CPU {cpu:.1} s{note}");
            }
            Err(reason) => {
                totals.failed += 1;
                println!(
                    "[{done}/{total}] FAILED {ended}, files in {}",
                    dir.display()
                );
                println!("{}", reason.replace('\n', "\n    "));
                if self.options.peer.is_none() {
                    let tier = self.options.tier.flag();
                    println!(
                        "    repeat: cargo xtask test {tier} --io-threads {mode} --filter \"{name}\""
                    );
                }
            }
        }
    }

    fn finish(self) -> Result<CaseTotals, String> {
        // It stays if a failed case left its files.
        let _ = fs::remove_dir(&self.dir);
        self.totals
            .into_inner()
            .map_err(|_| "a scenario panicked".into())
    }
}

fn one(
    options: &ConformanceOptions,
    binary: &Path,
    dir: &Path,
    case: &Case,
) -> Result<String, String> {
    fs::create_dir_all(dir).map_err(|error| format!("{}: {error}", dir.display()))?;
    if let CaseKind::Guide(page) = case.kind {
        return guides::run(binary, dir, page, case.io_threads);
    }
    if let CaseKind::Hostile = case.kind {
        return hostile::run(binary, dir, options.hostile, case.io_threads);
    }
    if let CaseKind::Cluster(scenario) = case.kind {
        return scenario.run(binary, dir, options, case.io_threads);
    }
    let is_timed = case
        .suite()
        .is_some_and(|suite| suite.name() == "amqp091-go");
    let memory = (is_timed && !case.is_through_follower).then(|| MemoryDir::link(dir));
    let memory = memory.flatten();
    let binary = &MemoryDir::program(memory.as_ref(), binary);
    if is_timed {
        // A suite has a thread of its own, whose programs inherit this. Only root may raise its priority.
        let _ = rustix::process::nice(-10);
    }
    let mut server = match &options.peer {
        Some(peer) => ServerUnderTest::Peer(peer.clone()),
        None => troika(binary, dir, case)?,
    };
    let names = names(options);
    let verdict = match (&case.kind, case.setup) {
        (CaseKind::Program(_), _) => {
            program(&names, &mut server, dir, case).map(|()| String::new())
        }
        (CaseKind::Guide(_) | CaseKind::Hostile | CaseKind::Cluster(_), _) => {
            unreachable!("they start their own servers")
        }
        (CaseKind::Suite(suite), _) => {
            let authorities = Authorities::create(binary, dir)?;
            suite.run(server.network(), &authorities, memory.as_ref())
        }
        (
            CaseKind::NeverLose(load),
            ServerSetup::Ordinary | ServerSetup::Asked | ServerSetup::Encrypted | ServerSetup::Pair,
        ) => never_lose::run(&mut server, dir, *load, options.rounds, &names),
        (CaseKind::NeverLose(load), ServerSetup::Forgetful) => {
            never_lose::run(&mut server, dir, *load, options.rounds_forgetful, &names)
        }
        (CaseKind::NeverLose(_), ServerSetup::IgnoresSyncs) => {
            never_lose::must_fail(&mut server, dir, &names)
        }
        (CaseKind::Full(scarce), _) => {
            full::run(&server, dir, *scarce, options.rounds_full, &names)
        }
    };
    let verdict = match verdict {
        Ok(_) if !server.alive() => Err("the server ended by itself".into()),
        // Whatever clients have left in the log, a start must be able to read it.
        Ok(note)
            if matches!(case.kind, CaseKind::Program(_) | CaseKind::Suite(_))
                && options.peer.is_none() =>
        {
            server.kill_and_restart().map(|()| note)
        }
        other => other,
    };
    verdict.map_err(|reason| {
        let log = server.log();
        let tail: Vec<&str> = log.lines().rev().take(20).collect();
        let tail: Vec<&str> = tail.into_iter().rev().collect();
        if tail.is_empty() {
            reason
        } else {
            format!("{reason}\nserver said:\n{}", tail.join("\n"))
        }
    })
}

fn troika(binary: &Path, dir: &Path, case: &Case) -> Result<ServerUnderTest, String> {
    if !case.settings.is_empty() {
        let file = dir.join("troika.toml");
        fs::write(&file, case.settings).map_err(|error| format!("{}: {error}", file.display()))?;
    }
    let mut environment = case.environment.to_vec();
    environment.extend(case.io_threads.variable());
    let server = match case.setup {
        ServerSetup::Ordinary | ServerSetup::Asked => match case.client_location {
            ClientLocation::Local => TroikaProcess::fresh(binary, dir, environment),
            ClientLocation::Remote(configuration)
            | ClientLocation::ServerMachine(configuration) => {
                let configuration = match case.suite() {
                    Some(suite) => suite.with_paths(configuration)?,
                    None => configuration.into(),
                };
                TroikaProcess::remote(binary, dir, environment, &configuration)?
            }
        },
        ServerSetup::Encrypted => TroikaProcess::encrypted(binary, dir, environment)?,
        ServerSetup::Pair => {
            return TroikaProcess::pair(binary, dir, environment).map(ServerUnderTest::Pair);
        }
        ServerSetup::Forgetful | ServerSetup::IgnoresSyncs => {
            let lies = case.setup == ServerSetup::IgnoresSyncs;
            environment.extend(lies.then_some(("FORGETFUL_LIES", "1")));
            TroikaProcess::fresh(&server::forgetful_binary(binary)?, dir, environment)
        }
    };
    let started = match case.is_through_follower {
        true => server.started_as_follower(),
        false => server.started(),
    };
    started.map(ServerUnderTest::Troika)
}

/// The suffix for the names of one case. A peer keeps queues from earlier runs, so there it must be
/// unique.
fn names(options: &ConformanceOptions) -> String {
    match options.peer {
        Some(_) => {
            static CASES: AtomicU32 = AtomicU32::new(0);
            format!(
                "-{:x}-{}",
                std::process::id(),
                CASES.fetch_add(1, Ordering::Relaxed)
            )
        }
        None => String::new(),
    }
}

fn program(run: &str, server: &mut ServerUnderTest, dir: &Path, case: &Case) -> Result<(), String> {
    let CaseKind::Program(programs) = &case.kind else {
        return Err("a case without programs".into());
    };
    let rabbitmqctl = match case.setup {
        ServerSetup::Asked => Some(format!("troikactl={}", server.rabbitmqctl()?.display())),
        ServerSetup::Ordinary
        | ServerSetup::Encrypted
        | ServerSetup::Pair
        | ServerSetup::Forgetful
        | ServerSetup::IgnoresSyncs => None,
    };
    let mut shared = Vec::from_iter(rabbitmqctl);
    if case.setup == ServerSetup::Asked {
        shared.push(format!("troika={}", server.binary()?.display()));
    }
    shared.extend(case.is_through_follower.then(|| "follower=true".to_owned()));
    shared.extend(case.installed_arguments()?);
    let mut running: Vec<RunningProgram> = Vec::new();
    for (index, part) in programs.iter().enumerate() {
        let launch = ProgramLaunch {
            language: part.language,
            program: part.program,
            set: part.set,
            arguments: part.arguments.iter().chain(&shared).cloned().collect(),
            ports: server.ports(),
            standby: server.standby_ports(),
            network: server.network(),
            run,
            dir,
        };
        let mut command = launch.command()?;
        // Some programs start servers of their own.
        command.envs(case.io_threads.variable());
        running.push(RunningProgram::start(command, ends_a_step)?);
        // All programs but the last are receivers: each prints READY before the next one starts.
        if index + 1 < programs.len() {
            running[index].until_ready()?;
        }
    }
    for at in (0..running.len()).rev() {
        loop {
            match running[at].next_event() {
                ProgramEvent::Line(line) if line == "KILL ME" => {
                    server.kill_and_restart()?;
                    running[at].send_line("RESTARTED");
                }
                ProgramEvent::Line(line) if line.starts_with("STOP ME") => {
                    server.stop_and_restart(&Vec::from_iter(line.split(' ').skip(2)))?;
                    running[at].send_line("RESTARTED");
                }
                ProgramEvent::Line(line) if line.starts_with("LIST ") => {
                    let rows = server.list(&line["LIST ".len()..])?;
                    running[at].send_line(&rows);
                }
                ProgramEvent::Line(line) if line.starts_with("OPERATE ") => {
                    let words: Vec<&str> = line.split(' ').skip(1).collect();
                    server.operate(&words)?;
                    running[at].send_line("DONE");
                }
                ProgramEvent::Line(line) if line.starts_with("EVERYWHERE ") => {
                    server.operate_everywhere(&Vec::from_iter(line.split(' ').skip(1)))?;
                    running[at].send_line("DONE");
                }
                ProgramEvent::Line(_) => {}
                ProgramEvent::Ended { passed: true } => break,
                ProgramEvent::Ended { passed: false } => return Err(running[at].tail()),
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suite_that_cannot_be_installed_has_failed_unless_the_machine_lacks_a_tool() {
        let options = ConformanceOptions::parse(std::iter::empty()).unwrap();
        let suites: VecDeque<Case> = scenarios::cases()
            .into_iter()
            .filter(|case| case.suite().is_some() && !case.is_through_follower)
            .collect();
        let total = suites.len();
        let [offline, prevented] = [0, 1].map(|at| suites[at].name.clone());
        let runner = CaseRunner::new(&options, PathBuf::new(), total);
        let (ready, installed) = mpsc::channel();
        runner.install(suites, ready, |case| match &case.name {
            name if *name == offline => Err(PrerequisiteError::Failed("no registry".into())),
            name if *name == prevented => Err(PrerequisiteError::obstacle("no Go", "install it")),
            _ => Ok(()),
        });
        assert_eq!(installed.iter().count(), total - 2);
        let totals = runner.finish().unwrap();
        assert_eq!((totals.passed, totals.failed, totals.prevented), (0, 1, 1));
    }
}
