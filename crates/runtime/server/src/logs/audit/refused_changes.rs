//! Changes that front ends have refused in this turn. A client without any permission can request
//! thousands per second, so only some of each source are recorded.

use broker::id::{Millis, SessionId};
use gateway::frontend::Peer;
use gateway::refused_change::RefusedChange;
use serde_json::{Value, json};

use super::{AuditedAction, shorten};
use crate::logs::throttle::SourceThrottle;

/// Refusals recorded for each source in one window of the throttle: ten a second.
const RECORDED_MAX: u32 = 100;

pub struct RefusedChanges {
    throttle: SourceThrottle,
    actions: Vec<(SessionId, AuditedAction)>,
}

impl Default for RefusedChanges {
    fn default() -> RefusedChanges {
        RefusedChanges {
            throttle: SourceThrottle::new(RECORDED_MAX),
            actions: Vec::new(),
        }
    }
}

impl RefusedChanges {
    pub fn add(&mut self, session: SessionId, peer: &Peer, change: RefusedChange, now: Millis) {
        let Some(suppressed) = self.throttle.next_line(now, peer) else {
            return;
        };
        let [name, reason] = [change.name, change.reason].map(|mut text| {
            shorten(&mut text);
            text.shrink_to_fit();
            text
        });
        let refused = AuditedAction {
            action: change.kind.name(),
            name,
            value: match suppressed {
                0 => Value::Null,
                _ => json!({ "suppressed": suppressed }),
            },
            refused: Some(reason),
            ..AuditedAction::default()
        };
        self.actions.push((session, refused));
    }

    /// They lack the virtual host.
    pub fn take(&mut self) -> Vec<(SessionId, AuditedAction)> {
        std::mem::take(&mut self.actions)
    }
}
