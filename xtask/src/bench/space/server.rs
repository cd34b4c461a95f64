//! A server with default settings and ports, in namespaces of its own, so that it can have a small disk.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use conformance::cluster::soak::promised_bytes;
use conformance::process::{self, ChildProcess};
use conformance::program::{self, RunningProgram};
use serde_json::Value;

use crate::peers::brokers::guarded;
use crate::peers::paths;
use crate::peers::usage::ProcessTree;

/// Keeps the namespaces until its input ends.
const HOLDER: &str = r#"ip link set lo up; [ -z "$1" ] || mount -t tmpfs -o "size=$1" disk "$0"
echo READY; exec cat"#;

const WAIT_MAX: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub struct SpaceServer {
    troika: PathBuf,
    /// Has the logs, and `disk` with the data.
    dir: PathBuf,
    process: Option<ChildProcess>,
    holder: RunningProgram,
}

/// A queue of the generator, and the size of its messages.
#[derive(Clone, Copy)]
pub struct SpaceQueue {
    pub name: &'static str,
    pub message_bytes: u64,
}

impl SpaceServer {
    /// With `disk_bytes`, its disk is a file system in memory. Otherwise it is that of the checkout.
    pub fn start(troika: &Path, disk_bytes: Option<u64>) -> Result<SpaceServer, String> {
        let size = disk_bytes.map_or(String::new(), |bytes| bytes.to_string());
        let dir = paths::runs().join(format!("space-{}-{size}", std::process::id()));
        fs::create_dir_all(dir.join("disk"))
            .map_err(|error| format!("{}: {error}", dir.display()))?;
        let mut holder = Command::new("unshare");
        holder.args(["--net", "--mount", "sh", "-ec", HOLDER]);
        holder.arg(dir.join("disk")).arg(size);
        let mut holder = RunningProgram::start(holder, program::ends_a_step)?;
        holder.until_ready()?;
        let mut server = SpaceServer {
            troika: troika.into(),
            dir,
            process: None,
            holder,
        };
        server.kill_and_start()?;
        Ok(server)
    }

    pub fn kill_and_start(&mut self) -> Result<(), String> {
        self.process = None;
        self.process = Some(ChildProcess::spawn_with_log(
            &mut self.command("serve"),
            &self.dir.join("log"),
        )?);
        self.wait("the start", || Ok(self.operate("list queues").is_ok()))
    }

    fn command(&self, words: &str) -> Command {
        let mut troika = guarded(&self.troika);
        troika.args(words.split(' '));
        troika.env("TROIKA__DATA_DIR", self.dir.join("disk/data"));
        let holder = self.holder.id().to_string();
        process::through(
            &["nsenter", "--net", "--mount", "--target", &holder],
            &troika,
        )
    }

    /// Runs `troika` with these words.
    pub fn operate(&self, words: &str) -> Result<String, String> {
        process::output(&mut self.command(words))
    }

    pub fn ask(&self, words: &str) -> Result<Value, String> {
        let text = self.operate(&format!("{words} --json"))?;
        serde_json::from_str(&text).map_err(|error| format!("{error}: {text}"))
    }

    pub fn generator(&self, queue: SpaceQueue, options: &str) -> Command {
        let SpaceQueue {
            name,
            message_bytes,
        } = queue;
        self.command(&format!(
            "bench amqp --quiet --keep --queue {name} --size {message_bytes} {options}"
        ))
    }

    /// Runs the generator until the result is dropped.
    pub fn spawn(&self, queue: SpaceQueue, options: &str) -> Result<ChildProcess, String> {
        ChildProcess::spawn_with_log(&mut self.generator(queue, options), &self.dir.join("log"))
    }

    pub fn wait(
        &self,
        what: &str,
        has_come: impl Fn() -> Result<bool, String>,
    ) -> Result<(), String> {
        let began = Instant::now();
        while !has_come()? {
            if began.elapsed() > WAIT_MAX {
                return Err(format!("{what} has not come:\n{}", self.log()));
            }
            thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    pub fn log(&self) -> String {
        fs::read_to_string(self.dir.join("log")).unwrap_or_default()
    }

    /// The bodies in these queues.
    pub fn live_bytes(&self, queues: &[SpaceQueue]) -> Result<u64, String> {
        let (rows, mut bytes) = (self.ask("list queues")?, 0);
        for row in rows.as_array().ok_or("the queues are no list")? {
            if let Some(queue) = queues.iter().find(|queue| row["name"] == queue.name) {
                let counts = row["ready"].as_u64().zip(row["unacknowledged"].as_u64());
                let (ready, unacknowledged) = counts.ok_or(format!("no counts in {row}"))?;
                bytes += (ready + unacknowledged) * queue.message_bytes;
            }
        }
        Ok(bytes)
    }

    /// The folder with `data`. Only the server sees what a small disk has there.
    pub fn disk_dir(&self) -> PathBuf {
        self.dir.join("disk")
    }

    fn disk(&self) -> PathBuf {
        format!("/proc/{}/root{}/disk", self.holder.id(), self.dir.display()).into()
    }

    pub fn used_bytes(&self) -> u64 {
        allocated_bytes(&self.disk())
    }

    pub fn promised_bytes(&self, live_bytes: u64) -> Result<u64, String> {
        let disk =
            rustix::fs::statvfs(self.disk()).map_err(|error| format!("the disk: {error}"))?;
        Ok(promised_bytes(live_bytes, disk.f_blocks * disk.f_frsize))
    }

    /// Since the last start.
    pub fn peak_memory_bytes(&self) -> u64 {
        let ids = self.process.iter().map(|process| process.child.id());
        ProcessTree::new(ids.collect(), &self.dir).peak_bytes()
    }
}

impl Drop for SpaceServer {
    fn drop(&mut self) {
        self.process = None;
        let _ = fs::remove_dir_all(&self.dir);
    }
}

/// A file that is deleted meanwhile counts as empty.
fn allocated_bytes(path: &Path) -> u64 {
    let inside = fs::read_dir(path).into_iter().flatten().flatten();
    let inside: u64 = inside.map(|entry| allocated_bytes(&entry.path())).sum();
    inside + fs::metadata(path).map_or(0, |file| 512 * file.blocks())
}
