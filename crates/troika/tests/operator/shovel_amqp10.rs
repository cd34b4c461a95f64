//! Shovels with an AMQP 1.0 end, between two servers.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use crate::bridges::once;
use crate::control::{bench, done, json as shown};
use crate::holding_consumer::listener;
use crate::http::start;
use crate::waiting::Polling;

const PASSWORD: &str = "planted-sesame";

/// Only `far` has TLS, and `near` trusts it.
fn configure(near: &Path, far: &Path) {
    let mut issue = Command::new(env!("CARGO_BIN_EXE_troika"));
    assert!(
        issue
            .arg("certificates")
            .arg(far)
            .output()
            .unwrap()
            .status
            .success()
    );
    let settings = "listeners.amqps = 0\nlisteners.openwires = 0\nlisteners.stomps = false\n\
                    tls.certificate = 'server.pem'\ntls.key = 'server-key.pem'\n";
    fs::write(far.join("troika.toml"), settings).unwrap();
    let settings = format!(
        "bridges.tls.ca = {:?}\namqp.max_message_size = 400000\n",
        far.join("ca.pem")
    );
    fs::write(near.join("troika.toml"), settings).unwrap();
}

fn until(mut holds: impl FnMut() -> Result<(), Value>) {
    let polling = Polling::start();
    while let Err(found) = holds() {
        assert!(polling.pause(), "{found}");
    }
}

fn has_reason(dir: &Path, name: &str, text: &str) {
    until(|| {
        let bridge = shown(dir, &format!("bridge show {name}"));
        assert!(!bridge.to_string().contains(PASSWORD), "{bridge}");
        let has_it = bridge["reason"]
            .as_str()
            .is_some_and(|it| it.contains(text));
        has_it.then_some(()).ok_or(bridge)
    });
}

#[test]
fn messages_go_there_and_back() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (near, far) = (dirs[0].path(), dirs[1].path());
    configure(near, far);
    let servers = [start(near).0, start(far).0];
    done(far, &format!("user add ann --password {PASSWORD}"));
    done(far, "permission set ann .* .* .*");
    let uri = |name| {
        format!(
            "{name}://ann:{PASSWORD}@127.0.0.1:{}",
            listener(far, name).port()
        )
    };
    let fill = |dir, words| {
        assert!(
            bench(listener(dir, "amqp").port(), words)
                .status()
                .unwrap()
                .success()
        )
    };

    fill(near, "--queue in --fill 1 --size 300000");
    fill(near, "--queue in --fill 99");
    let there = json!({
        "src-uri": "amqp://", "src-queue": "in", "reconnect-delay": 0.05, "dest-add-forward-headers": true,
        "dest-protocol": "amqp10", "dest-uri": uri("amqps"), "dest-address": "/queues/mid",
    });
    done(near, &format!("bridge add there {there}"));
    has_reason(near, "there", "amqp:not-found");
    done(far, "queue declare mid");
    let bridge = once(near, "there", "forwarded", 100);
    assert_eq!(bridge["links"][0]["target"]["address"], "/queues/mid");
    let first = shown(far, "queue peek mid --limit 1").to_string();
    assert!(first.contains("x-opt-shovel-name"), "{first}");

    // The first shovel takes no more than its count, and the second one stops before a message that is too large.
    fill(far, "--queue mid --fill 1 --size 2000000");
    let mut back = json!({
        "src-protocol": "amqp10", "src-uri": uri("amqp"), "src-address": "/queues/mid", "src-prefetch-count": 7,
        "src-delete-after": 60, "dest-uri": "amqp://", "dest-queue": "out",
    });
    done(near, &format!("bridge add back {back}"));
    until(|| {
        let bridges = shown(near, "bridge list");
        (!bridges.to_string().contains("\"back\""))
            .then_some(())
            .ok_or(bridges)
    });
    let holds = |dir, queue: &str, count: u64| {
        until(|| {
            let queue = shown(dir, &format!("queue show {queue}"));
            (queue["queue"]["ready"] == count)
                .then_some(())
                .ok_or(queue)
        });
    };
    holds(near, "out", 60);
    holds(far, "mid", 41);
    back["src-delete-after"] = "never".into();
    done(near, &format!("bridge add rest {back}"));
    has_reason(near, "rest", "larger than configured max size");
    let met = crate::tenants::await_limit(near, "bytes of a message", 1);
    assert!(met["subject"].as_str().unwrap().contains("rest"), "{met}");
    once(near, "rest", "forwarded", 40);
    done(near, "bridge delete rest");
    holds(near, "out", 100);
    holds(far, "mid", 1);
    assert!(
        servers
            .iter()
            .all(|server| !server.log().contains(PASSWORD))
    );
}
