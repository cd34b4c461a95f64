//! The empty file that marks data from release e13c1b2e. The configuration takes a default from it, so a new member
//! gets it with its copy.

use store::{Disk, StoreError};

use crate::choice::JoinTarget;
use crate::error::JoinObstacle;
use crate::files::read_mark;
use crate::inquiry::JoinConnection;
use crate::joiner::JoinSettings;
use crate::message::{JoinAnswer, JoinRequest, UNKNOWN_KIND};

pub(crate) const ORIGIN_MARK: &str = "from-e13c1b2e";

pub(crate) fn is_marked(disk: &dyn Disk) -> Result<bool, StoreError> {
    Ok(read_mark(disk, ORIGIN_MARK, 1)?.is_some())
}

/// Whether the cluster's data has the mark. If the leader's program is too old to tell, the other members are asked.
pub(crate) fn ask_origin(
    settings: &JoinSettings,
    target: &JoinTarget,
) -> Result<bool, JoinObstacle> {
    if let Some(is_marked) = ask(settings, &target.leader)? {
        return Ok(is_marked);
    }
    let mut others = target.sources.iter().filter(|name| **name != target.leader);
    Ok(others.any(|name| matches!(ask(settings, name), Ok(Some(true)))))
}

/// `None`: its program does not know the request.
fn ask(settings: &JoinSettings, name: &str) -> Result<Option<bool>, JoinObstacle> {
    let mut connection = JoinConnection::dial(settings, name)?;
    match connection.exchange(&JoinRequest::Origin)? {
        JoinAnswer::Origin { is_marked } => Ok(Some(is_marked)),
        JoinAnswer::Refused(why) if why == UNKNOWN_KIND.to_string() => Ok(None),
        JoinAnswer::Refused(why) => Err(JoinObstacle::Passing(format!("{name} refuses: {why}"))),
        _ => Err(connection.unexpected()),
    }
}
