//! Runs one client program: starts it, reads its output, answers it, and ends it.

use std::io::{BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use rustix::process::Signal;

use crate::case::ProgramLanguage;
use crate::jvm;
use crate::network::{self, NamespacePair};
use crate::paths;
use crate::process::ChildProcess;
use crate::server::ServerPorts;
use crate::stall::{STALL_LIMIT, StallClock};
use crate::toolchain::{self, ScenarioNeed};

/// The most lines shown of the output of a failed program, and of its threads if it hangs.
const SHOWN_LINES_MAX: usize = 60;

/// How long a program that hangs has to print its threads.
const LAST_WORDS_LIMIT: Duration = Duration::from_secs(2);

/// The first words of the lines with which a scenario's program ends a step.
const STEPS: [&str; 11] = [
    "ok",
    "passed",
    "same",
    "explained",
    "different",
    "READY",
    "KILL",
    "STOP",
    "LIST",
    "OPERATE",
    "EVERYWHERE",
];

/// Nearly every program uses this class of `pika`, which is deprecated since 1.5. Any other warning
/// fails the scenario.
const KNOWN_WARNING: &str = "ignore:BlockingConnection is deprecated:DeprecationWarning";

/// How to start a program.
pub struct ProgramLaunch<'a> {
    pub language: ProgramLanguage,
    /// See [`crate::case::Program::program`].
    pub program: &'a str,
    /// See [`crate::case::Program::set`].
    pub set: &'static str,
    pub arguments: Vec<String>,
    pub ports: ServerPorts,
    /// The ports of the server that takes over when the first one is killed.
    pub standby: Option<ServerPorts>,
    /// The server's network; the program then runs on the other machine.
    pub network: Option<&'a NamespacePair>,
    /// Suffix for the names of queues and topics.
    pub run: &'a str,
    /// The directory for the program's files.
    pub dir: &'a Path,
}

pub struct RunningProgram {
    process: ChildProcess,
    lines: Receiver<String>,
    /// Whether a line shows progress. Not every line does: a client that retries for ever logs errors.
    is_progress: fn(&str) -> bool,
    clock: StallClock,
    /// What the program printed about its threads when it hung.
    last_words: Vec<String>,
    pub output: Vec<String>,
}

/// The next event of a running program.
pub enum ProgramEvent {
    Line(String),
    Ended { passed: bool },
}

/// The command for a program, without arguments. The parameters are those of [`ProgramLaunch`].
pub fn command(
    language: ProgramLanguage,
    program: &str,
    set: &'static str,
    dir: &Path,
) -> Result<Command, String> {
    let script = |folder: &str, ending: &str| {
        let file = format!("{}.{ending}", program);
        paths::crate_dir().join(folder).join(file)
    };
    let mut command;
    match language {
        ProgramLanguage::Python => {
            command = toolchain::python(&ScenarioNeed::PythonPackages.installed()?)?;
            command.args(["-u", "-W", "error", "-W", KNOWN_WARNING]);
            command.arg(script("python", "py"));
        }
        ProgramLanguage::Node => {
            let packages = ScenarioNeed::NodePackages.installed()?;
            command = Command::new("node");
            command.env("NODE_PATH", packages.join("node_modules"));
            command.arg(script("node", "js"));
        }
        ProgramLanguage::Go => {
            command = Command::new(
                ScenarioNeed::go_programs_for(set)
                    .installed()?
                    .join(program),
            );
        }
        ProgramLanguage::Ruby => {
            command = Command::new("ruby");
            command.arg(script("ruby", "rb"));
        }
        ProgramLanguage::Php => {
            command = Command::new("php");
            command.arg(script("php", "php"));
        }
        ProgramLanguage::Java => command = jvm::command(program, set, dir)?,
    }
    Ok(command)
}

impl ProgramLaunch<'_> {
    pub fn start(&self) -> Result<RunningProgram, String> {
        RunningProgram::start(self.command()?, ends_a_step)
    }

    /// The command with all its arguments.
    pub fn command(&self) -> Result<Command, String> {
        let mut command = command(self.language, self.program, self.set, self.dir)?;
        if let Some(network) = self.network {
            command = network.at_client(command);
            command.arg(format!("host={}", network::SERVER));
        }
        command
            .args(&self.arguments)
            .arg(format!("amqp={}", self.ports.amqp))
            .arg(format!("openwire={}", self.ports.openwire))
            .arg(format!("nameserver={}", self.ports.nameserver))
            .arg(format!("remoting={}", self.ports.remoting))
            .arg(format!("grpc={}", self.ports.grpc))
            .arg(format!("management={}", self.ports.management))
            .arg(format!("metrics={}", self.ports.metrics))
            .arg(format!("activemq_api={}", self.ports.activemq_api))
            .arg(format!("amqps={}", self.ports.amqps))
            .arg(format!("openwires={}", self.ports.openwires))
            .arg(format!("stomp={}", self.ports.stomp))
            .arg(format!("stomp_ws={}", self.ports.stomp_ws))
            .arg(format!("web_stomp={}", self.ports.web_stomp))
            .arg(format!("auto={}", self.ports.auto))
            .arg(format!("stomps={}", self.ports.stomps))
            .arg(format!("stomp_wss={}", self.ports.stomp_wss))
            .arg(format!("auto_tls={}", self.ports.auto_tls))
            .arg(format!("mqtt={}", self.ports.mqtt))
            .arg(format!("mqtts={}", self.ports.mqtts))
            .arg(format!("web_mqtt={}", self.ports.web_mqtt))
            .arg(format!("stream={}", self.ports.stream))
            .arg(format!("streams={}", self.ports.streams))
            .arg(format!("tls={}", self.dir.join("tls").display()))
            .arg(format!("run={}", self.run));
        if let Some(standby) = self.standby {
            command
                .arg(format!("standby_amqp={}", standby.amqp))
                .arg(format!("standby_mqtt={}", standby.mqtt))
                .arg(format!("standby_openwire={}", standby.openwire))
                .arg(format!("standby_nameserver={}", standby.nameserver));
        }
        Ok(command)
    }
}

pub fn ends_a_step(line: &str) -> bool {
    line.split(' ')
        .next()
        .is_some_and(|word| STEPS.contains(&word))
}

fn forward(stream: impl Read + Send + 'static, said: mpsc::Sender<String>) {
    thread::spawn(move || {
        for line in BufReader::new(stream).split(b'\n').map_while(Result::ok) {
            if said
                .send(String::from_utf8_lossy(&line).into_owned())
                .is_err()
            {
                return;
            }
        }
    });
}

impl RunningProgram {
    pub fn start(
        mut command: Command,
        is_progress: fn(&str) -> bool,
    ) -> Result<RunningProgram, String> {
        command.stdin(Stdio::piped());
        let mut process =
            ChildProcess::spawn(command.stdout(Stdio::piped()).stderr(Stdio::piped()))?;
        let (said, lines) = mpsc::channel();
        if let (Some(out), Some(err)) = (process.child.stdout.take(), process.child.stderr.take()) {
            forward(out, said.clone());
            forward(err, said);
        }
        Ok(RunningProgram {
            process,
            lines,
            is_progress,
            clock: StallClock::new(STALL_LIMIT),
            last_words: Vec::new(),
            output: Vec::new(),
        })
    }

    /// Returns the next line, or the end. Kills a program that hangs. Only the time in this call
    /// counts: at other times, the program may wait for the harness.
    pub fn next_event(&mut self) -> ProgramEvent {
        self.clock.resume();
        let status = match self.clock.receive(&self.lines) {
            Ok(line) => {
                if (self.is_progress)(&line) {
                    self.clock.note_progress();
                }
                self.output.push(line.clone());
                return ProgramEvent::Line(line);
            }
            Err(RecvTimeoutError::Timeout) => None,
            Err(RecvTimeoutError::Disconnected) => self.process.wait(&mut self.clock),
        };
        if status.is_none() {
            self.abandon(&self.clock.complaint());
        }
        ProgramEvent::Ended {
            passed: status.is_some_and(|status| status.success()),
        }
    }

    /// Kills a program that hangs. At SIGQUIT, those in Java, Go and Python print their threads.
    pub fn abandon(&mut self, reason: &str) {
        self.output.extend(self.lines.try_iter());
        self.output
            .push(format!("FAILED killed by the harness: {reason}"));
        self.process.kill_descendants();
        self.process.signal(Signal::QUIT);
        let mut clock = StallClock::new(LAST_WORDS_LIMIT);
        let lines = std::iter::from_fn(|| clock.receive(&self.lines).ok());
        self.last_words = lines.take(SHOWN_LINES_MAX).collect();
        self.process.kill();
    }

    /// The lines that have arrived, without a wait. They are not kept in `output`.
    pub fn take_lines(&mut self) -> Vec<String> {
        self.lines.try_iter().collect()
    }

    /// Sends a line to the program.
    pub fn send_line(&mut self, line: &str) {
        // If the program has ended, the next event says so.
        if let Some(stdin) = &mut self.process.child.stdin {
            let _ = writeln!(stdin, "{line}").and_then(|()| stdin.flush());
        }
    }

    pub fn id(&self) -> u32 {
        self.process.child.id()
    }

    pub fn is_running(&mut self) -> bool {
        self.process.is_running()
    }

    /// Reads until the line `READY`.
    pub fn until_ready(&mut self) -> Result<(), String> {
        loop {
            match self.next_event() {
                ProgramEvent::Line(line) if line == "READY" => return Ok(()),
                ProgramEvent::Line(_) => {}
                ProgramEvent::Ended { .. } => return Err(self.tail()),
            }
        }
    }

    /// Reads until the end; returns whether the program passed.
    pub fn finish(&mut self) -> bool {
        loop {
            match self.next_event() {
                ProgramEvent::Line(_) => {}
                ProgramEvent::Ended { passed } => return passed,
            }
        }
    }

    /// The end of the output, as the reason of a failure.
    pub fn tail(&self) -> String {
        let from = self.output.len().saturating_sub(SHOWN_LINES_MAX);
        [&self.output[from..], &self.last_words].concat().join("\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_secs(1);

    fn start(script: &str) -> RunningProgram {
        let mut shell = Command::new("sh");
        shell.args(["-c", script]).current_dir(std::env::temp_dir());
        let mut running = RunningProgram::start(shell, ends_a_step).unwrap();
        running.until_ready().unwrap();
        running.clock = StallClock::new(LIMIT);
        running
    }

    #[test]
    fn a_program_that_hangs_is_killed() {
        let check = |hang: &str| {
            let mut running = start(&format!("trap 'exit 0' QUIT; echo READY; {hang}"));
            assert!(!running.finish() && !running.is_running(), "{hang}");
            assert!(running.tail().contains("no progress for 1 s"), "{hang}");
        };
        thread::scope(|scope| {
            for hang in [
                "sleep 600",
                "while :; do echo retrying; sleep 0.1; done",
                "exec >&- 2>&-; sleep 600",
            ] {
                scope.spawn(move || check(hang));
            }
        });
    }

    #[test]
    fn a_slow_program_that_makes_progress_passes() {
        let mut running =
            start("echo READY; while read s && [ $s = on ]; do sleep 0.05; echo ok; done");
        let mut whole_run = StallClock::new(3 * LIMIT);
        while !whole_run.has_expired() {
            running.send_line("on");
            assert!(matches!(running.next_event(), ProgramEvent::Line(_)));
        }
        running.send_line("off");
        assert!(running.finish(), "{}", running.tail());
    }
}
