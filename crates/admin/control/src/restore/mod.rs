//! Takes a queue, a topic or a virtual host of a backup into the running broker: the server's side of [`api::restore`].
//!
//! - `definitions` creates the objects that are missing, and changes no other.
//! - `batch` stores messages in a transaction, together with the `progress` of their source. So a request that is
//!   repeated after a crash or an election stores nothing twice.
//! - `transfer` begins and finishes the messages of one source, and sets the offsets of consumers.
//!
//! The server keeps nothing in memory between requests, except for the `upload` of one large record. One request
//! runs at a time, or several for different targets, so that two commands cannot both store a message.
//!
//! Caveat: a restore obeys the limits of a queue, so it has no lasting intake as a migration has. It uses one only
//! while it stores a batch in a queue that would drop the messages as duplicates.

mod batch;
mod definitions;
mod delayed;
mod progress;
mod transfer;
mod upload;

use std::thread;

use api::json::to_json;
use api::restore::{RestoreAnswer, RestoreRequest, TOGETHER_MAX};
use base64::prelude::{BASE64_STANDARD, Engine};
use broker::node::MACHINE_VERSION_SIXTH;
use serde_json::Value;
use server::mailbox::ControlHandle;

use crate::error::ControlError;
use crate::machine_version::require_version;
use crate::service::ControlState;
pub use progress::last_restore;
use transfer::Transfer;
pub use upload::RecordUpload;

/// Runs on the node that is asked, before `answer` may pass the request to a leader that does not know it.
pub(crate) fn admit(
    handle: &ControlHandle,
    answer: impl FnOnce() -> Result<Value, ControlError>,
) -> Result<Value, ControlError> {
    // The records are not checked as those of clients are, and name any user.
    if handle.author().is_some() {
        let text = "a backup can be restored only on the machine of a server";
        return Err(ControlError::Forbidden(text.to_owned()));
    }
    let feature = "a restore into a running cluster";
    match require_version(handle, MACHINE_VERSION_SIXTH, feature).and_then(|()| answer()) {
        Err(ControlError::Unavailable(why)) => Ok(to_json(&RestoreAnswer::<()>::Wait(why))),
        result => result,
    }
}

pub(crate) fn answer(
    state: &ControlState,
    request: &RestoreRequest,
) -> Result<Value, ControlError> {
    let _alone = state.handle.lock_rewriting();
    Ok(to_json(&RestoreAnswer::Done(execute(state, request)?)))
}

fn execute(state: &ControlState, request: &RestoreRequest) -> Result<Value, ControlError> {
    let handle = &state.handle;
    Ok(match request {
        RestoreRequest::Preview(wanted) => to_json(&definitions::preview(handle, wanted)?),
        RestoreRequest::Define(wanted) => to_json(&definitions::define(handle, wanted)?),
        RestoreRequest::Begin { transfer, again } => {
            let transfer = Transfer::open(handle, transfer)?;
            if *again {
                transfer.forget()?;
            }
            to_json(&transfer.begin()?)
        }
        RestoreRequest::Upload { id, offset, bytes } => {
            state.restored_upload.add(*id, *offset, &decode(bytes)?)?;
            Value::Null
        }
        RestoreRequest::Store {
            transfer,
            from,
            messages,
        } => {
            let messages = batch::decode_all(messages, *from, &state.restored_upload)?;
            let transfer = Transfer::open(handle, transfer)?;
            to_json(&batch::store(transfer, *from, messages)?)
        }
        RestoreRequest::Finish { transfer, offsets } => {
            to_json(&Transfer::open(handle, transfer)?.finish(offsets)?)
        }
        RestoreRequest::Together(requests) => execute_together(state, requests)?,
    })
}

/// Each request gets a thread, which mostly waits for the log.
fn execute_together(
    state: &ControlState,
    requests: &[RestoreRequest],
) -> Result<Value, ControlError> {
    if requests.len() > TOGETHER_MAX {
        return Err(invalid("too many requests go together"));
    }
    let mut targets = Vec::new();
    for request in requests {
        let target = request.transfer().map(|it| (&it.vhost, &it.target));
        let target = target.filter(|target| !targets.contains(target));
        targets.push(target.ok_or_else(|| invalid("each request needs a target of its own"))?);
    }
    Ok(thread::scope(|scope| {
        let threads = Vec::from_iter(requests.iter().map(|request| {
            let thread = thread::Builder::new().name("restore".to_owned());
            thread.spawn_scoped(scope, move || execute(state, request).ok())
        }));
        let results = threads.into_iter();
        let results = results.map(|thread| thread.ok()?.join().ok()?);
        results.map(Option::unwrap_or_default).collect()
    }))
}

fn decode(base64: &str) -> Result<Vec<u8>, ControlError> {
    BASE64_STANDARD.decode(base64).map_err(invalid)
}

fn invalid(fault: impl std::fmt::Display) -> ControlError {
    ControlError::Invalid(format!("a request of the restore is malformed: {fault}"))
}
