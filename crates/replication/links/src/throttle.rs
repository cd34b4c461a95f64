//! Limits how often refusals are reported, since the refused side tries again and again.

use std::collections::HashMap;
use std::time::Duration;

use crate::error::LinkErrorKind;

const QUIET: Duration = Duration::from_secs(30);
const REPORTS_MAX: usize = 256;

/// Allows one report for each source and kind in `QUIET`, and `REPORTS_MAX` for all sources.
#[derive(Default)]
pub(crate) struct LinkReportThrottle {
    reported_at: HashMap<(String, LinkErrorKind), Duration>,
}

impl LinkReportThrottle {
    pub fn allows(&mut self, who: &str, kind: LinkErrorKind, now: Duration) -> bool {
        self.reported_at.retain(|_, at| now < *at + QUIET);
        let key = (who.to_owned(), kind);
        let is_new = self.reported_at.len() < REPORTS_MAX && !self.reported_at.contains_key(&key);
        if is_new {
            self.reported_at.insert(key, now);
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_are_limited_by_source_and_in_all() {
        let mut throttle = LinkReportThrottle::default();
        let mut allows = |who: &str, now| throttle.allows(who, LinkErrorKind::Stranger, now);
        assert!(allows("a", Duration::ZERO));
        assert!(!allows("a", QUIET / 2));
        let others = (0..1000).filter(|n| allows(&n.to_string(), QUIET / 2));
        assert_eq!(others.count(), REPORTS_MAX - 1);
        assert!(allows("a", QUIET));
    }
}
