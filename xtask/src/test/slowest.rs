//! Collects the times of tests and prints the slowest.

use std::time::Duration;

const SHOWN: usize = 10;

/// Names and run times of finished tests.
#[derive(Default)]
pub struct TestTimes(Vec<(Duration, String)>);

impl TestTimes {
    /// Reads `test NAME ... ok <1.234s>`, as the Rust runner prints it. `false`: another line, or a
    /// test that did not pass.
    pub fn read_rust(&mut self, line: &str) -> bool {
        let passed = line
            .strip_prefix("test ")
            .and_then(|rest| rest.strip_suffix("s>"))
            .and_then(|rest| rest.split_once(" ... ok <"));
        self.note(passed)
    }

    /// Reads `[1/2] ok     NAME (1.2 s)…`, as crate `conformance` prints it.
    pub fn read_scenario(&mut self, line: &str) -> bool {
        let ended = line
            .split_once("] ok ")
            .and_then(|(_, rest)| rest.split_once(" s)"))
            .and_then(|(rest, _)| rest.rsplit_once(" ("));
        self.note(ended)
    }

    fn note(&mut self, test: Option<(&str, &str)>) -> bool {
        let Some((name, seconds)) = test else {
            return false;
        };
        let time = seconds.parse().ok().map(Duration::from_secs_f64);
        self.0
            .extend(time.map(|time| (time, name.trim().to_string())));
        time.is_some()
    }

    pub fn with(mut self, others: TestTimes) -> TestTimes {
        self.0.extend(others.0);
        self
    }

    pub fn print(self) {
        println!("slowest tests:");
        self.lines().iter().for_each(|line| println!("{line}"));
    }

    /// One line per test, the slowest first.
    fn lines(mut self) -> Vec<String> {
        self.0.sort_by(|a, b| b.cmp(a));
        self.0.truncate(SHOWN);
        let line =
            |(time, name): (Duration, String)| format!("{:7.1} s  {name}", time.as_secs_f64());
        self.0.into_iter().map(line).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::TestTimes;

    #[test]
    fn the_slowest_tests_come_first() {
        let mut times = TestTimes::default();
        assert!(times.read_rust("test it::quick ... ok <0.125s>"));
        assert!(times.read_scenario("[3/9] ok     amqp basics (12.0 s): 5 messages"));
        assert!(!times.read_rust("test it::broken ... FAILED <0.125s>"));
        assert!(!times.read_scenario("[4/9] FAILED amqp basics (12.0 s), files in x"));
        assert_eq!(
            times.lines(),
            ["   12.0 s  amqp basics", "    0.1 s  it::quick"]
        );
    }
}
