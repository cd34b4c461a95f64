//! A child process that ends on drop, and the processor time that such processes have used.

use std::cell::Cell;
use std::fs::{self, File};
use std::io::Read;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};

use crate::stall::{STALL_LIMIT, StallClock};

const POLL_INTERVAL: Duration = Duration::from_millis(5);

thread_local! {
    static CPU_TIME: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// The processor time of the processes that this thread saw end since the last call, with the children
/// that they waited for.
pub fn take_cpu_time() -> Duration {
    CPU_TIME.take()
}

pub struct ChildProcess {
    /// For its pipes. Only this module waits for it.
    pub child: Child,
    status: Option<ExitStatus>,
}

impl ChildProcess {
    pub fn spawn(command: &mut Command) -> Result<ChildProcess, String> {
        match command.spawn() {
            Ok(child) => Ok(ChildProcess {
                child,
                status: None,
            }),
            Err(error) => Err(format!("{}: {error}", command.get_program().display())),
        }
    }

    /// Appends all its output to a file.
    pub fn spawn_with_log(command: &mut Command, log: &Path) -> Result<ChildProcess, String> {
        let open = || {
            let file = File::options().create(true).append(true).open(log);
            file.map_err(|error| format!("{}: {error}", log.display()))
        };
        ChildProcess::spawn(command.stdout(open()?).stderr(open()?))
    }

    pub fn is_running(&mut self) -> bool {
        self.reap(WaitIdOptions::NOHANG);
        self.status.is_none()
    }

    /// Waits for the end; `None` if the clock expires first.
    pub fn wait(&mut self, clock: &mut StallClock) -> Option<ExitStatus> {
        while self.is_running() && !clock.has_expired() {
            thread::sleep(POLL_INTERVAL);
        }
        self.status
    }

    pub fn signal(&mut self, signal: Signal) {
        // The id of a process that was waited for can belong to another one.
        if self.status.is_none() {
            let _ = kill_process(Pid::from_child(&self.child), signal);
        }
    }

    pub fn kill(&mut self) {
        self.signal(Signal::KILL);
        self.reap(WaitIdOptions::empty());
    }

    /// Kills what the process has started, such as the command that a shell hangs in.
    pub fn kill_descendants(&mut self) {
        if self.status.is_some() {
            return;
        }
        let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
        let parents: Vec<(u64, u64)> = processes
            .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
            .filter_map(|id| Some((id, *statistics(id).get(PARENT)?)))
            .collect();
        let mut ancestors = vec![u64::from(self.child.id())];
        while let Some(ancestor) = ancestors.pop() {
            for (id, _) in parents.iter().filter(|(_, parent)| *parent == ancestor) {
                ancestors.push(*id);
                if let Some(id) = Pid::from_raw(*id as i32) {
                    let _ = kill_process(id, Signal::KILL);
                }
            }
        }
    }

    /// The times of a process that has ended can be read until it is waited for.
    fn reap(&mut self, options: WaitIdOptions) {
        let id = WaitId::Pid(Pid::from_child(&self.child));
        let options = options | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        if self.status.is_some() || matches!(waitid(id, options), Ok(None)) {
            return;
        }
        let fields = statistics(self.child.id().into());
        let ticks: u64 = fields.get(TIMES).unwrap_or_default().iter().sum();
        let used = Duration::from_secs(ticks) / rustix::param::clock_ticks_per_second() as u32;
        CPU_TIME.set(CPU_TIME.get() + used);
        self.status = Some(self.child.wait().expect("a child of this process"));
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Positions in [`statistics`].
const PARENT: usize = 1;
const TIMES: std::ops::Range<usize> = 11..15;

/// The fields of `/proc/ID/stat` after the name; 0 for those that are no natural numbers.
fn statistics(id: u64) -> Vec<u64> {
    let text = fs::read_to_string(format!("/proc/{id}/stat")).unwrap_or_default();
    let fields = text.rsplit_once(") ").unwrap_or_default().1.split(' ');
    fields.map(|field| field.parse().unwrap_or(0)).collect()
}

/// The command that runs a program through a launcher, such as `nice -n 5`.
pub fn through(launcher: &[&str], program: &Command) -> Command {
    let mut command = Command::new(launcher[0]);
    command.args(&launcher[1..]).arg(program.get_program());
    command.args(program.get_args());
    for (key, value) in program.get_envs() {
        match value {
            Some(value) => command.env(key, value),
            None => command.env_remove(key),
        };
    }
    if let Some(dir) = program.get_current_dir() {
        command.current_dir(dir);
    }
    command
}

/// Runs a short command. Returns its standard output, or its standard error if it fails.
pub fn output(command: &mut Command) -> Result<String, String> {
    command.stdin(Stdio::null());
    let mut process = ChildProcess::spawn(command.stdout(Stdio::piped()).stderr(Stdio::piped()))?;
    let said = read_all(process.child.stdout.take());
    let complained = read_all(process.child.stderr.take());
    let mut clock = StallClock::new(STALL_LIMIT);
    let (said, complained) = (clock.receive(&said), clock.receive(&complained));
    match (process.wait(&mut clock), said, complained) {
        (Some(status), Ok(said), _) if status.success() => Ok(said),
        (Some(_), _, Ok(complained)) => Err(complained),
        _ => Err(format!("{command:?}: {}", clock.complaint())),
    }
}

fn read_all(stream: Option<impl Read + Send + 'static>) -> mpsc::Receiver<String> {
    let (sender, text) = mpsc::channel();
    thread::spawn(move || {
        let mut bytes = Vec::new();
        let _ = stream.map(|mut stream| stream.read_to_end(&mut bytes));
        let _ = sender.send(String::from_utf8_lossy(&bytes).into_owned());
    });
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processor_time_is_counted_with_that_of_children() {
        let busy = "until [ $(cut -d ' ' -f 16 /proc/$$/stat) -gt 1 ]; do :; done; echo done";
        let said = output(Command::new("sh").args(["-c", busy]));
        assert_eq!(said.as_deref(), Ok("done\n"));
        assert!(take_cpu_time() >= Duration::from_millis(20));
        assert_eq!(take_cpu_time(), Duration::ZERO);
    }
}
