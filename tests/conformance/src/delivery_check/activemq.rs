//! Checks jobs that repeat, and XA branches.

use std::collections::BTreeMap;

use super::{CheckResult, DeliveryOrder, check_result, queue, transactions, words};

/// Checks a queue of jobs like any other. Also, a job is due as often as it says or, unconfirmed, never; and no
/// repetition comes before its period has passed.
pub fn jobs(name: &str, published: &str, consumed: &str) -> CheckResult {
    let (mut violations, mut summary) = match queue(name, published, consumed, DeliveryOrder::Any) {
        Ok(summary) => (Vec::new(), summary),
        Err(violations) => (violations, String::new()),
    };
    let mut fired = BTreeMap::new();
    for (kind, numbers) in words(consumed) {
        if let ('f', &[id, time]) = (kind, numbers.as_slice())
            && fired.insert(id, time).is_some_and(|before| before != time)
        {
            violations.push(format!("{name}: {id} was due at two times"));
        }
    }
    let mut whole = 0;
    for (kind, numbers) in words(published) {
        let ('j', &[first, count, period]) = (kind, numbers.as_slice()) else {
            continue;
        };
        let times = Vec::from_iter((first..first + count).filter_map(|id| fired.remove(&id)));
        match times.len() as u64 {
            0 => {}
            found if found == count => whole += 1,
            found => violations.push(format!(
                "{name}: job {first} was due only {found} of {count} times"
            )),
        }
        if times.windows(2).any(|pair| pair[1] < pair[0] + period) {
            violations.push(format!("{name}: job {first} was due too early: {times:?}"));
        }
    }
    for id in fired.keys() {
        violations.push(format!("{name}: {id} is a repetition too many"));
    }
    if whole == 0 {
        violations.push(format!("{name}: no job was whole, so nothing was proven"));
    }
    summary += &format!(", in {whole} jobs");
    check_result(violations, summary)
}

/// Checks a queue of XA transactions like one of local ones. Also, a prepared branch is listed until it is decided.
pub fn branches(
    name: &str,
    [sent, consumed, recovered]: [&str; 3],
    order: DeliveryOrder,
) -> CheckResult {
    let (mut violations, summary) = match transactions(name, sent, consumed, order) {
        Ok(summary) => (Vec::new(), summary),
        Err(violations) => (violations, String::new()),
    };
    let of_kind = |wanted| words(recovered).filter(move |(kind, _)| *kind == wanted);
    for (_, numbers) in of_kind('l') {
        violations.push(format!("{name}: the prepared branch {numbers:?} is lost"));
    }
    let count = of_kind('R').count();
    let summary = format!("{summary}; {count} branches recovered by a new connection");
    check_result(violations, summary)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PUBLISHED: &str = "j 1 2 50\nc 1\nc 2\nj 11 2 50";
    const CONSUMED: &str = "d 1 0\nf 1 100\nd 2 0\nf 2 150\ns\nd 2 1\nf 2 150";

    #[test]
    fn each_violation_of_a_job_is_found() {
        assert!(jobs("q", PUBLISHED, CONSUMED).is_ok());
        let with = |more| format!("{CONSUMED}\n{more}");
        for (consumed, expected) in [
            ("d 1 0\nf 1 100".into(), "2 was confirmed and is lost"),
            (with("d 3 0\nf 3 200"), "3 is a repetition too many"),
            (with("d 2 1\nf 2 200"), "2 was due at two times"),
            (with("d 11 0\nf 11 200"), "job 11 was due only 1 of 2"),
            (CONSUMED.replace("150", "149"), "job 1 was due too early"),
            ("d 1 0\nd 2 0".into(), "nothing was proven"),
        ] {
            let found = jobs("q", PUBLISHED, &consumed).unwrap_err().join("; ");
            assert!(found.contains(expected), "{found} lacks {expected}");
        }
    }

    #[test]
    fn a_lost_or_torn_branch_is_found() {
        let check = |consumed, recovered| {
            let records = ["t 1 1 2\nC 1", consumed, recovered];
            branches("q", records, DeliveryOrder::Any).map_err(|all| all.join("; "))
        };
        let whole = "d 1 0\nd 2 0";
        assert!(check(whole, "R 1").unwrap().contains("1 branches"));
        assert!(check(whole, "l 1").unwrap_err().contains("is lost"));
        assert!(check("d 1 0", "").unwrap_err().contains("only 1 of 2"));
    }
}
