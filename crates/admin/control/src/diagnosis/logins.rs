//! The login backends that are slow or down. Clients that are connected go on.

use api::answer::{Finding, FindingCode};
use logins::{BackendCondition, BackendReport, LoginService};

use super::{Harm, RankedFinding};

pub(super) fn failing(logins: &LoginService) -> impl Iterator<Item = RankedFinding> {
    logins.reports().into_iter().filter_map(finding)
}

fn finding(report: BackendReport) -> Option<RankedFinding> {
    let backend = report.backend;
    let (harm, row) = match report.condition {
        BackendCondition::Up => return None,
        BackendCondition::Slow(time) => {
            let (seconds, waiting) = (time.as_secs_f32(), report.waiting);
            let text = format!(
                "the login backend {backend} is slow: answers take {seconds:.1} s or more, and {waiting} are awaited"
            );
            (
                Harm::Later,
                Finding::new(FindingCode::LoginBackendSlow, text),
            )
        }
        BackendCondition::Down(reason) => {
            let text = format!("the login backend {backend} fails, and admits nobody: {reason}");
            let row = Finding {
                reason: Some(reason),
                ..Finding::new(FindingCode::LoginBackendDown, text)
            };
            (Harm::ClientsRefused, row)
        }
    };
    let target = Some(backend.to_string());
    let row = Finding { target, ..row };
    Some(RankedFinding { harm, row })
}
