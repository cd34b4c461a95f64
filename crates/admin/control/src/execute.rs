//! Executes a single command of an operator.

use broker::command_batch::Command;
use broker::event::{CommandAnswer, Event};
use broker::id::Token;
use server::mailbox::ControlHandle;
use server::mailbox::session::ControlSession;

use super::error::ControlError;

/// Executes a command that is answered by [`Event::Done`].
pub(super) fn execute(
    handle: &ControlHandle,
    command: impl FnOnce(Token) -> Command,
) -> Result<CommandAnswer, ControlError> {
    let session = ControlSession::open(handle)?;
    match session.run(vec![command(Token(0))])?.pop() {
        Some(Event::Done { result, .. }) => Ok(result?),
        other => unreachable!("{other:?} answers no such command"),
    }
}
