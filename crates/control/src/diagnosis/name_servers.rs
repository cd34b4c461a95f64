//! The foreign name servers that do not lead clients to this broker as they should.

use api::answer::{Finding, FindingCode};
use gateway::report::NameServerFault;
use server::mailbox::{ControlHandle, LoopQuery, LoopView};

use super::{Harm, RankedFinding};
use crate::error::ControlError;
use crate::frontends;

struct TakeNameServerFaults;

impl LoopQuery for TakeNameServerFaults {
    type Answer = Vec<NameServerFault>;

    fn answer(self, view: &mut LoopView<'_>) -> Vec<NameServerFault> {
        let frontend = frontends::rocketmq(view);
        frontend.map_or_else(Vec::new, |frontend| frontend.name_server_faults())
    }
}

pub(super) fn faults(handle: &ControlHandle) -> Result<Vec<RankedFinding>, ControlError> {
    let finding = |fault: NameServerFault| {
        let text = format!("name server {}: {}", fault.name_server, fault.reason);
        RankedFinding {
            harm: Harm::ClientsRefused,
            row: Finding {
                target: Some(fault.name_server),
                reason: Some(fault.reason),
                ..Finding::new(FindingCode::NameServerFault, text)
            },
        }
    };
    let faults = handle.ask(TakeNameServerFaults)?;
    Ok(faults.into_iter().map(finding).collect())
}
