//! The repeating jobs that are overdue because their sender has lost the right.

use api::answer::{Finding, FindingCode};
use server::mailbox::{ControlHandle, LoopEnded, LoopQuery, LoopView};

use super::{Harm, RankedFinding};

struct CountPausedJobs;

impl LoopQuery for CountPausedJobs {
    type Answer = u64;

    fn answer(self, view: &mut LoopView<'_>) -> u64 {
        view.event_loop.engine.node().paused_jobs()
    }
}

pub(super) fn paused(handle: &ControlHandle) -> Result<Option<RankedFinding>, LoopEnded> {
    let jobs = handle.ask(CountPausedJobs)?;
    let text = format!(
        "repeating jobs are paused, because their sender is deleted or may not write: {jobs}"
    );
    Ok((jobs > 0).then(|| RankedFinding {
        harm: Harm::MessagesWait,
        row: Finding {
            messages: Some(jobs),
            ..Finding::new(FindingCode::JobsPaused, text)
        },
    }))
}
