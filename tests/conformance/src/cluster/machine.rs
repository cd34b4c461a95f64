//! The machine of one node: its configuration, its server, its disk and its clock.
//!
//! The disk is a small file system in memory. It is mounted in a namespace of the machine, so it is gone when the
//! harness ends in any way. The clock is that of `libfaketime`, which moves only the wall clock.

use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::Signal;

use super::at_path;
use crate::io_threads::IoThreads;
use crate::network::{self, BridgedNetwork};
use crate::process::{self, ChildProcess};
use crate::program::{self, RunningProgram};
use crate::server;
use crate::stall::{STALL_LIMIT, StallClock};
use crate::toolchain::ScenarioNeed;

pub const ELECTION_TIMEOUT: Duration = Duration::from_millis(500);

pub const SECRET: &str = "the same text on all nodes";

/// In the scenario's directory. It is `/etc/hosts` on all machines.
pub const HOSTS_FILE: &str = "hosts";

/// Its log has segments of 2 MB, so checkpoints and compaction occur in a short test.
const DISK_MEGABYTES: u32 = 120;

/// Mounts the disk, and keeps the namespaces until its input ends. `libfaketime` leaves files in `/dev/shm`.
const HOLDER: &str = r#"mount -t tmpfs -o "size=$1m" disk "$0"; mount -t tmpfs shm /dev/shm
mount --bind "$2" /etc/hosts; hostname "$3"; echo READY; exec cat"#;

const SMALL_LIMITS: &str = "[limits]\ndisk_free_bytes = 4000000\n";

const CONFIGURATION: &str = r#"
[listeners]
bind = "0.0.0.0"

[access]
anonymous_networks = ["10.77.0.0/24"]

[[users]]
name = "ann"
password = "sesame"
tags = ["administrator"]
"#;

/// What a kill takes from a server.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ServerProgram {
    /// `troika`: nothing that it has written.
    Ordinary,
    /// `troika-lossy-disk`: all that it has not synced, as in a power failure.
    Forgetful,
}

/// `cluster.role`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MachineRole {
    Voter,
    Learner,
    Witness,
}

pub struct NodeMachine {
    /// Its name in the cluster, with the port. At first it has the address.
    pub name: String,
    pub address: String,
    /// `node1` for the first machine. All machines resolve it.
    pub host: String,
    /// For the next configuration.
    pub role: MachineRole,
    /// The next configuration has only addresses and a user: no lower disk limit, and no faster elections.
    pub has_default_settings: bool,
    /// The next server sees [`NodeMachine::move_clock`] at once, because it reads a file whenever it reads the time.
    pub has_prompt_clock: bool,
    /// Of the last start.
    pub program: ServerProgram,
    /// The ordinary server of the next start, and the command line.
    pub binary: PathBuf,
    /// Has `troika.toml`, `log` and the mount point `disk`.
    pub dir: PathBuf,
    io_threads: IoThreads,
    server: Option<ChildProcess>,
    is_paused: bool,
    holder: RunningProgram,
}

pub fn host_name(number: usize) -> String {
    format!("node{}", number + 1)
}

impl NodeMachine {
    pub fn new(
        binary: &Path,
        dir: &Path,
        network: &BridgedNetwork,
        number: usize,
        io_threads: IoThreads,
    ) -> Result<NodeMachine, String> {
        let address = BridgedNetwork::address(number);
        let hosts = dir.join(HOSTS_FILE);
        let dir = dir.join(&address);
        fs::create_dir_all(dir.join("disk")).map_err(at_path(&dir))?;
        let dir = dir.canonicalize().map_err(at_path(&dir))?;
        let mut holder = Command::new("unshare");
        holder.args(["--mount", "--uts", "sh", "-ec", HOLDER]);
        holder.arg(dir.join("disk")).arg(DISK_MEGABYTES.to_string());
        holder.arg(hosts).arg(host_name(number));
        let mut holder = RunningProgram::start(network.at(number, holder), program::ends_a_step)?;
        holder.until_ready()?;
        let machine = NodeMachine {
            name: format!("{address}:25672"),
            address,
            host: host_name(number),
            role: MachineRole::Voter,
            has_default_settings: false,
            has_prompt_clock: false,
            program: ServerProgram::Ordinary,
            binary: binary.canonicalize().map_err(at_path(binary))?,
            dir,
            io_threads,
            server: None,
            is_paused: false,
            holder,
        };
        machine.move_clock(0)?;
        machine.set_secret(SECRET)?;
        Ok(machine)
    }

    /// Writes the configuration, for the next start. Without `nodes` it is that of a single node.
    pub fn configure(&self, nodes: &[&str], more: &str) -> Result<(), String> {
        let dir = self.dir.display();
        let limits = if self.has_default_settings {
            ""
        } else {
            SMALL_LIMITS
        };
        let mut text = format!("data_dir = \"{dir}/disk/data\"\n{limits}{CONFIGURATION}{more}");
        if !nodes.is_empty() {
            let (name, timeout) = (&self.name, ELECTION_TIMEOUT.as_millis());
            text += &format!("\n[cluster]\nnodes = {nodes:?}\nadvertise = \"{name}\"\n");
            text += &format!("secret_file = \"{dir}/secret\"\n");
            if !self.has_default_settings {
                text += &format!("election_timeout_ms = {timeout}\n");
            }
            text += match self.role {
                MachineRole::Voter => "",
                MachineRole::Learner => "role = \"learner\"\n",
                MachineRole::Witness => "role = \"witness\"\n",
            };
        }
        self.write("troika.toml", &text)
    }

    pub fn set_secret(&self, secret: &str) -> Result<(), String> {
        self.write("secret", secret)
    }

    /// Sets the offset from the true time. A running server sees it within two seconds.
    pub fn move_clock(&self, days: i32) -> Result<(), String> {
        self.write("clock", &format!("{days:+}d\n"))
    }

    /// Fails if its server, which must be ready, would not notice [`Self::move_clock`].
    pub fn check_clock(&self) -> Result<(), String> {
        let id = self.server_id().ok_or("the server is not started")?;
        let maps = PathBuf::from(format!("/proc/{id}/maps"));
        let libraries = fs::read_to_string(&maps).map_err(at_path(&maps))?;
        match libraries.contains("libfaketime") {
            true => Ok(()),
            false => Err(
                "the clock of a static binary cannot be moved: build with `--features mimalloc`"
                    .into(),
            ),
        }
    }

    /// Replaces a file at once.
    fn write(&self, name: &str, text: &str) -> Result<(), String> {
        let (draft, path) = (self.dir.join("draft"), self.dir.join(name));
        let written = fs::write(&draft, text).and_then(|()| fs::rename(&draft, &path));
        written.map_err(at_path(&path))
    }

    /// Does not wait for anything.
    pub fn start(&mut self, program: ServerProgram) -> Result<(), String> {
        let library = ScenarioNeed::Faketime.installed()?.join("libfaketime.so");
        // The library names its files by the process id, which a later server can have again.
        let shared = format!("/proc/{}/root/dev/shm", self.holder.id());
        for file in fs::read_dir(shared).into_iter().flatten().flatten() {
            if file.file_name().to_string_lossy().contains("faketime") {
                fs::remove_file(file.path()).map_err(at_path(&file.path()))?;
            }
        }
        // `env` keeps the library out of the launchers.
        let mut command = Command::new("env");
        command.arg(format!("LD_PRELOAD={}", library.display()));
        command.arg(match program {
            ServerProgram::Ordinary => self.binary.clone(),
            ServerProgram::Forgetful => server::forgetful_binary(&self.binary)?,
        });
        command
            .args(["serve", "--config"])
            .arg(self.dir.join("troika.toml"))
            .env("FAKETIME_TIMESTAMP_FILE", self.dir.join("clock"))
            .env("FAKETIME_CACHE_DURATION", "1")
            .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
            .env("NO_FAKE_STAT", "1")
            // A fault then finds entries that are not synced.
            .env("FORGETFUL_SYNC_MS", "10");
        command.envs(self.has_prompt_clock.then_some(("FAKETIME_NO_CACHE", "1")));
        self.program = program;
        self.launch(&command)
    }

    /// Starts any command as the server of this machine.
    pub fn launch(&mut self, command: &Command) -> Result<(), String> {
        let (mut command, log) = (self.inside(command), self.dir.join("log"));
        let server = ChildProcess::spawn_with_log(command.stdin(Stdio::null()), &log)?;
        self.server = Some(server);
        Ok(())
    }

    /// Runs a program on this machine, with its network, disk and host name.
    pub fn inside(&self, program: &Command) -> Command {
        let holder = self.holder.id().to_string();
        let mut command = process::through(
            &["nsenter", "--mount", "--net", "--uts", "--target", &holder],
            program,
        );
        // Any script of a recipe may start a server.
        command.envs(self.io_threads.variable());
        command
    }

    /// Runs `troika` with these words on this machine.
    pub fn operate(&self, words: &[&str]) -> Result<String, String> {
        let mut command = Command::new(&self.binary);
        command.args(words).arg("--config");
        process::output(&mut self.inside(command.arg(self.dir.join("troika.toml"))))
    }

    pub fn kill(&mut self) {
        self.server = None;
        self.is_paused = false;
    }

    /// Sends SIGTERM and waits for the end.
    pub fn stop(&mut self) -> Result<(), String> {
        let mut server = self.server.take().ok_or("no server runs")?;
        server.signal(Signal::TERM);
        let mut clock = StallClock::new(STALL_LIMIT);
        match server.wait(&mut clock) {
            Some(status) if status.success() => Ok(()),
            Some(status) => Err(format!("{} stopped with {status}", self.name)),
            None => Err(format!(
                "{} does not stop: {}",
                self.name,
                clock.complaint()
            )),
        }
    }

    pub fn pause(&mut self) {
        self.signal(Signal::STOP);
        self.is_paused = true;
    }

    pub fn resume(&mut self) {
        self.signal(Signal::CONT);
        self.is_paused = false;
    }

    fn signal(&mut self, signal: Signal) {
        if let Some(server) = &mut self.server {
            server.signal(signal);
        }
    }

    /// Whether its server was started, and is not paused.
    pub fn is_awake(&self) -> bool {
        self.server.is_some() && !self.is_paused
    }

    /// The process id of its server.
    pub fn server_id(&self) -> Option<u32> {
        self.server.as_ref().map(|server| server.child.id())
    }

    pub fn has_ended_by_itself(&mut self) -> bool {
        self.server
            .as_mut()
            .is_some_and(|server| !server.is_running())
    }

    /// The output of all its servers so far.
    pub fn log(&self) -> String {
        let bytes = fs::read(self.dir.join("log")).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    pub fn listens(&self, port: u16) -> bool {
        network::has_socket(
            self.holder.id(),
            &format!(":{port:04X}"),
            network::LISTENING,
        )
    }

    pub fn has_client(&self, port: u16) -> bool {
        network::has_socket(
            self.holder.id(),
            &format!(":{port:04X}"),
            network::ESTABLISHED,
        )
    }

    /// The harness's path of a file on the disk.
    pub fn on_disk(&self, name: &str) -> PathBuf {
        format!(
            "/proc/{}/root{}/disk/{name}",
            self.holder.id(),
            self.dir.display()
        )
        .into()
    }

    /// Mounts an empty disk of another size, before a server runs.
    pub fn replace_disk(&self, megabytes: u64) -> Result<(), String> {
        let mut mount = Command::new("mount");
        mount.args(["-t", "tmpfs", "-o", &format!("size={megabytes}m"), "disk"]);
        process::output(&mut self.inside(mount.arg(self.dir.join("disk")))).map(drop)
    }

    /// Uses the file system of the scenario's directory as the disk, before a server runs.
    pub fn use_real_disk(&self) -> Result<(), String> {
        let mut unmount = Command::new("umount");
        process::output(&mut self.inside(unmount.arg(self.dir.join("disk")))).map(drop)
    }

    /// Removes the data directory.
    pub fn wipe(&self) -> Result<(), String> {
        let data = self.on_disk("data");
        fs::remove_dir_all(&data).map_err(at_path(&data))
    }

    /// Takes all free space.
    pub fn fill_disk(&self) -> Result<(), String> {
        let path = self.on_disk("filling");
        let file = File::options().create(true).append(true).open(&path);
        let mut file = file.map_err(at_path(&path))?;
        let zeros = vec![0; 1 << 20];
        loop {
            match file.write_all(&zeros) {
                Ok(()) => {}
                Err(error) if error.kind() == ErrorKind::StorageFull => return Ok(()),
                Err(error) => return Err(at_path(&path)(error)),
            }
        }
    }

    pub fn free_disk(&self) -> Result<(), String> {
        let path = self.on_disk("filling");
        fs::remove_file(&path).map_err(at_path(&path))
    }

    /// Flips the first byte of this text, wherever the log has it.
    pub fn flip_byte(&self, text: &str) -> Result<(), String> {
        let (log, mut flipped) = (self.on_disk("data/log"), 0);
        for file in fs::read_dir(&log).map_err(at_path(&log))? {
            let path = file.map_err(at_path(&log))?.path();
            let bytes = fs::read(&path).map_err(at_path(&path))?;
            for at in memchr::memmem::find_iter(&bytes, text) {
                let file = File::options().write(true).open(&path);
                let written = file.and_then(|file| file.write_all_at(&[!bytes[at]], at as u64));
                written.map_err(at_path(&path))?;
                flipped += 1;
            }
        }
        match flipped {
            0 => Err(format!("the log of {} lacks \"{text}\"", self.name)),
            _ => Ok(()),
        }
    }

    /// Kills the server, and copies its data to where it outlives the machine.
    pub fn save_data(&mut self) {
        self.kill();
        let mut copy = Command::new("cp");
        copy.args(["-a", "--sparse=always"])
            .arg(self.on_disk("data"));
        // A node may have none.
        let _ = process::output(copy.arg(&self.dir));
    }
}
