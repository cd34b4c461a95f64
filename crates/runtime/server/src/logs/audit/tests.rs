use std::fs;

use serde_json::json;

use super::*;

/// A queue that a client declares, with messages that are deleted with it.
fn change(name: &str, is_temporary: bool, messages: u64) -> ReportedChange {
    let action = match messages {
        0 => ReportedAction::Change(TopologyChange::DeleteQueue { name: name.into() }),
        _ => ReportedAction::AutoDelete(name.into()),
    };
    ReportedChange {
        session: None,
        namespace: NamespaceId::DEFAULT,
        action,
        is_temporary,
        messages,
        replaced_user: None,
        result: Ok(()),
    }
}

fn open(data_dir: &Path, file: Option<&Path>) -> (AuditLog, Arc<RecentChanges>) {
    let recent = Arc::<RecentChanges>::default();
    let log = AuditLog::open(data_dir, file, Arc::clone(&recent));
    (log.unwrap(), recent)
}

fn names(recent: &RecentChanges) -> Vec<String> {
    let rows = recent.rows().into_iter();
    rows.map(|row| row.name).collect()
}

#[test]
fn temporary_objects_displace_no_others() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("audit.log");
    let topology = Topology::new(&[], |_| None, broker::topology::TopologyLimits::default());
    for path in [None, Some(&*path)] {
        let data_dir = tempfile::tempdir().unwrap();
        let (mut log, recent) = open(data_dir.path(), path);
        let mut record =
            |change| log.record(&change, ChangeOrigin::Broker, &topology, &mut Vec::new());
        record(change("lasting", false, 0));
        for number in 0..4000 {
            record(change(&format!("reply-{number}"), true, 0));
            record(change(&format!("amq.gen-{number}"), false, 0));
        }
        record(change("lost", true, 3));
        assert_eq!(names(&recent), ["lasting", "lost"]);
    }
    let (_, recent) = open(dir.path(), Some(&path));
    assert_eq!(names(&recent), ["lasting", "lost"], "from the file alone");
    let lines = fs::read_to_string(&path).unwrap();
    assert!(lines.lines().count() > 8000, "the file has all");
}

#[test]
fn a_long_text_displaces_no_lines() {
    let dir = tempfile::tempdir().unwrap();
    let (mut log, recent) = open(dir.path(), None);
    log.write(named("declare queue", "orders"), ChangeOrigin::Operator);
    let long = "é".repeat(1 << 20);
    let refused = AuditedAction {
        value: long.clone().into(),
        refused: Some(format!("no queue {long}")),
        ..named("move messages", &long)
    };
    log.write(refused, ChangeOrigin::Operator);
    let rows = recent.rows();
    assert_eq!((rows.len(), &*rows[0].name), (2, "orders"));
    assert!(text(&rows[1]).len() < 8 * TEXT_CHARS_MAX);
}

#[test]
fn refused_changes_displace_no_others() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("audit.log");
    let (mut log, recent) = open(dir.path(), Some(&path));
    log.write(named("delete queue", "orders"), ChangeOrigin::Operator);
    let begun = Instant::now();
    let last = named("delete queue", "other-4999");
    assert!(!log.has_refused(&last, &ChangeOrigin::Operator, begun));
    for number in 0..5000 {
        let refused = AuditedAction {
            refused: Some("not permitted".to_owned()),
            // Each octet needs six in JSON.
            vhost: (number == 4000).then(|| "\0".repeat(20_000)),
            ..named("delete queue", &format!("other-{number}"))
        };
        log.write(refused, ChangeOrigin::Operator);
    }
    assert!(log.has_refused(&last, &ChangeOrigin::Operator, begun));
    let other = named("delete queue", "other");
    assert!(!log.has_refused(&other, &ChangeOrigin::Operator, begun));
    let later = Instant::now() + PART_PAUSE_MAX;
    assert!(!log.has_refused(&last, &ChangeOrigin::Operator, later));
    drop(log);
    let (_, reread) = open(dir.path(), Some(&path));
    for recent in [recent, reread] {
        let names = names(&recent);
        assert_eq!(names[0], "orders");
        assert_eq!(names.last().unwrap(), "other-4999");
        assert!((100..5000).contains(&names.len()), "{}", names.len());
    }
}

#[test]
fn an_action_in_parts_is_one() {
    let dir = tempfile::tempdir().unwrap();
    let (mut log, recent) = open(dir.path(), None);
    for (name, messages) in [("a", 1000), ("a", 1000), ("a", 7), ("b", 1), ("a", 2)] {
        let moved = AuditedAction {
            messages,
            is_part: true,
            ..named("move messages", name)
        };
        log.write(moved, ChangeOrigin::Operator);
    }
    drop(log);
    for recent in [recent, open(dir.path(), None).1] {
        let rows = recent.rows().into_iter();
        let rows: Vec<Value> = rows.map(|row| json!([row.name, row.messages])).collect();
        assert_eq!(json!(rows), json!([["a", 2007], ["b", 1], ["a", 2]]));
    }
}

#[test]
fn users_displace_no_lines_of_others_not_even_across_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let (mut log, recent) = open(dir.path(), None);
    let mut write = |user: &str, name: &str| {
        let author = ControlAuthor {
            user: gateway::access::User::with_id(user),
            address: "10.0.0.7:50000".parse().unwrap(),
        };
        log.write(named("purge queue", name), ChangeOrigin::HttpApi(&author));
    };
    write("ann", "orders");
    let long = "x".repeat(1000);
    // More than the file holds, and more users than memory has full shares for.
    for number in 0..7000 {
        write(&format!("user-{}", number / 500), &long);
    }
    write("bob", "last");
    drop(log);
    let saved = fs::metadata(dir.path().join("changes.log")).unwrap();
    assert!(saved.len() <= 6 << 20);
    for recent in [recent, open(dir.path(), None).1] {
        let names = names(&recent);
        assert_eq!([&*names[0], names.last().unwrap()], ["orders", "last"]);
        assert!((1000..2000).contains(&names.len()), "{}", names.len());
    }
}

#[test]
fn a_virtual_host_displaces_no_lines_of_another() {
    let dir = tempfile::tempdir().unwrap();
    let (mut log, recent) = open(dir.path(), None);
    let mut write = |vhost, user: &str, name: &str| {
        let author = ControlAuthor {
            user: gateway::access::User::with_id(user),
            address: "10.0.0.7:50000".parse().unwrap(),
        };
        let (done, by) = (named("purge queue", name), ChangeOrigin::HttpApi(&author));
        log.write_in(Some(NamespaceId(vhost)), done, by);
    };
    let long = "x".repeat(1000);
    (0..50).for_each(|_| write(1, "deploy", &long));
    // The same author floods the other one, and so do more users than memory has lines for.
    for number in 0..2500 {
        write(2, "deploy", &long);
        write(2, &format!("device-{number}"), &long);
    }
    drop(log);
    for recent in [recent, open(dir.path(), None).1] {
        assert_eq!(recent.rows_in(Some(&[1])).len(), 50);
        assert!((1000..2000).contains(&recent.rows().len()));
    }
}

#[test]
fn a_damaged_line_loses_no_other() {
    let dir = tempfile::tempdir().unwrap();
    for name in ["first", "second"] {
        let (mut log, _) = open(dir.path(), None);
        log.write(named("declare queue", name), ChangeOrigin::Operator);
        drop(log);
        file::append(&dir.path().join("changes.log"), b"\xff\n7 {\"act").unwrap();
    }
    assert_eq!(names(&open(dir.path(), None).1), ["first", "second"]);
}

#[test]
fn the_file_has_no_hidden_characters() {
    let dir = tempfile::tempdir().unwrap();
    let (path, name) = (
        dir.path().join("audit.log"),
        "a\u{1b}\u{7f}\u{9b}\u{202e}\u{2028}订单",
    );
    let (mut log, recent) = open(dir.path(), Some(&path));
    log.write(named("declare queue", name), ChangeOrigin::Operator);
    drop(log);
    let line = fs::read_to_string(&path).unwrap();
    assert!(
        line.contains(r"a\u001b\u007f\u009b\u202e\u2028订单"),
        "{line}"
    );
    assert_eq!(parse(&line).unwrap().name, name);
    assert_eq!(names(&recent), [name]);
}
