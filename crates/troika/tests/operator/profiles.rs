//! No command reaches the local server while a profile is chosen.

use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Command, Output};

use crate::control::{done, json};
use crate::server::OperatorServer;

const TROIKA: &str = env!("CARGO_BIN_EXE_troika");

fn with_profile(program: &Path, dir: &Path, words: &str) -> Output {
    let mut command = Command::new(program);
    command.current_dir(dir).args(words.split(' '));
    command
        .env("TROIKA__DATA_DIR", "data")
        .env("TROIKA_PROFILE", "staging");
    command.output().unwrap()
}

#[track_caller]
fn assert_refused(output: &Output, words: &str) {
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(said.contains("cannot use a profile"), "{words}: {said}");
    assert_eq!(output.status.code(), Some(2), "{words}");
}

#[test]
fn a_command_that_cannot_use_the_profile_does_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut server = OperatorServer::start(dir, "log", &[]);
    server.ready();
    done(dir, "queue declare orders");
    done(dir, "send queue://orders --body 1");
    let troika = |words: &str| with_profile(Path::new(TROIKA), dir, words);
    for words in [
        "backup copy",
        "restore copy --queue orders",
        "inspect",
        "cluster force-recover --yes",
        "bench amqp",
        "activemq stop",
        "activemq dstat",
        "mqadmin topicList",
        "mqshutdown broker",
        "tools.sh org.apache.rocketmq.example.quickstart.Producer",
        "rabbitmqadmin purge queue name=orders",
        "rabbitmqctl purge_queue orders",
        "rabbitmqctl purge_queue -- --data-dir",
        "rabbitmq-diagnostics ping",
        "rabbitmq-plugins list",
        "rabbitmq-queues peek orders 1",
        "rabbitmq-streams delete_super_stream orders",
        "rabbitmq-upgrade drain",
        "--profile staging rabbitmqctl purge_queue orders --data-dir data",
        "serve --profile=staging",
    ] {
        assert_refused(&troika(words), words);
    }
    for (tool, words) in [
        ("rabbitmqctl", "purge_queue orders"),
        ("rabbitmqadmin", "purge queue name=orders"),
        ("mqadmin", "topicList"),
        ("activemq", "stop"),
    ] {
        symlink(TROIKA, dir.join(tool)).unwrap();
        assert_refused(&with_profile(&dir.join(tool), dir, words), tool);
    }
    assert_eq!(json(dir, "queue show orders")["queue"]["ready"], 1);
    assert!(!dir.join("copy").exists());

    // These name their server, or need none.
    for words in [
        "backup copy --data-dir data",
        "inspect copy",
        "rabbitmqctl list_queues --data-dir=data",
        "list queues --data-dir data",
        "backup --help",
        "mqadmin help",
        "completion bash",
    ] {
        let output = troika(words);
        assert!(output.status.success(), "{words}: {output:?}");
    }
}
