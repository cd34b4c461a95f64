use super::MemoryKind::{Connections, Consumers, Deliveries, Input, Output, Stored, Uploads};
use super::*;

const MB: u64 = 1 << 20;

/// 300 MB of its limit can be charged.
fn account() -> MemoryAccount {
    let account = MemoryAccount::default();
    account.set_limit(Some(400 * MB));
    account
}

fn connect(account: &MemoryAccount, number: u64, user: &str) -> MemoryHolder {
    account.open_session(SessionId(number), &user.into(), NamespaceId::DEFAULT)
}

/// Grows until it is refused.
fn fill(holder: &MemoryHolder, kind: MemoryKind) -> MemoryCharge {
    let mut charge = holder.charge(kind, 0);
    while holder.admits(kind, MB).is_ok() {
        charge.set(charge.bytes() + MB);
    }
    charge
}

#[test]
fn the_largest_connection_is_refused_first_and_then_its_user() {
    let account = account();
    let holders =
        [(1, "ann"), (2, "ann"), (3, "bob")].map(|(id, user)| connect(&account, id, user));
    let charges = holders.each_ref().map(|it| fill(it, Connections));
    assert_eq!(charges.each_ref().map(|it| it.bytes() / MB), [266, 15, 16]);
    let report = account.report(1);
    assert_eq!(report.users, [("ann".into(), 281 * MB)]);
    assert_eq!(report.namespaces, [(NamespaceId::DEFAULT, 297 * MB)]);
    assert_eq!(report.connections[0].session, SessionId(1));
    drop((holders, charges));
    let index = account.index();
    assert!(index.users.is_empty() && index.namespaces.is_empty() && index.sessions.is_empty());
    assert_eq!(account.charged_bytes(), 0);
}

#[test]
fn uploads_stop_before_other_requests() {
    let holder = connect(&account(), 1, "ann");
    let _uploads = fill(&holder, Uploads);
    assert_eq!(holder.admits(Stored, 50 * MB), Ok(()));
}

#[test]
fn clients_can_consume_although_stored_objects_exceed_the_limit() {
    let account = account();
    let _stored = account
        .holder("ann", NamespaceId::DEFAULT)
        .charge(Stored, 500 * MB);
    let holder = connect(&account, 1, "ann");
    assert_eq!(holder.admits(Consumers, 1_000), Ok(()));
    assert_eq!(holder.admits(Stored, 1_000), Err(MemoryShortage));
}

#[test]
fn a_large_process_stops_growth_until_it_has_shrunk() {
    let account = account();
    let holder = connect(&account, 1, "ann");
    account.set_resident(401 * MB);
    let _kept = holder.charge(Connections, 50 * MB);
    assert_eq!(holder.admits(Connections, MB), Err(MemoryShortage));
    assert_eq!(connect(&account, 2, "bob").admits(Stored, 1_000), Ok(()));
    account.set_resident(400 * MB);
    assert_eq!(holder.admits(Connections, MB), Ok(()));
}

#[test]
fn a_stalled_consumer_gets_no_other_connection_refused() {
    let account = account();
    account.set_resident(401 * MB);
    let _unsent = connect(&account, 1, "ann").charge(Output, 300 * MB);
    assert_eq!(connect(&account, 2, "ann").admits(Stored, 1_000), Ok(()));
}

#[test]
fn deliveries_stop_first_then_input_and_requests_last() {
    let account = account();
    let holder = connect(&account, 1, "ann");
    let mut stored = account
        .holder("ann", NamespaceId::DEFAULT)
        .charge(Stored, 0);
    let stops = [Deliveries, Input, Connections].map(|kind| {
        while holder.admits(kind, MB).is_ok() {
            stored.set(stored.bytes() + MB);
        }
        stored.bytes() / MB
    });
    assert_eq!(stops, [239, 266, 282]);
}

#[test]
fn what_can_wait_gets_no_login_refused() {
    for kind in [Deliveries, Input] {
        let account = account();
        let holders = Vec::from_iter((0..8).map(|it| connect(&account, it, "ann")));
        let _charges = Vec::from_iter(holders.iter().map(|it| fill(it, kind)));
        assert_eq!(account.bytes_of(kind) / MB, 149);
        let login = connect(&account, 8, "ann");
        assert_eq!(login.admits(Stored, 20 * MB), Ok(()));
        account.set_resident(401 * MB);
        assert_eq!(login.admits(Connections, 2_000), Ok(()));
        assert_eq!(login.admits(kind, 2_000), Err(MemoryShortage));
        let reported = account.report(0).kinds.into_iter().map(|(_, it)| it);
        assert_eq!(reported.sum::<u64>(), account.charged_bytes());
    }
}

#[test]
fn workers_share_the_transit_and_none_loses_its_part() {
    let account = MemoryAccount::default();
    account.set_limit(Some(128 * MB));
    let workers = [(); 4].map(|()| account.add_worker());
    let mut charges = workers.each_ref().map(WorkerTransit::charge);
    let mut rooms = |megabytes: [usize; 4]| {
        (charges.iter_mut().zip(megabytes)).for_each(|(it, mb)| it.set(mb << 20));
        let rooms = workers.each_ref().map(WorkerTransit::has_room);
        (rooms, account.is_transit_full())
    };
    assert_eq!(rooms([4, 0, 0, 0]), ([true; 4], false));
    assert_eq!(rooms([4, 2, 1, 0]), ([false, false, true, true], false));
    assert_eq!(rooms([9, 0, 0, 0]), ([false, true, true, true], true));
    drop(charges);
    assert!(account.has_plenty() && account.report(0).message_bytes == 0);
}
