//! Starts the binary like an operator.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, ExitStatus, Stdio};

use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use socket2::{Domain, Socket, Type};

use crate::waiting::{Polling, accepts};

/// A server process; killed at the end of the test.
pub struct OperatorProcess(Child);

impl OperatorProcess {
    /// A server gets the [drawn](support::io_threads) number of I/O threads, unless its `troika.toml` has one.
    pub fn start(command: &mut Command) -> OperatorProcess {
        let file = command
            .get_current_dir()
            .and_then(|dir| fs::read_to_string(dir.join("troika.toml")).ok());
        if !file.is_some_and(|text| text.contains("io_threads")) {
            let count = support::io_threads::of_this_test();
            println!("drawn: {}={count}", support::io_threads::VARIABLE);
            command.env("TROIKA__IO_THREADS", count.to_string());
        }
        OperatorProcess(command.spawn().unwrap())
    }

    pub fn id(&self) -> u32 {
        self.0.id()
    }

    pub fn kill(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }

    /// Waits until it ends by itself.
    pub fn wait(&mut self) -> ExitStatus {
        self.0.wait().unwrap()
    }

    /// After SIGSTOP, waits until all threads have stopped: on a busy machine, some run on for a while.
    pub fn signal(&self, signal: Signal) {
        let id = Pid::from_child(&self.0);
        kill_process(id, signal).unwrap();
        if signal == Signal::STOP {
            let (_, status) = waitpid(Some(id), WaitOptions::UNTRACED).unwrap().unwrap();
            assert!(status.stopped(), "it has ended");
        }
    }

    /// Sends SIGTERM and expects a successful exit.
    pub fn end(&mut self) {
        self.signal(Signal::TERM);
        assert!(self.0.wait().unwrap().success());
    }

    /// Waits until the server accepts connections at this address.
    pub fn listens_at(&mut self, address: SocketAddr) {
        let polling = Polling::start();
        while !accepts(address) {
            assert_eq!(self.0.try_wait().unwrap(), None, "it has ended");
            assert!(polling.pause(), "nobody listens at {address}");
        }
    }
}

impl Drop for OperatorProcess {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A server with readable standard output and log.
pub struct OperatorServer {
    pub process: OperatorProcess,
    stdout: Option<BufReader<ChildStdout>>,
    log: PathBuf,
}

impl OperatorServer {
    /// `name` is the name of the log file; all servers of a test share one data directory.
    pub fn start(dir: &Path, name: &str, flags: &[&str]) -> OperatorServer {
        let mut command = command(dir);
        command.args(flags);
        OperatorServer::of(command, dir.join(name))
    }

    pub fn of(mut command: Command, log: PathBuf) -> OperatorServer {
        command.stdout(Stdio::piped());
        command.stderr(File::create(&log).unwrap());
        let mut process = OperatorProcess::start(&mut command);
        let stdout = BufReader::new(process.0.stdout.take().expect("piped"));
        OperatorServer {
            process,
            stdout: Some(stdout),
            log,
        }
    }

    /// Closes the reading end of its standard output.
    pub fn close_stdout(&mut self) {
        self.stdout = None;
    }

    /// The next line of its standard output.
    pub fn line(&mut self) -> String {
        let mut line = String::new();
        let stdout = self.stdout.as_mut().expect("open");
        stdout.read_line(&mut line).unwrap();
        line
    }

    /// Waits until the server is ready; returns its AMQP address.
    pub fn ready(&mut self) -> SocketAddr {
        let line = self.line();
        assert!(line.starts_with("troika ready "), "{line:?} {}", self.log());
        let mut words = line.split_whitespace();
        let amqp = words.find_map(|word| word.strip_prefix("amqp="));
        amqp.expect("named").parse().unwrap()
    }

    pub fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap()
    }

    /// Waits until the log contains this text.
    pub fn says(&self, text: &str) {
        let polling = Polling::start();
        while !self.log().contains(text) {
            assert!(polling.pause(), "{text:?} is not in {}", self.log());
        }
    }
}

/// A loopback address at which nobody listens, and at which a server can. It stays bound until the tests end, so
/// the system gives its port to no other listener or connection.
pub fn free_address() -> SocketAddr {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.set_reuse_address(true).unwrap();
    socket
        .bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into())
        .unwrap();
    let address = socket.local_addr().unwrap().as_socket().unwrap();
    std::mem::forget(socket);
    address
}

/// With ports that the system chooses.
pub fn command(dir: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
    command
        .current_dir(dir)
        .args(["serve", "--data-dir", "data"]);
    crate::ports::choose(&mut command, 0);
    command
}

/// The error message of a failed start.
pub fn refusal(mut command: Command) -> String {
    let output = command.output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert!(output.stdout.is_empty(), "it never says that it is ready");
    String::from_utf8(output.stderr).unwrap()
}
