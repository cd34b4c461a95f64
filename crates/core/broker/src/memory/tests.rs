use super::MemoryKind::{Connections, Consumers, Output, Stored, Uploads};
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
