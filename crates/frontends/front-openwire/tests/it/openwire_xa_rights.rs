//! What a user may do with the XA branches of another.

use broker::topology::{PermissionSpec, TopologyChange, UserSpec};
use openwire::OpenwireCommand;
use openwire::TransactionStep::{
    Begin, CommitOnePhase, CommitTwoPhase, End, Forget, Prepare, Recover, Rollback,
};

use crate::openwire_xa::{ask, assert_stored, work};
use testbed::harness::GatewayHarness;
use testbed::openwire_client::{OpenwireTestClient, frontends, harness, topic};
use testbed::openwire_client::{step, xid};

/// Sets what `guest` may configure and read.
fn grant(world: &mut GatewayHarness, configure: &str, read: &str) {
    world.change(TopologyChange::SetPermission(PermissionSpec {
        configure: configure.into(),
        read: read.into(),
        ..PermissionSpec::new("guest")
    }));
}

/// Clients of `account`, and of `guest`, who has no rights.
fn two_users() -> (GatewayHarness, [OpenwireTestClient; 2]) {
    two_users_of(harness())
}

fn two_users_of(mut world: GatewayHarness) -> (GatewayHarness, [OpenwireTestClient; 2]) {
    world.change(TopologyChange::SetUser(UserSpec::created("guest")));
    grant(&mut world, "", "");
    let clients =
        ["account", "guest"].map(|user| OpenwireTestClient::open_as(&mut world, user, user));
    (world, clients)
}

#[test]
fn a_hidden_branch_is_like_an_unknown_one() {
    assert_hidden(two_users());
    let scoped = settings::OpenwireConfig {
        scope_xa_by_user: true,
        ..Default::default()
    };
    let (mut world, clients) =
        two_users_of(crate::connector_options::server(scoped, Default::default()));
    grant(&mut world, ".*", ".*");
    assert_hidden((world, clients));
}

fn assert_hidden((mut world, [mut owner, mut other]): (GatewayHarness, [OpenwireTestClient; 2])) {
    let answers = |world: &mut GatewayHarness, other: &mut OpenwireTestClient| {
        let steps = [
            Recover,
            Prepare,
            CommitOnePhase,
            CommitTwoPhase,
            Rollback,
            Forget,
        ];
        steps.map(|step| ask(other, world, 1, step))
    };
    let unknown = answers(&mut world, &mut other);
    work(&mut owner, &mut world, 1);
    assert_eq!(answers(&mut world, &mut other), unknown, "open");
    assert_eq!(ask(&mut owner, &mut world, 1, Prepare), "IntegerResponse 0");
    assert_eq!(answers(&mut world, &mut other), unknown, "prepared");
    // An open branch of the same name keeps the owner from nothing.
    assert_eq!(ask(&mut other, &mut world, 1, Begin), "Response");
    assert_eq!(ask(&mut owner, &mut world, 1, CommitTwoPhase), "Response");
    assert_stored(&mut world, &["m1"]);
}

#[test]
fn an_open_branch_is_joined_only_with_all_rights() {
    let (mut world, [mut owner, mut other]) = two_users();
    work(&mut owner, &mut world, 1);
    grant(&mut world, "^(?!secret)", ".*");
    for step in [Begin, End] {
        let refused = ask(&mut other, &mut world, 1, step);
        assert!(
            refused.ends_with("another user xaErrorCode:-8"),
            "{refused}"
        );
    }
    grant(&mut world, ".*", "");
    for step in [Begin, End, CommitOnePhase] {
        assert_eq!(ask(&mut other, &mut world, 1, step), "Response");
    }
    assert_stored(&mut world, &["m1"]);
}

#[test]
fn a_prepared_branch_needs_the_rights_for_its_queues() {
    let (mut world, [mut owner, _]) = two_users();
    owner.consume(&mut world, 1, topic("t"), 1);
    work(&mut owner, &mut world, 1);
    work(&mut owner, &mut world, 2);
    let mut message = owner.text(topic("t"), "routed after the commit");
    message.transaction_id = Some(xid(2));
    owner.send_commands(
        &mut world,
        [step(xid(2), Begin), OpenwireCommand::Message(message)],
    );
    for number in [1, 2] {
        assert_eq!(
            ask(&mut owner, &mut world, number, Prepare),
            "IntegerResponse 0"
        );
    }
    world.crash(frontends());
    let mut other = OpenwireTestClient::open_as(&mut world, "ID:3", "guest");
    for (configure, read, listed, ends) in [
        ("^other$", "^other$", 0, ["xaErrorCode:-4"; 2]),
        ("", "^q$", 1, ["xaErrorCode:-3", "xaErrorCode:-4"]),
        ("", ".*", 2, ["xaErrorCode:-3"; 2]),
        ("^q$", "", 1, ["Response", "xaErrorCode:-4"]),
        (".*", "", 1, ["xaErrorCode:-4", "Response"]),
    ] {
        grant(&mut world, configure, read);
        let answer = ask(&mut other, &mut world, 0, Recover);
        assert_eq!(
            answer,
            format!("DataArrayResponse {listed}"),
            "{configure} {read}"
        );
        for (number, end) in [1, 2].into_iter().zip(ends) {
            let answer = ask(&mut other, &mut world, number, CommitTwoPhase);
            assert!(
                answer.ends_with(end),
                "{configure} {read} {number}: {answer}"
            );
        }
    }
    assert_stored(&mut world, &["m1", "m2"]);
}
