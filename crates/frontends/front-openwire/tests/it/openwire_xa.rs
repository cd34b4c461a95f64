//! XA branches of failover clients, and their limits. The transcripts have the rest.

use openwire::{
    ConnectionInfo, KeepAliveInfo, OpenwireCommand, TransactionId, TransactionStep, XaTransactionId,
};

use testbed::harness::GatewayHarness;
use testbed::openwire_client::{OpenwireTestClient, frontends, harness, queue};
use testbed::openwire_client::{step, xid};

pub fn failover_client(world: &mut GatewayHarness, failover_reconnect: bool) -> OpenwireTestClient {
    let mut client = OpenwireTestClient::negotiate(world, "ID:1", &OpenwireTestClient::plain());
    let info = ConnectionInfo {
        fault_tolerant: true,
        failover_reconnect,
        ..client.connection_info()
    };
    client.request(world, OpenwireCommand::ConnectionInfo(info));
    client.send_commands(world, [client.session_info(1)]);
    client
}

/// Begins a branch with one message.
pub fn work(client: &mut OpenwireTestClient, world: &mut GatewayHarness, number: u32) {
    let mut message = client.text(queue("q"), &format!("m{number}"));
    message.transaction_id = Some(xid(number));
    let begin = step(xid(number), TransactionStep::Begin);
    client.send_commands(world, [begin, OpenwireCommand::Message(message)]);
}

/// The answer, without its correlation id.
pub fn ask(
    client: &mut OpenwireTestClient,
    world: &mut GatewayHarness,
    number: u32,
    what: TransactionStep,
) -> String {
    let lines = client.request(world, step(xid(number), what));
    let mut words: Vec<&str> = lines[0].split(' ').collect();
    words.remove(1);
    words.join(" ")
}

fn complete(client: &mut OpenwireTestClient, world: &mut GatewayHarness, number: u32) {
    let vote = ask(client, world, number, TransactionStep::Prepare);
    assert_eq!(vote, "IntegerResponse 0");
    let done = ask(client, world, number, TransactionStep::CommitTwoPhase);
    assert_eq!(done, "Response");
}

pub fn assert_stored(world: &mut GatewayHarness, texts: &[&str]) {
    let lines = OpenwireTestClient::open(world, "ID:2").consume(world, 1, queue("q"), 10);
    let expected = texts
        .iter()
        .map(|text| format!("Dispatch 1 queue://q {text}"));
    assert_eq!(lines[1..], Vec::from_iter(expected));
}

#[test]
fn a_branch_that_is_repeated_after_a_failover_is_stored_once() {
    let steps = [TransactionStep::Prepare, TransactionStep::CommitTwoPhase];
    for arrived in 0..=steps.len() {
        let mut world = harness();
        let mut client = failover_client(&mut world, false);
        work(&mut client, &mut world, 1);
        for what in &steps[..arrived] {
            ask(&mut client, &mut world, 1, *what);
        }
        world.crash(frontends());
        let mut client = failover_client(&mut world, true);
        for number in [1, 2] {
            work(&mut client, &mut world, number);
            complete(&mut client, &mut world, number);
        }
        assert_stored(&mut world, &["m1", "m2"]);
    }
}

/// The client repeats no acknowledgement, so its branch looks empty.
#[test]
fn a_repeated_branch_without_work_is_not_read_only() {
    let mut world = harness();
    let mut client = failover_client(&mut world, false);
    client.send(&mut world, queue("q"), "m");
    client.consume(&mut world, 1, queue("q"), 10);
    let mut ack = client.ack(openwire::AckType::Standard, 0, 0);
    ack.transaction_id = Some(xid(1));
    let begin = || step(xid(1), TransactionStep::Begin);
    client.send_commands(&mut world, [begin(), OpenwireCommand::MessageAck(ack)]);
    ask(&mut client, &mut world, 1, TransactionStep::Prepare);
    // First it is prepared, then committed.
    for _ in 0..2 {
        world.crash(frontends());
        let mut client = failover_client(&mut world, true);
        client.send_commands(&mut world, [begin()]);
        complete(&mut client, &mut world, 1);
    }
    assert_stored(&mut world, &[]);
}

/// Replays an ended branch with one message. The skipped command id is that of its acknowledgement.
fn replay_without_ack(client: &mut OpenwireTestClient, world: &mut GatewayHarness, number: u32) {
    work(client, world, number);
    let skipped = OpenwireCommand::KeepAliveInfo(KeepAliveInfo::default());
    client.client.sender.notify(skipped, &mut Vec::new());
    assert_eq!(ask(client, world, number, TransactionStep::End), "Response");
}

#[test]
fn a_replayed_branch_that_has_lost_an_acknowledgement_is_rolled_back() {
    let mut world = harness();
    let mut client = failover_client(&mut world, true);
    client.consume(&mut world, 1, queue("in"), 10);
    replay_without_ack(&mut client, &mut world, 1);
    let vote = ask(&mut client, &mut world, 1, TransactionStep::Prepare);
    assert!(vote.ends_with("rolled back xaErrorCode:100"), "{vote}");
    let rollback = ask(&mut client, &mut world, 1, TransactionStep::Rollback);
    assert_eq!(rollback, "Response");
    // Nothing is missing before this END.
    work(&mut client, &mut world, 2);
    ask(&mut client, &mut world, 2, TransactionStep::End);
    complete(&mut client, &mut world, 2);
    assert_stored(&mut world, &["m2"]);
}

#[test]
fn a_replayed_branch_with_a_gap_is_committed_if_it_was_prepared() {
    let steps = [TransactionStep::Prepare, TransactionStep::CommitTwoPhase];
    for arrived in 1..=steps.len() {
        let mut world = harness();
        let mut client = failover_client(&mut world, false);
        work(&mut client, &mut world, 1);
        for what in &steps[..arrived] {
            ask(&mut client, &mut world, 1, *what);
        }
        world.crash(frontends());
        let mut client = failover_client(&mut world, true);
        client.consume(&mut world, 1, queue("in"), 10);
        replay_without_ack(&mut client, &mut world, 1);
        complete(&mut client, &mut world, 1);
        assert_stored(&mut world, &["m1"]);
    }
}

#[test]
fn a_gap_means_nothing_without_a_consumer_or_after_the_replay() {
    let mut world = harness();
    let mut client = failover_client(&mut world, true);
    replay_without_ack(&mut client, &mut world, 1);
    complete(&mut client, &mut world, 1);
    client.consume(&mut world, 1, queue("in"), 10);
    client.send(&mut world, queue("q"), "plain");
    replay_without_ack(&mut client, &mut world, 2);
    complete(&mut client, &mut world, 2);
    assert_stored(&mut world, &["m1", "plain", "m2"]);
}

#[test]
fn the_branches_of_one_producer_end_in_any_order() {
    let mut world = harness();
    let mut client = failover_client(&mut world, true);
    for number in [1, 2] {
        work(&mut client, &mut world, number);
    }
    client.send(&mut world, queue("q"), "plain");
    for number in [2, 1] {
        complete(&mut client, &mut world, number);
    }
    assert_stored(&mut world, &["plain", "m2", "m1"]);
}

#[test]
fn a_long_xid_is_refused() {
    let mut world = harness();
    let mut client = OpenwireTestClient::open(&mut world, "ID:1");
    let long = TransactionId::Xa(XaTransactionId {
        format_id: 1,
        global_transaction_id: Some([0; 129].into()),
        branch_qualifier: None,
    });
    assert_eq!(
        client.request(&mut world, step(long, TransactionStep::Begin)),
        [
            "ExceptionResponse 3 XAException: A part of the Xid is longer than 128 bytes xaErrorCode:-5"
        ]
    );
}

#[test]
fn prepared_branches_are_limited() {
    const MAX: u32 = 8_192;
    let mut world = harness();
    let mut client = OpenwireTestClient::open(&mut world, "ID:1");
    for first in (0..MAX).step_by(512) {
        let mut commands = Vec::new();
        for number in first..first + 512 {
            let mut message = client.text(queue("q"), "m");
            message.transaction_id = Some(xid(number));
            commands.push(step(xid(number), TransactionStep::Begin));
            commands.push(OpenwireCommand::Message(message));
            commands.push(step(xid(number), TransactionStep::Prepare));
        }
        client.send_frames(&mut world, &commands);
    }
    work(&mut client, &mut world, MAX);
    assert_eq!(
        ask(&mut client, &mut world, MAX, TransactionStep::Prepare),
        "ExceptionResponse XAException: Transaction rolled back: the limit of 8192 prepared \
         transactions is reached xaErrorCode:104"
    );
    let listed = ask(&mut client, &mut world, 0, TransactionStep::Recover);
    assert_eq!(listed, "DataArrayResponse 8192");
    ask(&mut client, &mut world, 0, TransactionStep::Rollback);
    work(&mut client, &mut world, MAX);
    complete(&mut client, &mut world, MAX);

    let mut other = OpenwireTestClient::open_as(&mut world, "ID:2", "guest");
    for number in [MAX + 1, MAX + 2] {
        work(&mut other, &mut world, number);
        let vote = ask(&mut other, &mut world, number, TransactionStep::Prepare);
        assert_eq!(vote, "IntegerResponse 0", "another user has a share");
    }
    assert_eq!(world.holders("xa-transactions"), "=8191 guest=2");
    world.free_table("xa-transactions", "");
    assert_eq!(world.holders("xa-operations"), "guest=2");
}
