//! Does what a guide tells its reader, in a network of its own, so that all ports are the usual ones.
//!
//! The code blocks of a page are executed in order. Their language says how:
//!
//! - `sh`: commands. After a prompt, `$ `, the lines up to the next prompt are the expected output,
//!   in which `…` stands for any text. Other commands only have to succeed.
//! - `sh download`: the same with a connection to package registries, and without the server.
//! - `sh follow`: commands that end with Ctrl-C, one on each line. They run beside the later steps, and
//!   must have printed something when the page ends.
//! - `sh rabbitmq`: commands for a real RabbitMQ, with its own tools. On a page that has some, it has the
//!   usual ports instead of the first server.
//! - `python`: a program.
//! - `java program`: a program in one file. It gets the jars of the `xml dependency` before it.
//! - `text output`: the last lines that the program before it must have printed.
//! - `java excerpt`, `properties excerpt`: lines that a file in `examples` must have.
//! - `toml`: is added to `troika.toml`.
//!
//! `xtask` executes `sh package` and `sh rpm` with the packages, and `sh container NAME`, in any language, with the
//! image, and `sh s3` with an S3 server. `text` is no code.
//! `sh checkout` installs tools, or builds and tests the project, as each run of the tests has done before.
//! A scenario of the cluster executes `sh node1` on that machine and `sh nodes` on several, and reads files such as
//! `toml nodes` and `text haproxy`.
//!
//! Commands do not change the machine: [`MACHINE_PATHS`] are replaced by folders of the reader.
//!
//! Blocks in comments of the page are executed, too: they prepare what a reader has.
//!
//! A server runs from the beginning. `troika serve` replaces the one that was started in the same
//! directory. In another directory it starts a second one, and the first one plays the broker that
//! the guide replaces. With `--standby`, it starts one more. `rabbitmqctl` is Troika's own.

mod examples;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::io_threads::IoThreads;
use crate::network::NamespacePair;
use crate::paths;
use crate::program::{ProgramEvent, RunningProgram};
use crate::stall::{STALL_LIMIT, StallClock};
use crate::toolchain::{JVM_OPTIONS, ScenarioNeed, system};

/// What a page needs if it has this text.
const NEEDS: [(&str, ScenarioNeed); 7] = [
    ("```", ScenarioNeed::Namespaces),
    ("```sh rabbitmq", ScenarioNeed::Rabbitmq),
    ("python", ScenarioNeed::PythonPackages),
    ("rabbitmqadmin", ScenarioNeed::PythonPackages),
    ("java ", ScenarioNeed::Tool(system::JAVA)),
    ("mvn ", ScenarioNeed::Tool(system::MAVEN)),
    ("jq ", ScenarioNeed::Tool(system::JQ)),
];

/// Erlang with one scheduler, which does not spin while it waits, and which RabbitMQ must not bind to the first core.
const ERLANG_OPTIONS: &str = "+S 1 +stbt u +sbwt none +sbwtdcpu none +sbwtdio none";

/// The shell's variables and directory survive in this file from one command to the next.
const STATE: &str = ".state";

const MACHINE_PATHS: [&str; 3] = ["/usr/local/bin/", "/mnt/shared/", "/srv/"];

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Step {
    line: usize,
    action: StepAction,
}

#[derive(Debug, PartialEq, Eq)]
enum StepAction {
    Shell {
        command: String,
        place: ShellPlace,
        output: Option<String>,
    },
    Follow(String),
    Python(String),
    Dependency(String),
    Java(String),
    Output(String),
    Excerpt(String),
    Configure(String),
}

/// What a command can reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ShellPlace {
    Server,
    /// The package registries.
    Download,
    Rabbitmq,
}

/// What the commands of a page need.
pub fn prerequisites(page: &str) -> Vec<ScenarioNeed> {
    let text = fs::read_to_string(paths::root().join(page)).unwrap_or_default();
    let needs = NEEDS.iter().filter(|(sign, _)| text.contains(sign));
    let dependencies = text.split("```xml dependency\n").skip(1);
    let jars = dependencies.filter_map(examples::need);
    needs.map(|(_, needed)| *needed).chain(jars).collect()
}

/// Executes the page, which is relative to the checkout.
pub fn run(binary: &Path, dir: &Path, page: &str, io_threads: IoThreads) -> Result<String, String> {
    let path = paths::root().join(page);
    let text = fs::read_to_string(&path).map_err(|error| format!("{page}: {error}"))?;
    let mut reader = GuideReader::new(binary, dir, page, io_threads)?;
    let steps = steps(&reader.with_own_paths(text)?)?;
    let is_for_rabbitmq = |step: &Step| match step.action {
        StepAction::Shell { place, .. } => place == ShellPlace::Rabbitmq,
        _ => false,
    };
    match steps.iter().any(is_for_rabbitmq) {
        true => reader.start_rabbitmq()?,
        false => drop(reader.serve("troika serve")?),
    }
    for step in &steps {
        let done = reader.execute(&step.action);
        done.map_err(|reason| format!("{page}:{}: {reason}", step.line))?;
    }
    let followed = reader.end_followers();
    followed.map_err(|reason| format!("{page}: {reason}"))?;
    Ok(format!(", {} steps", steps.len()))
}

struct GuideReader {
    dir: PathBuf,
    /// By the directory in which each was started.
    servers: BTreeMap<PathBuf, RunningProgram>,
    /// Standbys, and RabbitMQ.
    others: Vec<RunningProgram>,
    /// With their commands.
    followers: Vec<(String, RunningProgram)>,
    network: NamespacePair,
    /// The directory with the jars of the last dependency.
    jars: PathBuf,
    /// What the last program has printed.
    printed: String,
}

impl GuideReader {
    fn new(
        binary: &Path,
        dir: &Path,
        page: &str,
        io_threads: IoThreads,
    ) -> Result<GuideReader, String> {
        let failed = |error: std::io::Error| format!("{}: {error}", dir.display());
        let programs = dir.join("bin");
        fs::create_dir_all(&programs).map_err(failed)?;
        let binary = fs::canonicalize(binary).map_err(failed)?;
        for name in ["troika", "rabbitmqctl"] {
            symlink(&binary, programs.join(name)).map_err(failed)?;
        }
        examples::copy_into(dir).map_err(failed)?;
        // The JVM announces options from a variable, which would change the output.
        let (java, options) = (programs.join("java"), JVM_OPTIONS.join(" "));
        let path = std::env::var("PATH").unwrap_or_default();
        let script = format!("#!/bin/sh\nPATH='{path}' exec java {options} \"$@\"\n");
        fs::write(&java, script).map_err(failed)?;
        fs::set_permissions(&java, fs::Permissions::from_mode(0o755)).map_err(failed)?;
        let mut state = format!(
            "cd '{0}'\nexport HOME='{0}' PATH='{1}':\"$PATH\" MAVEN_OPTS=\"{options} $MAVEN_OPTS\"\n",
            dir.display(),
            programs.display()
        );
        if prerequisites(page).contains(&ScenarioNeed::PythonPackages) {
            let packages = ScenarioNeed::PythonPackages.installed()?;
            let packages = packages.display();
            state += &format!("export PATH='{packages}/bin':\"$PATH\" PYTHONPATH='{packages}'\n");
        }
        if let Some((name, value)) = io_threads.variable() {
            state += &format!("export {name}={value}\n");
        }
        fs::write(dir.join(STATE), state).map_err(failed)?;
        Ok(GuideReader {
            dir: dir.into(),
            servers: BTreeMap::new(),
            others: Vec::new(),
            followers: Vec::new(),
            network: NamespacePair::new()?,
            jars: PathBuf::new(),
            printed: String::new(),
        })
    }

    fn with_own_paths(&self, mut text: String) -> Result<String, String> {
        for path in MACHINE_PATHS {
            let own = format!("{}/machine{path}", self.dir.display());
            fs::create_dir_all(&own).map_err(|error| format!("{own}: {error}"))?;
            for before in [" ", "="] {
                text = text.replace(&format!("{before}{path}"), &format!("{before}{own}"));
            }
        }
        Ok(text)
    }

    /// Its processes are in a namespace that ends with the first one.
    fn start_rabbitmq(&mut self) -> Result<(), String> {
        let command = "exec unshare --pid --fork --kill-child --mount-proc rabbitmq-server";
        let server = self.start(command, ShellPlace::Rabbitmq)?;
        let server = until_line(server, command, "Starting broker... completed")?;
        self.others.push(server);
        Ok(())
    }

    /// Sets the variables for RabbitMQ's programs.
    fn rabbitmq_environment(&self) -> Result<String, String> {
        let (installed, own) = (
            ScenarioNeed::Rabbitmq.installed()?,
            self.dir.join("rabbitmq"),
        );
        Ok(format!(
            "mkdir -p '{1}'\n\
             export PATH='{0}/usr/lib/rabbitmq/bin:{0}/usr/lib/erlang/bin':\"$PATH\" LANG=C.UTF-8 \
             UNPACKED='{0}' ERL_FLAGS='{ERLANG_OPTIONS}' \
             RABBITMQ_NODENAME=rabbit@localhost RABBITMQ_CONF_ENV_FILE=/dev/null \
             RABBITMQ_CONFIG_FILE='{1}/rabbitmq.conf' RABBITMQ_MNESIA_BASE='{1}/data' \
             RABBITMQ_LOG_BASE='{1}/log' RABBITMQ_ENABLED_PLUGINS_FILE='{1}/plugins'",
            installed.display(),
            own.display()
        ))
    }

    fn execute(&mut self, action: &StepAction) -> Result<(), String> {
        match action {
            StepAction::Configure(text) => {
                let file = File::options()
                    .create(true)
                    .append(true)
                    .open(self.current_directory()?.join("troika.toml"));
                file.and_then(|mut file| writeln!(file, "{text}"))
                    .map_err(|error| format!("troika.toml: {error}"))
            }
            StepAction::Follow(command) => {
                let running = self.start(&format!("exec {command}"), ShellPlace::Server)?;
                self.followers.push((command.clone(), running));
                Ok(())
            }
            StepAction::Python(text) => self.run_program("python3", "program.py", text),
            StepAction::Dependency(text) => {
                self.jars = examples::jars(text)?;
                Ok(())
            }
            StepAction::Java(text) => {
                // RocketMQ's clients write their logs to the home directory.
                let java = format!("java -Duser.home=. -cp '{}/*'", self.jars.display());
                self.run_program(&java, "Example.java", text)
            }
            StepAction::Output(text) => expect(Some(&format!("…{text}")), &self.printed),
            StepAction::Excerpt(text) => examples::check_excerpt(text),
            StepAction::Shell {
                command, output, ..
            } if command.starts_with("troika serve") => {
                let said = self.serve(command)?;
                expect(output.as_deref(), &said)
            }
            StepAction::Shell {
                command,
                place,
                output,
            } => {
                let said = match (self.shell(command, *place), output) {
                    // What fails as described is right.
                    (Ok(said), _) | (Err(said), Some(_)) => said,
                    (Err(said), None) => return Err(format!("{command} failed:\n{said}")),
                };
                expect(output.as_deref(), &said)
            }
        }
    }

    fn run_program(&mut self, interpreter: &str, file: &str, text: &str) -> Result<(), String> {
        fs::write(self.dir.join(file), text).map_err(|error| format!("{file}: {error}"))?;
        self.printed = self.shell(&format!("{interpreter} {file}"), ShellPlace::Server)?;
        Ok(())
    }

    /// Replaces the server or adds a standby, and returns its output until it is ready.
    fn serve(&mut self, command: &str) -> Result<String, String> {
        let directory = self.current_directory()?;
        let is_standby = command.contains("--standby");
        if !is_standby {
            self.servers.remove(&directory);
        }
        let server = self.start(&format!("exec {command}"), ShellPlace::Server)?;
        let ready = if is_standby {
            "troika standby"
        } else {
            "troika ready"
        };
        let server = until_line(server, command, ready)?;
        let said = server.output.join("\n");
        match is_standby {
            true => self.others.push(server),
            false => drop(self.servers.insert(directory, server)),
        }
        Ok(said)
    }

    /// Ends the commands that run until Ctrl-C.
    fn end_followers(&mut self) -> Result<(), String> {
        for (command, mut running) in self.followers.drain(..) {
            let has_printed = matches!(running.next_event(), ProgramEvent::Line(_));
            if !has_printed || !running.is_running() {
                let said = running.output.join("\n");
                return Err(format!("{command} has ended, or printed nothing:\n{said}"));
            }
        }
        Ok(())
    }

    fn current_directory(&self) -> Result<PathBuf, String> {
        let path = self.dir.join(STATE);
        let state =
            fs::read_to_string(&path).map_err(|error| format!("{}: {error}", path.display()))?;
        let directory = state.lines().find_map(|line| line.strip_prefix("cd '"));
        let directory = directory.and_then(|quoted| quoted.strip_suffix('\''));
        directory
            .map(PathBuf::from)
            .ok_or("no current directory".into())
    }

    /// Returns the output, as an error if the command fails.
    fn shell(&self, command: &str, place: ShellPlace) -> Result<String, String> {
        // RabbitMQ's variables are not for later commands.
        if place == ShellPlace::Rabbitmq {
            return finished(self.start(&format!("set -e -o pipefail\n{command}"), place)?);
        }
        let script = format!(
            "set -a -e -o pipefail\n{command}\n{{ echo \"cd '$PWD'\"; declare -px; }} > '{}'",
            self.dir.join(STATE).display()
        );
        finished(self.start(&script, place)?)
    }

    fn start(&self, script: &str, place: ShellPlace) -> Result<RunningProgram, String> {
        let mut shell = Command::new("bash");
        let state = self.dir.join(STATE);
        let mut before = format!("exec 2>&1 < /dev/null\n. '{}'", state.display());
        if place == ShellPlace::Rabbitmq {
            before = format!("{before}\n{}", self.rabbitmq_environment()?);
        }
        shell.args(["-c", &format!("{before}\n{script}")]);
        // With it, `troika` alone starts a server, as under `cargo run`.
        shell.env_remove("CARGO_MANIFEST_DIR");
        let shell = match place {
            ShellPlace::Download => shell,
            ShellPlace::Server | ShellPlace::Rabbitmq => self.network.at_server(shell),
        };
        // Each command is a step. The progress of a long one is what it prints.
        RunningProgram::start(shell, |_| true)
    }
}

/// Returns the output, as an error if the program fails.
fn finished(mut running: RunningProgram) -> Result<String, String> {
    let passed = running.finish();
    let said = running.output.join("\n");
    if passed { Ok(said) } else { Err(said) }
}

/// Waits until a server prints a line with this text.
fn until_line(
    mut server: RunningProgram,
    command: &str,
    text: &str,
) -> Result<RunningProgram, String> {
    // A server that never gets ready can log for ever.
    let mut clock = StallClock::new(STALL_LIMIT);
    while let ProgramEvent::Line(line) = server.next_event() {
        if line.contains(text) {
            return Ok(server);
        }
        if clock.has_expired() {
            server.abandon(&clock.complaint());
        }
    }
    Err(format!("{command} ended:\n{}", server.output.join("\n")))
}

fn expect(expected: Option<&str>, said: &str) -> Result<(), String> {
    match expected {
        Some(expected) if !matches(expected, said) => {
            Err(format!("expected:\n{expected}\ngot:\n{said}"))
        }
        _ => Ok(()),
    }
}

/// Whether the output is as expected, where `…` stands for any text.
fn matches(expected: &str, said: &str) -> bool {
    let Some((first, rest)) = expected.split_once('…') else {
        return expected.trim_end() == said.trim_end();
    };
    let (middle, last) = rest.rsplit_once('…').unwrap_or(("", rest));
    let Some(mut left) = said.strip_prefix(first) else {
        return false;
    };
    for part in middle.split('…') {
        let Some(at) = left.find(part) else {
            return false;
        };
        left = &left[at + part.len()..];
    }
    left.trim_end().ends_with(last.trim_end())
}

pub(crate) fn steps(markdown: &str) -> Result<Vec<Step>, String> {
    let mut steps = Vec::new();
    let mut lines = markdown.lines().enumerate();
    while let Some((at, line)) = lines.next() {
        let Some(language) = line.strip_prefix("```") else {
            continue;
        };
        let block: Vec<&str> = lines
            .by_ref()
            .map(|(_, line)| line)
            .take_while(|line| *line != "```")
            .collect();
        let line = at + 2;
        let whole = |action: fn(String) -> StepAction| Step {
            line,
            action: action(block.join("\n")),
        };
        match language {
            "sh" => shell_steps(line, &block, ShellPlace::Server, &mut steps),
            "sh download" => shell_steps(line, &block, ShellPlace::Download, &mut steps),
            "sh rabbitmq" => shell_steps(line, &block, ShellPlace::Rabbitmq, &mut steps),
            "sh follow" => {
                let commands = block.iter().enumerate();
                steps.extend(commands.map(|(at, command)| Step {
                    line: line + at,
                    action: StepAction::Follow((*command).into()),
                }));
            }
            "python" => steps.push(whole(StepAction::Python)),
            "xml dependency" => steps.push(whole(StepAction::Dependency)),
            "java program" => steps.push(whole(StepAction::Java)),
            "text output" => steps.push(whole(StepAction::Output)),
            "java excerpt" | "properties excerpt" => steps.push(whole(StepAction::Excerpt)),
            "toml" => steps.push(whole(StepAction::Configure)),
            "text" | "sh checkout" | "sh package" | "sh rpm" | "sh s3" | "toml nodes" => {}
            other if other.split(' ').nth(1) == Some("container") => {}
            other if other.starts_with("sh node") || other.starts_with("text ") => {}
            other => return Err(format!("line {at}: unknown language \"{other}\"")),
        }
    }
    Ok(steps)
}

fn shell_steps(line: usize, block: &[&str], place: ShellPlace, steps: &mut Vec<Step>) {
    let has_prompts = block.first().is_some_and(|first| first.starts_with("$ "));
    if !has_prompts {
        steps.push(Step {
            line,
            action: StepAction::Shell {
                command: block.join("\n"),
                place,
                output: None,
            },
        });
        return;
    }
    let is_prompt = |at: &usize| block[*at].starts_with("$ ");
    let prompts: Vec<usize> = (0..block.len()).filter(is_prompt).collect();
    for (number, &at) in prompts.iter().enumerate() {
        let end = prompts.get(number + 1).copied().unwrap_or(block.len());
        steps.push(Step {
            line: line + at,
            action: StepAction::Shell {
                command: block[at]["$ ".len()..].into(),
                place,
                output: Some(block[at + 1..end].join("\n")),
            },
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_matches_up_to_ellipses() {
        for (expected, said, is_match) in [
            ("a b", "a b\n", true),
            ("a b", "a  b", false),
            ("", "a", false),
            ("…", "a\nb", true),
            ("a …\nz", "a 1\n2\nz", true),
            ("a … c … e", "a b c d e", true),
            ("a … c … e", "a b d e", false),
            ("… b", "a b c", false),
        ] {
            assert_eq!(matches(expected, said), is_match, "{expected:?} {said:?}");
        }
    }

    #[test]
    fn blocks_are_steps() {
        let page = "# A\n```sh\n$ ls\na\nb\n$ pwd\n```\n```sh checkout\nrm\n```\n\
                    ```sh download\nget\n```\n```toml\n[a]\n```\n\
                    ```sh follow\ntail -f a\ntail -f b\n```\n";
        let found = steps(page).unwrap();
        let shell = |command: &str, place, output: Option<&str>| StepAction::Shell {
            command: command.into(),
            place,
            output: output.map(str::to_owned),
        };
        let expected = [
            (3, shell("ls", ShellPlace::Server, Some("a\nb"))),
            (6, shell("pwd", ShellPlace::Server, Some(""))),
            (12, shell("get", ShellPlace::Download, None)),
            (15, StepAction::Configure("[a]".into())),
            (18, StepAction::Follow("tail -f a".into())),
            (19, StepAction::Follow("tail -f b".into())),
        ];
        let expected = expected.map(|(line, action)| Step { line, action });
        assert_eq!(found, expected);
        assert!(steps("```bash\n```\n").is_err());
    }
}
