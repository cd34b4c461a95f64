//! What the node's disk holds.

use control::disk::{MeasureDisk, owners};

use super::reading::Scrape;
use super::text::MetricKind::Gauge;
use super::text::{MetricsText, ScrapeResult};

const PREFIX: &str = "troika_";

pub(super) fn write(scrape: &Scrape<'_>, out: &mut MetricsText<'_>) -> ScrapeResult {
    let Some(disk) = scrape.node.control.handle.ask(MeasureDisk)? else {
        return Ok(());
    };
    let help = "The parts of the disk with the data directory";
    out.begin((PREFIX, "disk_bytes"), Gauge, help);
    for (part, bytes) in disk.parts() {
        out.sample(&[("part", part)], bytes as f64)?;
    }
    out.gauge(
        (PREFIX, "disk_warning_free_bytes"),
        "Free disk space below which the disk is nearly full",
        disk.warning_free_bytes as f64,
    )?;
    out.gauge(
        (PREFIX, "compaction_debt_bytes"),
        "Garbage that is due for compaction",
        disk.debt_bytes as f64,
    )?;
    out.gauge(
        (PREFIX, "compaction_debt_limit_bytes"),
        "Limit of the debt; publishers are slowed as it comes near",
        disk.debt_bytes_max as f64,
    )?;
    out.gauge(
        (PREFIX, "compaction_slows_publishers"),
        "1 while publishers are slowed to the speed of compaction, else 0",
        disk.slows_publishers.into(),
    )
}

/// It has names, so it is not among the totals.
pub(super) fn write_owners(scrape: &Scrape<'_>, out: &mut MetricsText<'_>) -> ScrapeResult {
    let help = "Estimated size of the messages of the ten largest owners";
    out.begin((PREFIX, "disk_owner_bytes"), Gauge, help);
    for owner in owners::largest(&scrape.node.control.handle)? {
        let [vhost, name] = [&owner.vhost, &owner.name].map(|it| it.as_deref().unwrap_or_default());
        let labels = [
            ("kind", owner.kind.name()),
            ("vhost", vhost),
            ("name", name),
        ];
        out.sample(&labels, owner.bytes as f64)?;
    }
    Ok(())
}
