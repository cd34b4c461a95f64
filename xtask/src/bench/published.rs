//! The commands with which the release check measures the documents' figures.

use super::{BenchSubject, report};

/// Shorter than the defaults, so that the speed of the machine drifts less between the tables.
#[rustfmt::skip]
const FLAGS: [(BenchSubject, &str); 14] = [
    (BenchSubject::Amqp, "--starts 1 --rounds 5 --seconds 5"),
    (BenchSubject::Openwire, "--starts 1 --rounds 5 --seconds 5"),
    (BenchSubject::Rocketmq, "--starts 1 --rounds 3 --seconds 10"),
    (BenchSubject::Replication, "--rounds 5 --seconds 3 --warmup 2"),
    (BenchSubject::Machines, "--rounds 3 --seconds 4 --warmup 2 --jvm-warmup 15"),
    (BenchSubject::Mqtt, "--rounds 1 --seconds 2 --warmup 1"),
    (BenchSubject::Stream, "--rounds 1 --seconds 3 --warmup 1"),
    (BenchSubject::Scale, "--rounds 3 --seconds 3 --warmup 2"),
    (BenchSubject::Traces, "--rounds 7 --seconds 3 --warmup 1"),
    (BenchSubject::Memory, "--rounds 1"),
    (BenchSubject::Failover, "--rounds 6"),
    (BenchSubject::Latency, "--starts 1 --rounds 1 --seconds 20"),
    (BenchSubject::Cloud, "--rounds 3"),
    (BenchSubject::Backup, "--rounds 3"),
];

/// The arguments of `cargo xtask bench` for each table. The subject is the first. `packaged` is the binary of the
/// packages.
pub fn commands(packaged: &str) -> impl Iterator<Item = Vec<&str>> {
    FLAGS.into_iter().map(move |(subject, flags)| {
        let mut words = vec![subject.name()];
        words.extend(flags.split(' '));
        if report::is_in_manual(subject.name()) {
            words.extend(["--packaged", packaged]);
        }
        words
    })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::bench::BenchPlan;

    #[test]
    fn the_documents_have_figures_of_these_commands_and_of_no_others() {
        let plans = commands("troika").map(|words| BenchPlan::parse(&words).unwrap());
        let measured = Vec::from_iter(plans.flat_map(|plan| plan.subjects));
        for subject in BenchSubject::ALL {
            let name = subject.name();
            let page = fs::read_to_string(report::document(name)).unwrap();
            let rest = page.split_once(&format!("<!-- {name} -->"));
            let has_figures = rest.is_some_and(|(_, it)| !it.trim_start().starts_with("<!-- /"));
            assert_eq!(has_figures, measured.contains(&subject), "{name}");
        }
    }
}
