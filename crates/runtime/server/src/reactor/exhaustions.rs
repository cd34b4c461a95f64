//! Warns of matches that were given up because they took too many steps. The metrics count all of them.

use broker::exhaustion::MatcherKind;
use broker::id::Millis;

use super::Reactor;

/// The least time between two warnings about one kind of matcher.
const QUIET_MS: u64 = 60_000;

/// For each kind: the count at the last warning, and the earliest time of the next one.
#[derive(Default)]
pub(super) struct ReportedExhaustions([(u64, Millis); MatcherKind::ALL.len()]);

impl Reactor {
    /// A warning names the latest object, and says how often it has happened since the last one.
    pub(super) fn report_exhaustions(&mut self) {
        let (topology, now) = (self.event_loop.engine.topology(), self.event_loop.now);
        for kind in MatcherKind::ALL {
            let (reported, quiet_until) = &mut self.exhaustions.0[kind as usize];
            let count = topology.exhaustions().count(kind);
            if count == *reported || now < *quiet_until {
                continue;
            }
            let times = count.saturating_sub(std::mem::replace(reported, count));
            let Some(latest) = topology.exhaustions().latest(kind) else {
                continue;
            };
            *quiet_until = now.plus(QUIET_MS);
            let namespace = topology.namespace_by_id(latest.namespace);
            let vhost = namespace.map_or("", |namespace| &*namespace.spec.name);
            let (owner, name) = (&*latest.owner, &*latest.subject);
            match kind {
                MatcherKind::Consumer => {
                    let text =
                        "a consumer does not get a message: its selector takes too many steps";
                    tracing::warn!(vhost, source = owner, times, "{text}");
                }
                MatcherKind::Binding => {
                    let text =
                        "a binding does not route a message: its selector takes too many steps";
                    tracing::warn!(vhost, source = owner, destination = name, times, "{text}");
                }
                MatcherKind::Policy => {
                    let text = "a policy does not apply: its pattern takes too many steps";
                    tracing::warn!(vhost, policy = owner, name, times, "{text}");
                }
                MatcherKind::Permission => {
                    let text = "a permission does not permit: its pattern takes too many steps";
                    tracing::warn!(vhost, user = owner, name, times, "{text}");
                }
            }
        }
    }
}
