use super::*;

fn violation(verdict: CheckResult) -> String {
    verdict.expect_err("a violation").join("; ")
}

#[test]
fn a_correct_queue_passes() {
    let consumed = "s\nd 1 0\nd 2 0\na 1\ns\nd 2 1\nd 4 1\na 2\na 4";
    let summary = queue(
        "q",
        "c 1\nn 3\nc 2\nc 4\nc",
        consumed,
        DeliveryOrder::AsSent,
    );
    let expected = "q: 3 confirmed, 1 refused, 3 settled, 2 redelivered";
    assert_eq!(summary.as_deref(), Ok(expected));
}

#[test]
fn each_queue_violation_is_found() {
    for (published, consumed, expected) in [
        ("c 1\nc 2", "s\nd 1 0", "2 was confirmed and is lost"),
        ("c 1", "s\nd 2 0\nd 1 0", "1 came out of order"),
        ("c 1\nn 2", "s\nd 1 0\nd 2 0", "2 was refused and came"),
        (
            "c 1",
            "s\nd 1 0\na 1\ns\nd 1 1",
            "1 came after its settlement was answered",
        ),
        (
            "c 1",
            "s\nd 1 0\ns\nd 1 0",
            "1 came twice and was not marked",
        ),
        ("", "s", "nothing was proven"),
    ] {
        let found = violation(queue("q", published, consumed, DeliveryOrder::AsSent));
        assert!(found.contains(expected), "{found} lacks {expected}");
    }
    let far: String = (0..6000)
        .map(|id| format!("d {id} {}\n", u8::from(id == 5999)))
        .collect();
    let near = format!("s\nd 0 0\ns\n{far}");
    let check = |published, consumed| queue("q", published, consumed, DeliveryOrder::AsSent);
    assert!(check("c 1", &far).is_ok(), "each was delivered before");
    let beyond =
        near.replace("d 1 0\n", "")
            .replacen("s\nd 0 0\ns\nd 0 0\n", "s\nd 5999 1\ns\nd 0 0\n", 1);
    assert!(violation(check("c 2", &beyond)).contains("far beyond what was delivered"));
}

#[test]
fn each_priority_has_its_own_order() {
    let consumed = "s\nd 9 0\nd 19 0\nd 1 0\nd 11 0";
    let check = |consumed, order| queue("q", "c 1", consumed, order).is_ok();
    for (order, is_correct) in [
        (DeliveryOrder::AsSent, false),
        (DeliveryOrder::ByPriority, true),
        (DeliveryOrder::Any, true),
    ] {
        assert_eq!(check(consumed, order), is_correct, "{order:?}");
    }
    let wrong = "s\nd 9 0\nd 11 0\nd 1 0";
    assert!(!check(wrong, DeliveryOrder::ByPriority));
}

#[test]
fn each_transaction_violation_is_found() {
    let sent = "t 1 1 2\nC 1\nr 2 3 2\nt 3 5 2";
    assert!(transactions("q", sent, "s\nd 1 0\nd 2 0", DeliveryOrder::AsSent).is_ok());
    assert!(
        transactions(
            "q",
            sent,
            "s\nd 1 0\nd 2 0\nd 5 0\nd 6 0",
            DeliveryOrder::AsSent
        )
        .is_ok()
    );
    for (consumed, expected) in [
        ("s\nd 1 0", "committed transaction 1 only 1 of 2"),
        (
            "s\nd 1 0\nd 2 0\nd 4 0",
            "rolled back transaction 2 is visible",
        ),
        ("s\nd 1 0\nd 2 0\nd 6 0", "unanswered transaction 3 is torn"),
    ] {
        let found = violation(transactions("q", sent, consumed, DeliveryOrder::AsSent));
        assert!(found.contains(expected), "{found} lacks {expected}");
    }
}

#[test]
fn each_partition_violation_is_found() {
    let published = "c 1 0 0\nc 2 1 0\nc 3 0 1";
    let consumed = "s\nd 1 0 0\no 0 1\ns\nd 3 0 1";
    let drained = "d 1 0 0\nd 3 0 1\nd 2 1 0";
    assert!(partitions("t", published, consumed, drained).is_ok());
    assert!(partitions("t", "c 3", consumed, drained).is_ok());
    let lost = partitions("t", "c 3\nc 4", consumed, drained);
    assert!(violation(lost).contains("4 was confirmed and is lost"));
    for (consumed, drained, expected) in [
        (consumed, "d 1 0 0\nd 2 1 0", "3, confirmed at 0:1, is lost"),
        (
            consumed,
            "d 1 0 0\nd 3 0 2\nd 2 1 0",
            "partition 0 has 2 where 1 is due",
        ),
        (
            consumed,
            "d 9 0 0\nd 3 0 1\nd 2 1 0",
            "out of order or doubled",
        ),
        (
            "s\nd 1 0 0\no 0 1\ns\nd 1 0 0",
            drained,
            "came again below the answered offset",
        ),
        ("s\nd 7 0 0\no 0 1", drained, "changed its message"),
        ("s\nd 3 0 1\no 0 2", drained, "was skipped"),
        (
            "s\nd 2 1 0\nd 4 1 1\no 1 2",
            drained,
            "1:1 was read and is lost",
        ),
        (
            consumed,
            "d 1 0 0\nd 3 0 1\nd 2 1 0\nd 3 1 1",
            "3 is out of order or doubled",
        ),
        ("s", drained, "nothing was proven"),
    ] {
        let found = violation(partitions("t", published, consumed, drained));
        assert!(found.contains(expected), "{found} lacks {expected}");
    }
}

#[test]
fn only_an_unconfirmed_message_is_overtaken_and_only_by_a_later_connection() {
    let check = |published, consumed| queue("q", published, consumed, DeliveryOrder::FirstAsSent);
    let overtaken = "d 1 0\nd 3 0\nd 2 0";
    assert!(check("s 1\nc 1\ns 3\nc 3", overtaken).is_ok());
    assert!(check("s 1\nc 1\nc 2", "d 1 0\nd 2 0\nd 1 1\nd 2 1").is_ok());
    for (published, consumed, expected) in [
        ("s 1\nc 1\nc 2\ns 3\nc 3", overtaken, "2 came out of order"),
        ("s 1\nc 1\nc 3", overtaken, "2 came out of order"),
        (
            "s 1\nc 1\ns 4\nc 4",
            "d 1 0\nd 3 0\nd 4 0\nd 2 0",
            "2 came out of order",
        ),
        ("s 1\nc 1\nc 2", "d 2 1\nd 1 1", "1 came out of order"),
        (
            "s 1\nc 1\ns 3\nc 3",
            "d 1 0\nd 2 0\nd 2 0\nd 3 0",
            "2 came twice and was not marked",
        ),
        (
            "s 1\nc 1\ns 3\nc 3",
            "d 1 0\nd 2 0",
            "3 was confirmed and is lost",
        ),
    ] {
        let found = violation(check(published, consumed));
        assert!(found.contains(expected), "{found} lacks {expected}");
    }
    let check = |sent| transactions("q", sent, "d 2 0\nd 1 0", DeliveryOrder::FirstAsSent);
    assert!(check("s 1\nt 1 1 1\ns 2\nt 2 2 1\nC 2").is_ok());
    let answered = check("s 1\nt 1 1 1\nC 1\ns 2\nt 2 2 1\nC 2");
    assert!(violation(answered).contains("1 came out of order"));
}

#[test]
fn only_an_unanswered_request_can_take_effect_late_in_a_partition() {
    let (published, drained) = ("s 1\ns 2\nc 2 0 0", "d 2 0 0\nd 1 0 1");
    let late = "d 2 0 0\nu 0 1\nd 1 0 1\nu 0 2\no 0 2\nd 1 0 1";
    assert!(partitions("t", published, late, drained).is_ok());
    let answered = late.replace("u 0 1", "u 0 1\no 0 1");
    let found = violation(partitions("t", published, &answered, drained));
    assert!(found.contains("below the answered offset"), "{found}");
    let found = violation(partitions("t", "s 1\nc 2 0 0", late, drained));
    assert!(found.contains("1 is out of order"), "{found}");
}

#[test]
fn a_master_may_lose_only_what_it_has_not_confirmed() {
    let published = "s 1\nc 1 0 0\ns 3\nc 3 0 1";
    assert!(sends("t", published, "d 1 0 0\nd 3 0 1").is_ok());
    let found = violation(sends("t", published, "d 1 0 0\nd 2 0 1"));
    assert!(found.contains("3 was confirmed at 0:1"), "{found}");
    let found = violation(sends("t", "s 1", "d 1 0 0"));
    assert!(found.contains("nothing was proven"), "{found}");
}

#[test]
fn an_ordered_consumer_may_go_back_but_skips_nothing() {
    let drained = "d 1 0 0\nd 2 0 1\nd 3 0 2";
    assert!(ordered("t", &format!("d 1 0 0\nd 2 0 1\n{drained}"), drained).is_ok());
    for (consumed, expected) in [
        ("d 1 0 0\nd 3 0 2\nd 2 0 1", "was skipped"),
        ("d 1 0 0\nd 2 0 1", "0:2 never came"),
        ("d 1 0 0\nd 9 0 1\nd 3 0 2", "changed its message"),
        ("", "nothing was proven"),
    ] {
        let found = violation(ordered("t", consumed, drained));
        assert!(found.contains(expected), "{found} lacks {expected}");
    }
}

#[test]
fn each_violation_of_half_messages_is_found() {
    assert!(half_messages("t", "c 1\nn 2\nc 3", "d 3 0 0\nd 1 0 1").is_ok());
    for (decided, drained, expected) in [
        ("c 1\nc 2", "d 1 0 0", "2 was committed and is lost"),
        ("c 1\nn 2", "d 1 0 0\nd 2 1 0", "2 was not committed"),
        ("c 1", "d 1 0 0\nd 1 0 1", "1 is doubled"),
        ("c 1", "d 1 0 1", "a gap"),
        ("n 1", "", "nothing was proven"),
    ] {
        let found = violation(half_messages("t", decided, drained));
        assert!(found.contains(expected), "{found} lacks {expected}");
    }
}
