//! Workers and followers change nothing that a client can see.
//!
//! A seed draws a [`Script`] for each protocol: one client sends to its own queue, ends its connection in some way, and
//! connects again at once. The script says what the client must see. It is played against a server without workers,
//! against one with eight, and at the nodes of clusters.
//!
//! Nothing that is compared depends on timing. A client reads until a message that it has just sent, and a burst that
//! it does not wait for fits the server's socket. A login waits for earlier connections only for
//! [`PREDECESSOR_WAIT`], so a conversation with a slower login is played again.
//!
//! Caveats: there is no TLS, and no election. The faults that this finds are races, so a seed may need several runs.

mod conversation;
mod script;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use serde_json::json;
use support::Rng;

use crate::clients::RandomClient;
use crate::clients::management::ManagementActor;
use crate::interface::Interface;
use crate::repetition;
use crate::shape::Shape;
use crate::tested_server::{OPERATOR, TestedServer, own_process, user_section};
use conversation::Conversation;
pub use conversation::{Identity, Speaker, WILL, marked};
pub use script::Claim;
use script::Script;

const PREDECESSOR_WAIT: Duration =
    Duration::from_millis(gateway::predecessors::PREDECESSOR_WAIT_MS);
const SEEDS: std::ops::Range<u64> = 0..16;
/// How often a conversation is played while its logins are too slow.
const PLAYS_MAX: usize = 3;
const USER: &str = "ann";
/// It may have one connection.
const LIMITED_USER: &str = "solo";
/// No window of deliveries is ever full.
const SETTINGS: &str = "[mqtt]\nprefetch = 200\n";

/// The nodes to which a client connects.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Entry {
    Leader,
    Follower,
    /// The script draws one for each connection.
    AnyNode,
}

#[test]
fn clients_see_the_same_without_workers() {
    play_all(0, Entry::Leader);
}

#[test]
#[cfg(target_os = "linux")]
fn clients_see_the_same_with_eight_workers() {
    play_all(8, Entry::Leader);
}

#[test]
#[cfg(target_os = "linux")]
fn clients_see_the_same_through_a_follower() {
    play_all(0, Entry::Follower);
}

#[test]
#[cfg(target_os = "linux")]
fn clients_see_the_same_at_changing_nodes() {
    play_all(2, Entry::AnyNode);
}

fn play_all(io_threads: usize, entry: Entry) {
    let _process = own_process();
    let shape = Shape {
        io_threads,
        is_cluster: entry != Entry::Leader,
    };
    let users = [USER, LIMITED_USER].map(|name| user_section(name, &[]));
    let mut server = TestedServer::start(shape, &format!("{SETTINGS}{}", users.concat()));
    let mut operator = ManagementActor::open(&server, OPERATOR);
    let path = format!("/user-limits/{LIMITED_USER}/max-connections");
    operator.must("PUT", &path, &json!({"value": 1}));
    operator.wire().close();
    let test = std::thread::current().name().unwrap_or("ways").to_owned();
    let mut failures = Vec::new();
    for seed in support::tiered_seeds(SEEDS) {
        let mut chance = Rng::new(seed);
        for interface in Interface::all().into_iter().filter(|it| !it.is_http()) {
            let script = Script::draw(interface, &mut chance);
            if let Err(difference) = play(&mut server, entry, &script, seed) {
                let command = repetition(seed, &test);
                failures.push(format!("{interface:?}: {difference}\n    {command}\n"));
            }
        }
    }
    assert!(failures.is_empty(), "\n{}", failures.concat());
}

fn play(server: &mut TestedServer, entry: Entry, script: &Script, seed: u64) -> Result<(), String> {
    for play in 0..PLAYS_MAX {
        let name = format!("{:?}-{seed}-{play}", script.interface);
        let mut conversation = Conversation::new(server, entry, script, name);
        // A client panics if an answer never comes.
        let outcome = catch_unwind(AssertUnwindSafe(|| conversation.play()));
        let outcome = outcome.unwrap_or_else(|_| Err("the client has panicked".into()));
        if conversation.slowest_login < PREDECESSOR_WAIT {
            return outcome.map_err(|difference| format!("{difference}{}", conversation.place()));
        }
    }
    Err(format!("a login always takes {PREDECESSOR_WAIT:?}"))
}
