//! What a request for `/metrics/detailed` selects.

use std::sync::{Mutex, PoisonError};

use api::ignored::unknown_values;
use broker::limits_met::{Limit, RefusalReason};
use broker::topology::{ListMatcher, compile_pattern};

use super::family::MetricFamily;

/// RabbitMQ's limit.
const PATTERN_BYTES_MAX: usize = 2000;

pub(super) struct MetricSelection {
    /// `None`: all.
    families: Option<Vec<String>>,
    vhosts: Option<Vec<String>>,
    queue: Option<Box<Mutex<ListMatcher>>>,
}

impl MetricSelection {
    pub const EVERYTHING: MetricSelection = MetricSelection {
        families: None,
        vhosts: None,
        queue: None,
    };

    pub fn of_vhost(name: &str) -> MetricSelection {
        MetricSelection {
            vhosts: Some(vec![name.to_owned()]),
            ..MetricSelection::EVERYTHING
        }
    }

    /// `family` and `vhost` can be repeated. Without a family, nothing is selected.
    ///
    /// # Errors
    /// The reason why `queue` is no valid pattern.
    pub fn parse(query: &[(String, String)]) -> Result<MetricSelection, RefusalReason> {
        let values = |name: &str| {
            let found = query.iter().filter(|(known, _)| known == name);
            found.map(|(_, value)| value.clone()).collect::<Vec<_>>()
        };
        let vhosts = values("vhost");
        Ok(MetricSelection {
            families: Some(values("family")),
            vhosts: (!vhosts.is_empty()).then_some(vhosts),
            queue: match &values("queue")[..] {
                [] => None,
                [pattern] if pattern.is_empty() => None,
                [pattern] => Some(Box::new(Mutex::new(compile(pattern)?))),
                _ => return Err("Only one 'queue' query parameter is allowed".into()),
            },
        })
    }

    /// A warning if a selected family is none of these.
    pub fn unknown_families(&self, known: &[&str]) -> Option<String> {
        let families = self.families.iter().flatten();
        unknown_values("family", families.map(String::as_str), known)
    }

    pub fn has_vhost(&self, name: &str) -> bool {
        let vhosts = self.vhosts.as_ref();
        vhosts.is_none_or(|vhosts| vhosts.iter().any(|vhost| vhost == name))
    }

    /// If the pattern needs too many steps, the queue is selected: the status was sent already, and
    /// missing metrics would go unnoticed.
    pub fn has_queue(&self, name: &str) -> bool {
        let pattern = self.queue.as_ref();
        pattern.is_none_or(|pattern| {
            let mut pattern = pattern.lock().unwrap_or_else(PoisonError::into_inner);
            pattern.matches(name).unwrap_or(true)
        })
    }

    pub fn has_family(&self, name: &str) -> bool {
        let families = self.families.as_ref();
        families.is_none_or(|families| families.iter().any(|family| family == name))
    }

    pub fn of<T: 'static>(
        &self,
        families: &'static [MetricFamily<T>],
    ) -> Vec<&'static MetricFamily<T>> {
        let families = families.iter();
        families
            .filter(|family| self.has_family(family.name))
            .collect()
    }
}

fn compile(pattern: &str) -> Result<ListMatcher, RefusalReason> {
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(Limit::PATTERN.reason("'queue' regex too long"));
    }
    let regex = compile_pattern(pattern).map(ListMatcher::new);
    regex.map_err(|error| RefusalReason {
        text: format!("Invalid 'queue' regex: {error}"),
        limit: error.is_too_large().then_some(Limit::PATTERN),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(query: &str) -> Result<MetricSelection, String> {
        let pairs = form_urlencoded::parse(query.as_bytes()).into_owned();
        MetricSelection::parse(&pairs.collect::<Vec<_>>()).map_err(|it| it.text)
    }

    #[test]
    fn parameters_select() {
        let all = MetricSelection::EVERYTHING;
        assert!(all.has_family("x") && all.has_vhost("x") && all.has_queue("x"));
        let some = parse("family=a&family=b&vhost=%2F&queue=%5Eorders").unwrap();
        assert!(some.has_family("b") && !some.has_family("c"));
        assert!(some.has_vhost("/") && !some.has_vhost("x"));
        assert!(some.has_queue("orders.eu") && !some.has_queue("eu.orders"));
        let ahead = parse("queue=%5E(?!.*error)").unwrap();
        assert!(ahead.has_queue("orders") && !ahead.has_queue("orders.error"));
        let none = parse("queue=").unwrap();
        assert!(!none.has_family("a") && none.has_vhost("/") && none.has_queue("x"));
    }

    #[test]
    fn a_wrong_pattern_is_refused() {
        for query in ["queue=(", "queue=a&queue=b", &format!("queue={:2001}", "")] {
            assert!(parse(query).is_err(), "{query}");
        }
    }
}
