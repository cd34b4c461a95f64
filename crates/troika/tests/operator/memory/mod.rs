//! Memory is bounded for any backlog: queues, connections, deliveries, consumers that do not
//! acknowledge.
//!
//! Every `cargo test` checks generous limits with few messages. `TROIKA_MEMORY=million` or `long`
//! (with ten million, too) on a release build checks the real limits with full counts. Then each
//! result is also printed on a line that starts with `memory | `, from which `cargo xtask bench
//! memory` makes a table.
//!
//! Caveats: the tests check resident memory of an idle server, not its peak, and need Linux to read
//! it. Times depend on the machine: they are printed, and have no limit.
#![cfg(target_os = "linux")]

pub mod amqp_client;
mod jms_client;
mod rocket_client;
mod server;
mod stalled_consumers;
mod stored_objects;

use std::time::{Duration, Instant};

use amqp_client::MemoryAmqpClient;
use server::MemoryTestServer;

const MB: u64 = 1_000_000;
const KB: usize = 1024;

/// By then, a server has returned unused memory. `cargo xtask bench memory` names this time.
const REST: Duration = Duration::from_secs(3);

/// The number of messages, and the limits.
#[derive(Clone, Copy, PartialEq, Eq)]
enum MemoryScale {
    /// In every test run, with any build.
    Ordinary,
    Quick,
    Million,
    Long,
}

impl MemoryScale {
    fn chosen() -> MemoryScale {
        match std::env::var("TROIKA_MEMORY").as_deref() {
            Ok("quick") => MemoryScale::Quick,
            Ok("million") => MemoryScale::Million,
            Ok("long") => MemoryScale::Long,
            Ok(other) => panic!("TROIKA_MEMORY is quick, million or long, not {other:?}"),
            Err(_) => MemoryScale::Ordinary,
        }
    }

    /// `few`, or `all` if the real limits are checked.
    fn of(self, few: u64, all: u64) -> u64 {
        match self {
            MemoryScale::Ordinary | MemoryScale::Quick => few,
            MemoryScale::Million | MemoryScale::Long => all,
        }
    }

    /// With fewer messages, bodies are larger: if they stayed in memory, every limit would be
    /// exceeded.
    fn body_bytes(self) -> usize {
        match self {
            MemoryScale::Ordinary => 8192,
            MemoryScale::Quick | MemoryScale::Million | MemoryScale::Long => KB,
        }
    }

    /// Other allocators take more; the ordinary test is for growth with every message.
    fn extra_bytes(self) -> u64 {
        self.of(4, 0) * MB
    }

    /// The message count of tests for a million messages.
    fn messages(self) -> u64 {
        match self {
            MemoryScale::Ordinary => 8_000,
            MemoryScale::Quick => 100_000,
            MemoryScale::Million | MemoryScale::Long => 1_000_000,
        }
    }
}

/// Checks that the size comes down to its limit. A benchmark then prints the whole size after a fixed time,
/// which does not depend on the limit.
fn check_resident(what: &str, server: &MemoryTestServer, bar: u64) {
    let (resident, limit) = (
        server.resident(bar),
        bar + MemoryScale::chosen().extra_bytes(),
    );
    assert!(resident <= limit, "{what}: {resident} bytes, above {limit}");
    if MemoryScale::chosen() != MemoryScale::Ordinary {
        std::thread::sleep(REST);
        print_figure(what, server.whole_size() as f64 / MB as f64, "MB");
    }
}

fn print_figure(what: &str, value: f64, unit: &str) {
    if MemoryScale::chosen() != MemoryScale::Ordinary {
        println!("\nmemory | {what} | {value} {unit}");
    }
}

/// `1 million`, `20,000`.
fn number(value: u64) -> String {
    match value {
        1_000_000.. => format!("{} million", value / 1_000_000),
        1_000.. => format!("{},000", value / 1_000),
        _ => value.to_string(),
    }
}

#[test]
fn idle() {
    let server = MemoryTestServer::start();
    check_resident("an idle server", &server, 20 * MB);
}

#[test]
fn idle_queues() {
    let queues = MemoryScale::chosen().of(1_000, 10_000);
    let server = MemoryTestServer::start();
    let mut client = MemoryAmqpClient::open(server.amqp_port());
    for queue in 0..queues {
        client.declare(&format!("q{queue}"));
    }
    check_resident(&format!("{} idle queues", number(queues)), &server, 60 * MB);
}

#[test]
fn connections_with_sessions() {
    let connections = MemoryScale::chosen().of(100, 1_000);
    let server = MemoryTestServer::start();
    let mut clients = Vec::new();
    for _ in 0..connections {
        let mut client = MemoryAmqpClient::open(server.amqp_port());
        (2..=10).for_each(|channel| client.open_channel(channel));
        clients.push(client);
    }
    check_resident(
        &format!("{} connections with 10 sessions each", number(connections)),
        &server,
        100 * MB,
    );
}

/// Where messages wait.
#[derive(Clone, Copy)]
enum BacklogSpread {
    Queues(u64),
    /// Of one queue.
    Priorities(u8),
}

impl BacklogSpread {
    /// Declares and fills the queues, and returns their names.
    fn fill(self, client: &mut MemoryAmqpClient, messages: u64) -> Vec<String> {
        match self {
            BacklogSpread::Queues(queues) => {
                let names: Vec<String> = (0..queues).map(|queue| format!("q{queue}")).collect();
                names.iter().for_each(|name| client.declare(name));
                client.fill(&names, messages, KB);
                names
            }
            BacklogSpread::Priorities(priorities) => {
                client.declare_with_priorities("q", priorities);
                client.fill_priorities("q", priorities, messages, KB);
                vec!["q".into()]
            }
        }
    }
}

/// Fills queues, kills the process, and starts it again with all messages. `limit_mb` is the real limit.
fn waiting(messages: u64, spread: BacklogSpread, limit_mb: u64) {
    let mut server = MemoryTestServer::start();
    let bar = match MemoryScale::chosen() {
        MemoryScale::Ordinary => server.resident(20 * MB) + 15 * MB,
        MemoryScale::Quick | MemoryScale::Million | MemoryScale::Long => limit_mb * MB,
    };
    let mut client = MemoryAmqpClient::open(server.amqp_port());
    let names = spread.fill(&mut client, messages);
    let spread = match spread {
        BacklogSpread::Queues(1) => "in one queue".into(),
        BacklogSpread::Queues(queues) => format!("over {} queues", number(queues)),
        BacklogSpread::Priorities(priorities) => format!("with {priorities} priorities"),
    };
    let what = format!("{} waiting messages of 1 KB {spread}", number(messages));
    check_resident(&what, &server, bar);

    let start = Instant::now();
    server.kill_and_start();
    let mut client = MemoryAmqpClient::open(server.amqp_port());
    let took = start.elapsed().as_secs_f64();
    let found: u64 = names.iter().map(|name| client.count(name)).sum();
    assert_eq!(found, messages, "nothing is lost");
    print_figure("… from SIGKILL until a client is answered", took, "s");
    check_resident("… after that restart", &server, bar);
}

#[test]
fn waiting_in_one_queue() {
    let messages = match MemoryScale::chosen() {
        // Enough to notice a leak per message.
        MemoryScale::Ordinary => 100_000,
        amount => amount.messages(),
    };
    waiting(messages, BacklogSpread::Queues(1), 20);
    if MemoryScale::chosen() == MemoryScale::Long {
        waiting(10_000_000, BacklogSpread::Queues(1), 45);
    }
}

#[test]
fn waiting_over_many_queues() {
    let amount = MemoryScale::chosen();
    let messages = match amount {
        MemoryScale::Ordinary => 20_000,
        amount => amount.messages(),
    };
    waiting(messages, BacklogSpread::Queues(amount.of(100, 1_000)), 32);
    if amount == MemoryScale::Long {
        waiting(10_000_000, BacklogSpread::Queues(1_000), 45);
    }
}

#[test]
fn waiting_with_priorities() {
    let amount = MemoryScale::chosen();
    let messages = match amount {
        MemoryScale::Ordinary => 20_000,
        amount => amount.messages(),
    };
    waiting(messages, BacklogSpread::Priorities(255), 24);
    if amount == MemoryScale::Long {
        waiting(10_000_000, BacklogSpread::Priorities(255), 45);
    }
}

#[test]
fn unsettled_deliveries() {
    let amount = MemoryScale::chosen();
    let messages = amount.messages();
    let server = MemoryTestServer::start();
    let mut client = MemoryAmqpClient::open(server.amqp_port());
    client.declare("q");
    client.fill(&["q".into()], messages, amount.body_bytes());
    client.consume("q", 0);
    client.receive(messages);
    // No required limit: 96 bytes per unacknowledged delivery beside the ready messages.
    let bar = 35 * MB + messages * 96;
    let what = format!(
        "{} unacknowledged deliveries to one consumer",
        number(messages)
    );
    check_resident(&what, &server, bar);
}

#[test]
fn a_consumer_that_never_acknowledges() {
    let amount = MemoryScale::chosen();
    let messages = amount.messages();
    let server = MemoryTestServer::start();
    let mut client = MemoryAmqpClient::open(server.amqp_port());
    client.declare("q");
    client.consume("q", 1000);
    let mut publisher = MemoryAmqpClient::open(server.amqp_port());
    publisher.fill(&["q".into()], messages, amount.body_bytes());
    client.receive(1000);
    let what = format!(
        "a consumer that never acknowledges, prefetch 1000, with {} messages waiting",
        number(messages)
    );
    check_resident(&what, &server, 40 * MB);
}

#[test]
fn delayed_messages() {
    let amount = MemoryScale::chosen();
    let messages = amount.messages();
    let server = MemoryTestServer::start();
    rocket_client::delay(server.remoting_port(), messages, amount.body_bytes());
    // No required limit: the same as for ready messages.
    check_resident(
        &format!("{} delayed messages of 1 KB", number(messages)),
        &server,
        35 * MB,
    );
}

#[test]
fn scheduled_messages() {
    let amount = MemoryScale::chosen();
    let (messages, server) = (amount.messages(), MemoryTestServer::start());
    let properties = [
        ("AMQ_SCHEDULED_PERIOD", "7200000"),
        ("AMQ_SCHEDULED_REPEAT", "3"),
    ];
    let port = server.openwire_port();
    crate::jms_producer::send_scheduled(port, "q", &properties, messages, amount.body_bytes());
    let what = format!("{} scheduled JMS messages of 1 KB", number(messages));
    check_resident(&what, &server, 35 * MB);
}

#[test]
fn a_filtered_consumer_behind_others_messages() {
    let amount = MemoryScale::chosen();
    let messages = amount.messages();
    let server = MemoryTestServer::start();
    let mut client = MemoryAmqpClient::open(server.amqp_port());
    client.declare("q");
    client.fill(&["q".into()], messages, amount.body_bytes());
    let mut consumer =
        jms_client::MemoryJmsConsumer::open(server.openwire_port(), "q", "wanted = 'yes'");
    client.publish_selected("q");
    consumer.receive();
    let what = format!(
        "a filtered consumer behind {} messages that do not match",
        number(messages)
    );
    check_resident(&what, &server, 40 * MB);
}

#[test]
fn a_client_that_stops_reading() {
    let amount = MemoryScale::chosen();
    let messages = amount.messages();
    let server = MemoryTestServer::start();
    let mut client = MemoryAmqpClient::open(server.amqp_port());
    client.declare("q");
    client.fill(&["q".into()], messages, amount.body_bytes());
    let mut silent = MemoryAmqpClient::open(server.amqp_port());
    silent.consume("q", 0);
    // Other clients are served in the meantime.
    client.declare("other");
    client.fill(&["other".into()], 2_000, KB);
    client.consume("other", 0);
    client.receive(2_000);
    let what = format!(
        "a client that stops reading, with {} messages waiting",
        number(messages)
    );
    check_resident(&what, &server, 45 * MB);
}
