//! `<systemUsage>`.

use super::element::{CONTAINER, XmlElement};
use super::translator::XmlTranslator;
use super::translator::XmlType::{Bytes, Count, Flag};
use crate::foreign::KeyOutcome::{Refused, Taken};

/// What ActiveMQ's start script gives Java.
const HEAP_BYTES: i64 = 1 << 30;

impl XmlTranslator<'_> {
    pub(super) fn read_usage(&mut self, broker: &XmlElement) {
        let all = broker.inside("systemUsage");
        for usage in all.into_iter().filter(|it| it.name == "systemUsage") {
            usage.take(CONTAINER);
            let key = "activemq.send_fail_if_no_space";
            self.copy(usage, "sendFailIfNoSpace", Flag, key);
            let key = "activemq.send_fail_if_no_space_after_timeout";
            self.copy(usage, "sendFailIfNoSpaceAfterTimeout", Count, key);
            for (name, key) in [
                ("memoryUsage", "activemq.memory_usage"),
                ("storeUsage", "activemq.store_usage"),
                ("tempUsage", "activemq.temp_usage"),
            ] {
                for limit in usage.inside(name).into_iter().filter(|it| it.name == name) {
                    self.read_limit(limit, key);
                }
            }
        }
    }

    fn read_limit(&mut self, limit: &XmlElement, key: &'static str) {
        limit.take(key);
        self.copy(limit, "limit", Bytes, key);
        let total = self.value(limit, "total", Bytes, key);
        let (name, whole) = match &*limit.name {
            "memoryUsage" => ("percentOfJvmHeap", Some(self.heap_bytes())),
            _ => ("percentLimit", total.and_then(|it| it.as_integer())),
        };
        let percent = self.value(limit, name, Count, key);
        match (percent.and_then(|it| it.as_integer()), whole) {
            (None | Some(0), _) => {}
            (Some(101..), _) => {
                limit.mark_attributes(name, &Refused("it must be at most 100".into()));
            }
            (Some(percent), Some(whole)) => {
                self.set(key, whole / 100 * percent, limit);
                let how = format!("{key}, in percent of {} MB", whole >> 20);
                limit.mark_attributes(name, &Taken(how));
            }
            (Some(_), None) => limit.omit_attributes(
                name,
                "write a limit, or keep a part of the disk free with limits.disk_free_bytes",
            ),
        }
    }

    /// The last `-Xmx` among Java's options. The script does not read the first variable if the second is set.
    fn heap_bytes(&self) -> i64 {
        let options = ["ACTIVEMQ_OPTS_MEMORY", "ACTIVEMQ_OPTS"].map(self.surroundings.variable);
        let words = options.iter().flatten();
        let mut sizes = words
            .flat_map(|it| it.split_whitespace())
            .filter_map(|word| Bytes.parse(word.strip_prefix("-Xmx")?).ok()??.as_integer());
        sizes.next_back().unwrap_or(HEAP_BYTES)
    }
}
