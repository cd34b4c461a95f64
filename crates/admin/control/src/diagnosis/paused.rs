//! The queues and groups that an operator has paused. Other findings do not displace them.

use api::answer::{Finding, FindingCode};
use broker::topology::Topology;
use server::mailbox::{ControlHandle, LoopEnded};

use super::queues::counted;
use super::{FINDINGS_MAX, Harm, RankedFinding};
use crate::{pauses, queries};

/// Returns the findings, and the number of those that were left out.
pub(super) fn find(
    handle: &ControlHandle,
    topology: &Topology,
) -> Result<(Vec<RankedFinding>, usize), LoopEnded> {
    let queues = Vec::from_iter(pauses::queues(topology));
    let groups = Vec::from_iter(pauses::groups(topology));
    let named = queues.iter().take(FINDINGS_MAX);
    let reports = queries::queue_reports(handle, named.map(|it| it.id).collect())?;
    let of_queues = queues.iter().zip(reports).map(|(queue, report)| {
        let (name, ready) = (&queue.spec.name, report.map_or(0, |it| it.status.ready));
        let text = format!(
            "queue {name} is paused, and has {}",
            counted(ready, "message")
        );
        Finding {
            vhost: Some(topology.namespace_name(queue.spec.namespace).to_owned()),
            queue: Some(name.to_string()),
            messages: Some(ready),
            ..Finding::new(FindingCode::Paused, text)
        }
    });
    let of_groups = groups.iter().take(FINDINGS_MAX).map(|group| Finding {
        vhost: Some(topology.namespace_name(group.spec.namespace).to_owned()),
        group: Some(group.spec.name.to_string()),
        ..Finding::new(
            FindingCode::Paused,
            format!("group {} is paused", group.spec.name),
        )
    });
    let harm = Harm::MessagesWait;
    let found = Vec::from_iter(
        of_queues
            .chain(of_groups)
            .map(|row| RankedFinding { harm, row }),
    );
    let others = queues.len() + groups.len() - found.len();
    Ok((found, others))
}
