//! The shared tables that are nearly full, or in which a user has nearly used up its share.

use api::answer::{Finding, FindingCode};
use broker::shared_table::{HolderKind, TableHolder, TableReport};
use terminal::say::argument;

use super::{Harm, RankedFinding};
use crate::tables::word_for;

/// The holders that a text names.
const NAMED_MAX: usize = 3;

fn is_nearly(used: usize, limit: usize) -> bool {
    used > 0 && used.saturating_mul(10) >= limit.saturating_mul(9)
}

/// The holders of the report must be sorted, the largest first.
pub(super) fn nearly_full(report: &TableReport) -> Option<RankedFinding> {
    let (name, unit, usage) = (report.name, report.unit, &report.usage);
    let (kind, largest) = (word_for(usage.kind), usage.holders.first());
    let mut text = if is_nearly(usage.used, usage.limit) {
        format!("table {name} is nearly full")
    } else {
        let holder = largest.filter(|one| is_nearly(one.held, one.held + one.room))?;
        let how = if holder.room == 0 { "" } else { " nearly" };
        format!("a {kind} has{how} used up its share of table {name}")
    };
    text += &format!(": {} of {} {unit} are in use", usage.used, usage.limit);
    let held = |holder: &TableHolder| match &*crate::tables::label(&holder.name) {
        "" => format!(", {} by no known {kind}", holder.held),
        name => format!(", {} by {kind} {name}", holder.held),
    };
    text.extend(usage.holders.iter().take(NAMED_MAX).map(held));
    let user = largest
        .filter(|_| usage.kind == HolderKind::User)
        .map(|holder| crate::tables::label(&holder.name));
    let freed = user.as_ref().filter(|_| report.can_be_freed);
    let command = freed.map(|user| format!("troika table free {name} --user {}", argument(user)));
    match &command {
        Some(command) => text += &format!("; `{command}` {}", report.remedy),
        None if report.can_be_freed => {}
        None => text += &format!("; {}", report.remedy),
    }
    let harm = match largest.is_some_and(|holder| holder.room == 0) {
        true => Harm::ClientsRefused,
        false => Harm::Later,
    };
    let row = Finding {
        table: Some(name.to_owned()),
        user,
        command,
        ..Finding::new(FindingCode::TableNearlyFull, text)
    };
    Some(RankedFinding { harm, row })
}

#[cfg(test)]
mod tests {
    use broker::user_shares::UserShares;

    use super::*;

    fn text(held: &[(&str, usize)]) -> Option<String> {
        let mut shares = UserShares::default();
        held.iter()
            .for_each(|(user, amount)| shares.take(&(*user).into(), *amount));
        let report = TableReport {
            name: "t",
            unit: "rows",
            usage: shares.usage(100),
            remedy: "drops them",
            can_be_freed: true,
        };
        nearly_full(&report).map(|finding| finding.row.text)
    }

    #[test]
    fn a_table_is_named_from_nine_tenths_of_a_share_or_of_its_limit() {
        assert_eq!([text(&[]), text(&[("ann", 89)])], [None, None]);
        assert_eq!(
            text(&[("a b", 90)]).unwrap(),
            "a user has nearly used up its share of table t: 90 of 200 rows are in use, 90 by user a b; \
             `troika table free t --user 'a b'` drops them"
        );
        assert_eq!(
            text(&[("", 130), ("bob", 50)]).unwrap(),
            "table t is nearly full: 180 of 200 rows are in use, 130 by no known user, 50 by user bob; \
             `troika table free t --user ''` drops them"
        );
    }
}
