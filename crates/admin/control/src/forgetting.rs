//! Keeps a mistyped name from removing a healthy member: to return, that node must give up its data.

use std::thread::sleep;
use std::time::{Duration, Instant};

use server::mailbox::ControlHandle;

use crate::error::ControlError;

/// The news of a stop just before may be on its way.
const NEWS_WAIT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The reason for a refusal, if a member of this name runs.
pub(super) fn refusal(handle: &ControlHandle, name: &str) -> Result<Option<String>, ControlError> {
    let began = Instant::now();
    loop {
        let members = handle.cluster_status()?.unwrap_or_default().members;
        if !members.iter().any(|it| it.name == name && it.is_running()) {
            return Ok(None);
        } else if began.elapsed() >= NEWS_WAIT {
            return Ok(Some(format!(
                "member \"{name}\" is running, and must be stopped before it can be removed. To remove it while \
                 it runs: `troika cluster forget --force {name}`"
            )));
        }
        sleep(POLL_INTERVAL);
    }
}
