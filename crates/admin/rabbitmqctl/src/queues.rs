//! Commands that change queues.

use api::request::ChangeRequest;

use super::call::Call;
use super::failure::{AskError, CtlError, ExitStatus};
use super::options::{SwitchKind, switch};
use super::output::Answer;
use super::verbs::{CtlVerb, verb};

pub(super) static VERBS: [CtlVerb; 2] = [
    verb(
        "delete_queue",
        "[--vhost <vhost>] <queue_name> [--if-empty|-e] [--if-unused|-u] [--force] \
         [--timeout <timeout>]",
        delete,
    )
    .arguments(1, 1)
    .switches(&[
        switch("if_empty", SwitchKind::Flag).or('e'),
        switch("if_unused", SwitchKind::Flag).or('u'),
        switch("force", SwitchKind::Flag),
    ])
    .banner_from(|call| {
        let condition = |name, text| call.options.is_set(name).then_some(text);
        let conditions = [
            condition("if_empty", "if queue is empty "),
            condition("if_unused", "if queue is unused "),
        ];
        let conditions: Vec<_> = conditions.into_iter().flatten().collect();
        format!(
            "Deleting queue '{}' on vhost '{}' {}...",
            call.argument(0),
            call.vhost(),
            conditions.join("and ")
        )
    }),
    verb("purge_queue", "<queue>", purge)
        .arguments(1, 1)
        .banner("Purging queue '{0}' in vhost '{vhost}' ..."),
];

fn delete(call: &Call) -> Result<Answer, CtlError> {
    let change = ChangeRequest::DeleteQueue {
        vhost: call.vhost().to_owned(),
        name: call.argument(0).to_owned(),
        if_unused: call.options.is_set("if_unused"),
        if_empty: call.options.is_set("if_empty"),
    };
    let deleted = call.try_change(change);
    let deleted = deleted.map_err(|error| match error {
        AskError::Missing(_) => CtlError::new(ExitStatus::Usage, "No such queue was found"),
        error => call.failure(error),
    })?;
    let messages = deleted.ready.unwrap_or(0);
    Ok(Answer::Text(format!(
        "Queue was successfully deleted with {messages} ready messages"
    )))
}

fn purge(call: &Call) -> Result<Answer, CtlError> {
    let change = ChangeRequest::PurgeQueue {
        vhost: call.vhost().to_owned(),
        name: call.argument(0).to_owned(),
    };
    call.change(change, &|| {
        let text = "Object (queue, stream, exchange, etc) was not found";
        CtlError::plain(ExitStatus::Data, text)
    })
}
