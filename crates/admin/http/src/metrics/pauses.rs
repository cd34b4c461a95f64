//! The queues and consumer groups that an operator has paused.

use control::pauses;

use super::reading::Scrape;
use super::text::{MetricKind, MetricsText, ScrapeResult};

const OWN: &str = "troika_";

pub(super) fn write_totals(scrape: &Scrape<'_>, out: &mut MetricsText<'_>) -> ScrapeResult {
    let queues = pauses::queues(&scrape.topology).count() as f64;
    out.gauge((OWN, "paused_queues"), "Queues that are paused", queues)?;
    let groups = pauses::groups(&scrape.topology).count() as f64;
    out.gauge(
        (OWN, "paused_groups"),
        "Consumer groups that are paused",
        groups,
    )
}

pub(super) fn write_objects(scrape: &Scrape<'_>, out: &mut MetricsText<'_>) -> ScrapeResult {
    write_totals(scrape, out)?;
    let topology = &scrape.topology;
    out.begin(
        (OWN, "queue_paused"),
        MetricKind::Gauge,
        "1 for each queue that is paused",
    );
    for spec in pauses::queues(topology).map(|it| &it.spec) {
        let vhost = topology.namespace_name(spec.namespace);
        out.sample(&[("vhost", vhost), ("queue", &*spec.name)], 1.0)?;
    }
    out.begin(
        (OWN, "group_paused"),
        MetricKind::Gauge,
        "1 for each consumer group that is paused",
    );
    for spec in pauses::groups(topology).map(|it| &it.spec) {
        let vhost = topology.namespace_name(spec.namespace);
        out.sample(&[("vhost", vhost), ("group", &*spec.name)], 1.0)?;
    }
    Ok(())
}
