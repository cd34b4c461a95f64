//! The metrics of stored passwords, and of the login backends. Without a backend, the latter have no samples.

use logins::{BackendCondition, BackendReport};
use server::auth::password_checker::PasswordChecker;

use super::family::{Metric, counter, gauge};
use super::reading::Scrape;
use super::text::{MetricsText, ScrapeResult};

const PREFIX: &str = "troika_login_backend_";

static OF_PASSWORDS: [Metric<PasswordChecker>; 2] = [
    counter(
        "slow_hashes_total",
        "Passwords that this node has checked with a slow hash",
        |it| it.slow_hashes() as f64,
    ),
    gauge(
        "password_proofs",
        "Passwords with a slow hash that this node would accept without computing it",
        |it| it.right.count() as f64,
    ),
];

static OF_EACH: [Metric<BackendReport>; 8] = [
    gauge("up", "0 if the last call of the backend has failed", |it| {
        (!matches!(it.condition, BackendCondition::Down(_))).into()
    }),
    gauge("slow", "1 if its answers take more than a second", |it| {
        matches!(it.condition, BackendCondition::Slow(_)).into()
    }),
    gauge(
        "waiting",
        "Logins and questions about rights that wait for an answer",
        |it| it.waiting as f64,
    ),
    counter("allowed_total", "Those that it has allowed", |it| {
        it.allowed as f64
    }),
    counter("refused_total", "Those that it has refused", |it| {
        it.refused as f64
    }),
    counter("failed_total", "Those that got no usable answer", |it| {
        it.failed as f64
    }),
    counter("cached_total", "Those that the cache has answered", |it| {
        it.cached as f64
    }),
    counter("seconds_total", "The time of all its calls", |it| {
        it.time.as_secs_f64()
    }),
];

pub(super) fn write(scrape: &Scrape<'_>, out: &mut MetricsText<'_>) -> ScrapeResult {
    for metric in &OF_PASSWORDS {
        metric.begin("troika_login_", out);
        out.sample(&[], (metric.value)(&scrape.node.logins.passwords))?;
    }
    let reports = scrape.node.control.logins.reports();
    for metric in &OF_EACH {
        metric.begin(PREFIX, out);
        for report in &reports {
            out.sample(
                &[("backend", report.backend.name())],
                (metric.value)(report),
            )?;
        }
    }
    Ok(())
}
