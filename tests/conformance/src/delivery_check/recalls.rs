//! Checks the records of a sender of timed messages that recalls some: `c ID` when the message is confirmed, `u ID`
//! before its recall, and `n ID` when that is confirmed. A last message has the id 0.

use std::collections::BTreeSet;

use super::{CheckResult, check_result, words};

/// `drained` has a line `d ID` for each message in the topic, after all were due.
pub fn recalls(name: &str, published: &str, drained: &str) -> CheckResult {
    let ids = |text, wanted| -> Vec<u64> {
        let lines = words(text).filter(|(kind, _)| *kind == wanted);
        lines.flat_map(|(_, numbers)| numbers).collect()
    };
    let [confirmed, asked, recalled] =
        ['c', 'u', 'n'].map(|kind| BTreeSet::from_iter(ids(published, kind)));
    let (mut violations, mut seen) = (Vec::new(), BTreeSet::new());
    for id in ids(drained, 'd') {
        if recalled.contains(&id) {
            violations.push(format!("{name}: {id} was recalled and is delivered"));
        }
        if !seen.insert(id) && id != 0 {
            violations.push(format!("{name}: {id} is doubled"));
        }
    }
    for id in confirmed.difference(&asked).filter(|id| !seen.contains(id)) {
        violations.push(format!("{name}: {id} was confirmed and is lost"));
    }
    if recalled.is_empty() || !seen.contains(&0) {
        let reason = "nothing was recalled, or the last message is missing";
        violations.push(format!("{name}: {reason}, so nothing was proven"));
    }
    let (confirmed, recalled) = (confirmed.len(), recalled.len());
    let summary = format!("{name}: {confirmed} confirmed, {recalled} recalled");
    check_result(violations, summary)
}

#[test]
fn a_delivery_after_a_recall_and_a_loss_are_found() {
    let check = |drained| recalls("t", "c 1\nc 2\nu 2\nn 2\nc 4\nu 4\n", drained).is_ok();
    assert!(check("d 1\nd 0") && check("d 1\nd 4\nd 0"));
    for drained in ["d 1\nd 2\nd 0", "d 0", "d 1\nd 1\nd 0", "d 1"] {
        assert!(!check(drained), "{drained}");
    }
}
