//! Passwords and answers that are typed on a terminal.

use std::fs::File;
use std::io::{Read, Write};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{LocalModes, tcgetattr};

use crate::control::{done, json};
use crate::server::OperatorServer;
use crate::waiting::Polling;

pub struct TestTerminal {
    pub keyboard: File,
    pub terminal: File,
}

impl TestTerminal {
    pub fn open() -> TestTerminal {
        let controller = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
        grantpt(&controller).unwrap();
        unlockpt(&controller).unwrap();
        let name = ptsname(&controller, Vec::new()).unwrap();
        let mut options = File::options();
        let terminal = options.read(true).write(true);
        TestTerminal {
            keyboard: File::from(controller),
            terminal: terminal.open(name.to_str().unwrap()).unwrap(),
        }
    }

    fn has_echo(&self) -> bool {
        let modes = tcgetattr(&self.terminal).unwrap().local_modes;
        modes.contains(LocalModes::ECHO)
    }

    fn run(&self, dir: &Path, words: &[&str]) -> Child {
        Command::new(env!("CARGO_BIN_EXE_troika"))
            .current_dir(dir)
            .args(words)
            .env("TROIKA__DATA_DIR", "data")
            .stdin(self.terminal.try_clone().unwrap())
            .stdout(Stdio::null())
            .stderr(self.terminal.try_clone().unwrap())
            .spawn()
            .unwrap()
    }

    /// Starts a command and waits until it asks for a password.
    fn start(&self, dir: &Path, words: &[&str]) -> Child {
        assert!(self.has_echo());
        let asked = self.run(dir, words);
        let polling = Polling::start();
        while self.has_echo() {
            assert!(polling.pause(), "the password would be seen");
        }
        asked
    }
}

#[test]
fn an_interrupted_question_leaves_the_terminal_as_it_was() {
    let dir = tempfile::tempdir().unwrap();
    let terminal = TestTerminal::open();
    let mut asked = terminal.start(dir.path(), &["hash-password"]);
    kill_process(Pid::from_child(&asked), Signal::INT).unwrap();
    let status = asked.wait().unwrap();
    assert_eq!(status.signal(), Some(Signal::INT.as_raw()));
    assert!(terminal.has_echo());
}

#[test]
fn a_known_password_is_asked_for_once() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut server = OperatorServer::start(dir, "log", &[]);
    server.ready();
    let mut terminal = TestTerminal::open();
    let mut asked = terminal.start(dir, &["rabbitmqctl", "authenticate_user", "guest"]);
    terminal.keyboard.write_all(b"guest\n").unwrap();
    assert!(ended(&mut asked).is_some_and(|status| status.success()));
    server.process.end();
}

#[test]
fn only_a_person_is_asked_before_messages_are_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut server = OperatorServer::start(dir, "log", &[]);
    server.ready();
    let declared = done(dir, "queue declare orders");
    assert_eq!(declared, "declared the queue \"orders\"\n");
    done(dir, "send queue://orders --body kept");
    done(dir, "topic declare news");
    done(dir, "vhost add shop");
    // Returns the exit code, and the question.
    let typed_after = |words: &str, meanwhile: &dyn Fn(), answer: &str| {
        let mut terminal = TestTerminal::open();
        let mut asked = terminal.run(dir, &Vec::from_iter(words.split(' ')));
        let mut question = Vec::new();
        while !answer.is_empty() && !question.ends_with(b"[y/N] ") {
            let mut byte = [0];
            terminal.keyboard.read_exact(&mut byte).unwrap();
            question.extend(byte);
        }
        meanwhile();
        terminal.keyboard.write_all(answer.as_bytes()).unwrap();
        let code = ended(&mut asked).and_then(|status| status.code());
        (code, String::from_utf8(question).unwrap())
    };
    let typed = |words: &str, answer: &str| typed_after(words, &|| (), answer);
    let question = "Purge the queue \"orders\", which has 1 message and 0 consumers? [y/N] ";
    assert_eq!(
        typed("queue purge orders", "\n"),
        (Some(1), question.into())
    );
    for words in [
        "queue delete orders",
        "dead-letters purge orders",
        "topic delete news",
        "vhost delete shop",
    ] {
        assert_eq!(typed(words, "no\n").0, Some(1), "{words}");
    }
    assert_eq!(json(dir, "queue show orders")["queue"]["ready"], 1);
    // A message that arrives while the question is open stays.
    let send = || drop(done(dir, "send queue://orders --body kept"));
    for words in ["queue purge orders", "queue purge orders --text kept"] {
        assert_eq!(typed_after(words, &send, "y\n").0, Some(0), "{words}");
        assert_eq!(json(dir, "queue show orders")["queue"]["ready"], 1);
    }
    assert_eq!(typed("queue purge orders", "y\n").0, Some(0));
    assert_eq!(json(dir, "queue show orders")["queue"]["ready"], 0);
    assert_eq!(typed("topic delete news --yes", "").0, Some(0));
    assert_eq!(done(dir, "queue delete orders"), "deleted messages: 0\n");
    server.process.end();
}

/// `None` if it still waits for something.
fn ended(process: &mut Child) -> Option<ExitStatus> {
    let polling = Polling::start();
    while polling.pause() {
        if let Some(status) = process.try_wait().unwrap() {
            return Some(status);
        }
    }
    process.kill().unwrap();
    process.wait().unwrap();
    None
}
