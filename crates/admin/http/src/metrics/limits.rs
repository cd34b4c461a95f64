//! The limits that clients have met, and what they hold.

use broker::memory::MemoryKind;
use control::disk::vhosts;

use super::reading::Scrape;
use super::text::MetricKind::{Counter, Gauge};
use super::text::{MetricsText, ScrapeResult};

const PREFIX: &str = "troika_";

pub(super) fn write(scrape: &Scrape<'_>, out: &mut MetricsText<'_>) -> ScrapeResult {
    let topology = &scrape.topology;
    let help = "How often clients have met each limit";
    out.begin((PREFIX, "limits_met_total"), Counter, help);
    for met in topology.limits_met().report() {
        out.sample(&[("limit", met.limit.name)], met.times as f64)?;
    }
    let help = "Estimated memory that clients make the server keep, by kind";
    out.begin((PREFIX, "memory_held_bytes"), Gauge, help);
    for kind in MemoryKind::ALL {
        let bytes = topology.memory().reported_bytes(kind);
        out.sample(&[("kind", kind.name())], bytes as f64)?;
    }
    let help = "1 while bridges, registrations, timers and expiry are held since a restore";
    out.gauge((PREFIX, "held"), help, f64::from(topology.hold().is_on()))?;
    let help = "Virtual hosts whose publishers are blocked by their limit of stored bytes";
    let full = topology.full_namespaces().len();
    out.gauge((PREFIX, "vhosts_full"), help, full as f64)
}

/// It has names, so it is not among the totals.
pub(super) fn write_vhosts(scrape: &Scrape<'_>, out: &mut MetricsText<'_>) -> ScrapeResult {
    let all = vhosts::all(&scrape.node.control.handle)?;
    let help = "Estimated size of the messages of a virtual host";
    out.begin((PREFIX, "vhost_stored_bytes"), Gauge, help);
    for vhost in &all {
        out.sample(&[("vhost", &vhost.name)], vhost.bytes as f64)?;
    }
    let help = "The size at which the publishers of a virtual host are blocked";
    out.begin((PREFIX, "vhost_stored_limit_bytes"), Gauge, help);
    for vhost in &all {
        if let Some(max) = vhost.limit_bytes {
            out.sample(&[("vhost", &vhost.name)], max as f64)?;
        }
    }
    let handle = &scrape.node.control.handle;
    let slowed = handle.ask_in_any_role(|view| view.event_loop.rates.borrow().slowed_sessions())?;
    let help =
        "Connections of a virtual host that wait for its publish rate, or for that of their user";
    out.begin((PREFIX, "vhost_slowed_publishers"), Gauge, help);
    for (id, count) in slowed {
        out.sample(
            &[("vhost", scrape.topology.namespace_name(id))],
            count as f64,
        )?;
    }
    Ok(())
}
