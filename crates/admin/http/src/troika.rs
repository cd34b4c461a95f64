//! What RabbitMQ's API does not have: where a message would go, messages that match, dead letters,
//! and what is wrong. The fields are those of the commands of `troika`.
//!
//! Users need the same permissions as for the AMQP methods that do the same: read to look at messages
//! and to remove them, write to put them elsewhere.

use api::answer::{
    ChangeOutcome, CountedMessages, DamageSummary, DeadLetterRow, Diagnosis, DiskReport,
    Explanation, FoundMessages, LastBackup, MemoryOfNodes, MessageRow, SearchExtent, SentMessage,
    TransferOutcome,
};
use api::bodies::TransferFields;
use api::cluster::{ClusterCommand, ClusterStatus};
use api::json::to_json;
use api::live::{self, MessageSource, TailRequest, TailedMessages};
use api::message_request::{
    ExplainRequest, FindRequest, MessageSelection, PeekRequest, ScheduledRequest,
    ScheduledSelection, SelectedMessages, StoredRow, TopicRange,
};
use api::operation::RequestPlace;
use api::question::{self, NoRow, Question, TypedAnswer};
use api::request::{ChangeRequest, ControlRequest, ERROR_KINDS};
use api::schema::{AnswerLines, RowList};
use api::{field, fields};
use broker::topology::Action;
use declarations::resource::Resource;
use serde_json::{Map, Value};

use super::admission::LeaderOutage;
use super::answer_writer::AnswerWriter;
use super::body::{JsonBody, read};
use super::list;
use super::messages::lasting_block;
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;

/// Messages in one answer, and bytes of each body, unless the request says otherwise.
const MESSAGES: usize = 10;
const BODY_BYTES: usize = 64 << 10;
/// More messages are not in one answer, because it is made in memory.
const MESSAGES_MAX: usize = 1000;
/// Of all bodies in one answer. Each can have an equal part of it.
const BODIES_BYTES_MAX: usize = 64 << 20;
/// A body is in its row, in the JSON value of that, and in the text.
const BODY_COPIES: usize = 3;

pub(super) fn diagnosis(request: &ApiRequest) -> ApiResult<Diagnosis> {
    Ok(ApiReply::json(&request.ask(&question::diagnose())?.result))
}

pub(super) fn damage(request: &ApiRequest) -> ApiResult<DamageSummary> {
    request.note_one_node("damage report");
    Ok(ApiReply::json(&request.ask(&question::damage())?.result))
}

pub(super) fn acknowledge_damage(request: &ApiRequest) -> ApiResult<DamageSummary> {
    request.note_one_node("damage report");
    let acknowledged = request.ask(&question::acknowledge_damage())?;
    Ok(ApiReply::json(&acknowledged.result))
}

pub(super) fn disk(request: &ApiRequest) -> ApiResult<DiskReport> {
    request.note_one_node("list of owners");
    Ok(ApiReply::json(&request.ask(&question::disk())?.result))
}

pub(super) fn memory(request: &ApiRequest) -> ApiResult<MemoryOfNodes> {
    Ok(ApiReply::json(&request.ask(&question::memory())?.result))
}

pub(super) fn backup(request: &ApiRequest) -> ApiResult<Option<LastBackup>> {
    let last = control::last_backup::read(&request.control().handle)?;
    Ok(ApiReply::optional(last))
}

pub(super) fn cluster(request: &ApiRequest) -> ApiResult<Option<ClusterStatus>> {
    Ok(ApiReply::optional(request.control().cluster_view()?))
}

pub(super) fn explain(
    request: &ApiRequest,
    body: JsonBody<ExplainRequest>,
) -> ApiResult<Explanation> {
    request.scope().ok_or_else(ApiError::no_object)?;
    let message = body.read_with_path(request, &[(field!(ExplainRequest, vhost), "vhost")])?;
    let is_own = |user: &String| *user == *request.user.identity.id_for_later();
    if !request.user.is_administrator() && !message.user.as_ref().is_none_or(is_own) {
        return Err(ApiError::not_authorised(
            "only administrators may ask about the permissions of others",
        ));
    }
    let explained = request.ask(&question::explain(message))?;
    Ok(ApiReply::json(&explained.result))
}

pub(super) fn peek(request: &ApiRequest) -> ApiResult<Vec<MessageRow>> {
    require(request, Action::Read, Resource::Queue(request.path("name")))?;
    let (limit, body_bytes_max) = limits(request)?;
    let found = request.ask(&question::peek(PeekRequest {
        vhost: request.path("vhost").to_owned(),
        name: request.path("name").to_owned(),
        selection: selection(request)?,
        range: topic_range(request)?,
        limit,
        body_bytes_max,
    }))?;
    Ok(ApiReply::json(&found.rows))
}

/// The event loop examines each message, so there is no selector here: only a text, whose search it charges by size.
pub(super) fn tail(request: &ApiRequest) -> ApiResult<TailedMessages> {
    let (limit, body_bytes_max) = limits(request)?;
    let query = |name| request.query(name).map(str::to_owned);
    let tail = request.query("tail").map(|_| number(request, "tail", 0));
    let found = request.ask(&live::tail(TailRequest {
        source: MessageSource {
            vhost: request.path("vhost").to_owned(),
            name: request.path("name").to_owned(),
            key: query("key"),
        },
        selection: MessageSelection {
            text: query("text"),
            ..MessageSelection::default()
        },
        tail: tail.transpose()?.map(|tail| tail as u64),
        limit,
        body_bytes_max,
    }))?;
    Ok(ApiReply::json(&TailedMessages {
        messages: found.rows,
        progress: found.result,
    }))
}

/// The fields of [`TopicRange`] in the query. Commas separate the ids of `before`.
fn topic_range(request: &ApiRequest) -> Result<Option<TopicRange>, ApiError> {
    let given = |name| {
        let text = request.query(name);
        text.map(|_| number(request, name, 0)).transpose()
    };
    let before = request.query("before").into_iter();
    let before = before.flat_map(|ids| ids.split(','));
    let range = TopicRange {
        partition: given("partition")?.map(|it| u32::try_from(it).unwrap_or(u32::MAX)),
        offset: given("offset")?.map(|offset| offset as u64),
        newest_first: request.is_set("newest_first"),
        before: before.map(str::to_owned).collect(),
    };
    if !range.before.is_empty() && !range.newest_first {
        return Err(ApiError::bad_request("before needs newest_first=true"));
    }
    Ok(Some(range).filter(|range| *range != TopicRange::default()))
}

pub(super) fn find(request: &ApiRequest) -> ApiResult<FoundMessages> {
    let (limit, body_bytes_max) = limits(request)?;
    let found = request.ask(&question::find(FindRequest {
        vhost: request.query("vhost").map(str::to_owned),
        queue: request.query("queue").map(str::to_owned),
        selection: selection(request)?,
        limit,
        body_bytes_max,
    }))?;
    Ok(found_reply(found))
}

pub(super) fn scheduled(request: &ApiRequest) -> ApiResult<FoundMessages> {
    let (limit, body_bytes_max) = limits(request)?;
    let query = |name| request.query(name).map(str::to_owned);
    let found = request.ask(&question::scheduled(ScheduledRequest {
        selection: ScheduledSelection {
            vhost: query("vhost"),
            to: query("to"),
            id: query("id"),
            all: false,
        },
        limit,
        body_bytes_max,
    }))?;
    Ok(found_reply(found))
}

pub(super) fn found_reply(found: TypedAnswer<MessageRow, SearchExtent>) -> ApiReply<FoundMessages> {
    ApiReply::json(&FoundMessages {
        messages: found.rows,
        examined: found.result.examined.unwrap_or(0),
        complete: found.result.complete,
    })
}

pub(super) fn cancel_scheduled(
    request: &ApiRequest,
    body: JsonBody<ScheduledSelection>,
) -> ApiResult<ChangeOutcome> {
    let change = ChangeRequest::CancelScheduled(body.read(request)?);
    Ok(ApiReply::json(
        &request.ask(&question::change(change))?.result,
    ))
}

/// How many messages are shown, and how much of each body.
pub(super) fn limits(request: &ApiRequest) -> Result<(usize, usize), ApiError> {
    let limit = number(request, "limit", MESSAGES)?.min(MESSAGES_MAX);
    let body_bytes_max = number(request, "body_bytes", BODY_BYTES)?;
    let mut bytes_max = body_bytes_max.min(BODIES_BYTES_MAX / limit.max(1));
    // Bodies are cut further if the memory is short. The rows say so, as for any cut.
    while bytes_max > 0
        && !request
            .memory
            .admits_answer(BODY_COPIES * limit * bytes_max)
    {
        bytes_max /= 2;
    }
    Ok((limit, bytes_max))
}

/// How much of a single body is shown.
pub(super) fn body_limit(request: &ApiRequest) -> Result<usize, ApiError> {
    Ok(number(request, "body_bytes", BODY_BYTES)?.min(BODIES_BYTES_MAX))
}

pub(super) fn number(request: &ApiRequest, name: &str, default: usize) -> Result<usize, ApiError> {
    let Some(text) = request.query(name) else {
        return Ok(default);
    };
    let number = text.parse();
    number.map_err(|_| ApiError::bad_request(format!("{name} is no number: {text}")))
}

/// The fields of [`MessageSelection`] in the query. Commas separate the `rows`.
pub(super) fn selection(request: &ApiRequest) -> Result<MessageSelection, ApiError> {
    const TEXTS: [&str; 9] = [
        "id",
        "after",
        "key",
        "selector",
        "text",
        "anywhere",
        "exchange",
        "reason",
        "dead_lettered_in",
    ];
    const TIMES: [&str; 2] = ["since_ms", "until_ms"];
    let mut fields = Map::new();
    for name in TEXTS {
        let value = request.query(name).map(Value::from);
        fields.extend(value.map(|value| (name.to_owned(), value)));
    }
    if let Some(rows) = request.query("rows") {
        fields.insert("rows".to_owned(), rows.split(',').collect());
    }
    for name in TIMES {
        if request.query(name).is_some() {
            let time = number(request, name, 0)?;
            fields.insert(name.to_owned(), time.into());
        }
    }
    fields.insert(
        "dead_letters".to_owned(),
        request.is_set("dead_letters").into(),
    );
    read(fields)
}

pub(super) fn dead_letters(request: &ApiRequest) -> ApiResult<RowList<DeadLetterRow>> {
    let mut rows = Vec::new();
    for scope in request.scopes()? {
        let vhost = Some(request.vhost_name(scope).to_owned());
        rows.extend(request.ask(&question::dead_letters(vhost))?.rows);
    }
    list::reply_rows_by(request, rows, &fields!(DeadLetterRow: vhost, queue))
}

/// Whoever removes messages from a queue must be allowed to consume them.
fn transfer_fields(
    request: &ApiRequest,
    body: JsonBody<TransferFields>,
) -> Result<TransferFields, ApiError> {
    require(request, Action::Read, Resource::Queue(request.path("name")))?;
    body.read(request)
}

/// An empty body must not mean all messages: a client may have forgotten it.
fn selected(request: &ApiRequest, fields: TransferFields) -> Result<SelectedMessages, ApiError> {
    let is_explicit = fields.all || fields.limit.is_some() || !fields.selection.selects_all();
    if !is_explicit {
        let text = "which messages? the body needs a selection, a limit, or \"all\": true";
        return Err(ApiError::bad_request(text));
    }
    Ok(SelectedMessages {
        vhost: request.path("vhost").to_owned(),
        queue: request.path("name").to_owned(),
        selection: fields.selection,
        limit: fields.limit,
    })
}

pub(super) fn count(
    request: &ApiRequest,
    body: JsonBody<TransferFields>,
) -> ApiResult<CountedMessages> {
    let fields = TransferFields {
        all: true,
        ..transfer_fields(request, body)?
    };
    let counted = request.ask(&question::count(selected(request, fields)?))?;
    Ok(ApiReply::json(&counted.result))
}

pub(super) fn send_again(request: &ApiRequest) -> ApiResult<SentMessage> {
    require(request, Action::Read, Resource::Queue(request.path("name")))?;
    let namespace = request.scope().map(|scope| scope.namespace());
    if let Some((limit, text)) = lasting_block(&request.topology, namespace, &request.user) {
        return Err(ApiError::unavailable(text).at(limit));
    }
    let sent = request.ask(&question::send_again(StoredRow {
        vhost: request.path("vhost").to_owned(),
        queue: request.path("name").to_owned(),
        row: request.path("row").to_owned(),
    }))?;
    Ok(ApiReply::json(&sent.result))
}

pub(super) fn move_messages(
    request: &ApiRequest,
    body: JsonBody<TransferFields>,
) -> ApiResult<TransferOutcome> {
    let mut fields = transfer_fields(request, body)?;
    let to = fields.to.take();
    let to = to.ok_or_else(|| ApiError::bad_request("the field \"to\" names no queue"))?;
    require(request, Action::Write, Resource::Address(""))?;
    let messages = selected(request, fields)?;
    transfer(request, question::move_messages(messages, to))
}

pub(super) fn retry(
    request: &ApiRequest,
    body: JsonBody<TransferFields>,
) -> ApiResult<TransferOutcome> {
    let mut fields = transfer_fields(request, body)?;
    require(request, Action::Write, Resource::Address(""))?;
    let to = fields.to.take();
    let mut messages = selected(request, fields)?;
    // Without a target, other messages stay because they have no origin.
    messages.selection.dead_letters |= to.is_some();
    let change = match to {
        Some(to) => question::move_messages(messages, to),
        None => question::retry_messages(messages),
    };
    transfer(request, change)
}

pub(super) fn delete(
    request: &ApiRequest,
    body: JsonBody<TransferFields>,
) -> ApiResult<TransferOutcome> {
    let messages = selected(request, transfer_fields(request, body)?)?;
    transfer(request, question::delete_messages(messages))
}

fn transfer(
    request: &ApiRequest,
    change: Question<NoRow, TransferOutcome>,
) -> ApiResult<TransferOutcome> {
    let result = request.ask(&change)?.result;
    let missing = result.missing_queues.iter().flatten();
    let missing = missing.map(|queue| format!("queue {} no longer exists", to_json(queue)));
    let reasons: Vec<_> = result.why_some_stay().into_iter().chain(missing).collect();
    Ok(match reasons.is_empty() {
        true => ApiReply::json(&result),
        false => ApiReply::incomplete(&reasons.join("; "), &result),
    })
}

/// Executes a request of `troika`'s commands, as the control socket does.
pub(super) fn control(request: &ApiRequest) -> ApiResult<AnswerLines> {
    crate::disabled::check_command(&request.node.http, &request.body)?;
    if let Some(outage) = &request.outage {
        check_without_leader(outage, &request.body)?;
    }
    // The commands send it, and a parameter that is not read causes a warning.
    request.query(ERROR_KINDS);
    let mut answer = AnswerWriter::new(request, ApiReply::lines_head());
    // The writer keeps its error.
    let _ = request.control().answer_to(&request.body, &mut answer);
    answer.finish()
}

/// A user whom no leader has checked may read the state of this node, and have it take over.
fn check_without_leader(outage: &LeaderOutage, body: &[u8]) -> Result<(), ApiError> {
    match serde_json::from_slice::<ControlRequest>(body) {
        Ok(request) if request.place() == RequestPlace::NodeWithoutLeader => Ok(()),
        Ok(ControlRequest::Cluster(ClusterCommand::TakeOver { .. })) if outage.admits_take_over => {
            Ok(())
        }
        Ok(ControlRequest::Cluster(ClusterCommand::TakeOver { .. })) => {
            let remark = "run `troika cluster take-over` on its machine";
            Err(outage.error.clone().with_remark(remark))
        }
        Ok(_) | Err(_) => Err(outage.error.clone()),
    }
}

/// Refuses a name before anything is said about it, also to an administrator. The operation checks the object that
/// it finds.
pub(super) fn require(
    request: &ApiRequest,
    action: Action,
    resource: Resource<'_>,
) -> Result<(), ApiError> {
    let scope = request.scope().ok_or_else(ApiError::no_object)?;
    let (user, name) = (&request.user.name, resource.name());
    let refusal =
        |_| ApiError::not_authorised(&format!("access to '{name}' refused for user '{user}'"));
    (request.user.rights(scope))
        .check(action, resource)
        .map_err(refusal)
}
