//! A prepared branch outlives all members that have logged it.

use broker::command_batch::{AckMode, Command, ConsumerOptions, Credit, Exclusivity, StreamStart};
use broker::event::{Delivery, Event};
use broker::id::{ConsumerId, SessionId, Token};
use broker::shard_state::TransactionDecision;
use gateway::frontend::Alarms;
use store::{CrashLoss, SimDisk};

use super::cases::{cluster_on, publish, queue, run};
use super::{MEMBERS, SimCluster, T};
use crate::branch_commands;

const SESSION: SessionId = SessionId(1);

/// Executes a command, and returns the deliveries that follow.
fn deliveries_after(cluster: &mut SimCluster, command: Command) -> Vec<Delivery> {
    cluster.event_loop().commands.push(SESSION, command);
    // A lead is idle while it waits for a record from its disk.
    let end = cluster.time + T;
    while cluster.turn(Alarms::NONE).unwrap() || cluster.time < end {}
    let events = cluster.event_loop().internal_events.drain(..);
    let deliveries = events.filter_map(|seen| match seen.event {
        Event::Deliver(delivery) => Some(delivery),
        _ => None,
    });
    deliveries.collect()
}

fn consume(cluster: &mut SimCluster) -> Vec<Delivery> {
    let attach = Command::Attach {
        token: Token(2),
        consumer: ConsumerId(7),
        queue: queue(&cluster.event_loop().engine),
        options: ConsumerOptions {
            ack_mode: AckMode::Manual,
            exclusivity: Exclusivity::Shared,
            priority: 0,
            filter: None,
            credit: Credit::Set(10),
            start: StreamStart::Next,
            ack_timeout_ms: None,
        },
    };
    deliveries_after(cluster, attach)
}

#[test]
fn prepared_branches_are_copied_to_new_members_and_stay_hidden() {
    let mut cluster = cluster_on(SimDisk::new());
    publish(&mut cluster, 2);
    run(&mut cluster).unwrap();
    let taken = consume(&mut cluster);
    for (name, delivery, sends) in [("a", &taken[0], 3), ("b", &taken[1], 1)] {
        let commands = &mut cluster.event_loop().commands;
        branch_commands::begin(commands, SESSION, name, (delivery.queue, delivery.position));
        publish(&mut cluster, sends);
        cluster.event_loop().commands.commit(SESSION, Token(3));
    }
    run(&mut cluster).unwrap();

    for at in 0..MEMBERS {
        cluster.await_agreement().unwrap();
        // So the new member has the branches from a checkpoint, not from their log entries.
        let now = cluster.now;
        for engine in cluster.machines.iter_mut().filter_map(|it| it.engine_mut()) {
            engine.checkpoint(now);
            engine.store_mut().step();
        }
        cluster.wipe(at);
        cluster.await_agreement().unwrap();
    }
    cluster.await_lead().unwrap();
    cluster.kill(cluster.serving, CrashLoss::Everything);
    cluster.await_lead().unwrap();
    assert_eq!(consume(&mut cluster).len(), 0);

    let commit = branch_commands::decide(Token(4), "a", TransactionDecision::Commit);
    assert_eq!(deliveries_after(&mut cluster, commit).len(), 3);
    let abort = branch_commands::decide(Token(5), "b", TransactionDecision::Abort);
    let returned = deliveries_after(&mut cluster, abort);
    let returned = returned.iter().map(|one| (one.message, one.redelivered));
    assert_eq!(Vec::from_iter(returned), [(taken[1].message, true)]);
    cluster.await_agreement().unwrap();
}
