//! Operations of the MBeans. Each is done as a client of the user does it, with the same rights and
//! refusals.
//!
//! Caveat: what the broker cannot do is missing, and so is what an operator does at the command line,
//! such as to stop the server.

use std::time::Duration;

use api::message_request::{MessageSelection, SelectedMessages};
use api::question::{self, NoRow, Question};
use api::request::ChangeRequest;
use broker::shard_state::DeliveryLimits;
use broker::topology::{Action, QueueSpec};
use declarations::activemq::object::JmsObject;
use declarations::resource::{DEFAULT_EXCHANGE, Resource};
use openwire::primitive::OpenwireValue;
use openwire::{Destination, DestinationInfo, Message};
use serde_json::{Map, Value};
use tokio::runtime::Handle;

use super::attribute::JavaType::{self, Boolean, Data, DataList, Int, Long, Table, Text, Void};
use super::broker_attributes::health;
use super::failure::JmxFailure;
use super::taking::{OldestMessages, selector_of_id, take};
use super::{
    DestinationMbean, JmsDestinationType, Mbean, MbeanServer, job_scheduler, message_data,
};
use crate::activemq::session::OpenwireSession;
use crate::activemq::text_message::{
    BODY_BYTES_MAX, MessageDefaults, MessageHeaders, queue_or_topic,
};

pub(in crate::activemq) struct MbeanOperation {
    pub name: &'static str,
    /// Names and types.
    pub parameters: &'static [(&'static str, JavaType)],
    pub returns: JavaType,
    pub description: &'static str,
    pub run: RunMbeanOperation,
}

type RunMbeanOperation = fn(&OperationCall<'_>) -> Result<Value, JmxFailure>;

/// An operation with arguments for all its parameters.
pub(in crate::activemq) struct OperationCall<'c> {
    pub server: &'c MbeanServer<'c>,
    pub mbean: &'c Mbean,
    pub arguments: &'c [Value],
}

pub(super) const fn operation(
    name: &'static str,
    parameters: &'static [(&'static str, JavaType)],
    returns: JavaType,
    description: &'static str,
    run: RunMbeanOperation,
) -> MbeanOperation {
    MbeanOperation {
        name,
        parameters,
        returns,
        description,
        run,
    }
}

pub(in crate::activemq) fn of(mbean: &Mbean) -> &'static [MbeanOperation] {
    match mbean {
        Mbean::Broker(_) => &BROKER,
        Mbean::Health(_) => &HEALTH,
        Mbean::Scheduler(_) => &job_scheduler::OPERATIONS,
        Mbean::Destination(mbean) => match mbean.kind {
            JmsDestinationType::Queue | JmsDestinationType::TempQueue => &QUEUE,
            JmsDestinationType::Topic | JmsDestinationType::TempTopic => &TOPIC,
        },
        Mbean::Connector(_) => &super::connections::CONNECTOR_OPERATIONS,
        Mbean::Store(_) | Mbean::Subscription(_) | Mbean::Connection(_) => &[],
    }
}

/// As ActiveMQ has them for messages from its console.
const DEFAULTS: MessageDefaults = MessageDefaults {
    persistent: false,
    priority: 4,
};

static HEALTH: [MbeanOperation; 1] = [operation(
    "healthStatus",
    &[],
    Text,
    "Good, or why producers are blocked",
    |call| Ok(health(call.server)?.into()),
)];

static BROKER: [MbeanOperation; 4] = [
    operation(
        "addQueue",
        &[("name", Text)],
        Void,
        "Creates a queue",
        |call| call.manage(Destination::queue(call.text(0)), DestinationInfo::ADD),
    ),
    operation(
        "removeQueue",
        &[("name", Text)],
        Void,
        "Deletes a queue with its messages",
        |call| call.manage(Destination::queue(call.text(0)), DestinationInfo::REMOVE),
    ),
    operation(
        "addTopic",
        &[("name", Text)],
        Void,
        "Announces a topic",
        |call| call.manage(Destination::topic(call.text(0)), DestinationInfo::ADD),
    ),
    operation(
        "removeTopic",
        &[("name", Text)],
        Void,
        "Removes a topic without consumers",
        |call| call.manage(Destination::topic(call.text(0)), DestinationInfo::REMOVE),
    ),
];

const SEND_TEXT: MbeanOperation = operation(
    "sendTextMessage",
    &[("body", Text)],
    Text,
    "Sends a text message and returns its id",
    |call| call.send(&call.text(0), Vec::new()),
);

const SEND_TEXT_WITH_HEADERS: MbeanOperation = operation(
    "sendTextMessage",
    &[("headers", JavaType::Map), ("body", Text)],
    Text,
    "Sends a text message with headers and properties, and returns its id",
    |call| call.send(&call.text(1), headers(&call.arguments[0])?),
);

static TOPIC: [MbeanOperation; 2] = [SEND_TEXT, SEND_TEXT_WITH_HEADERS];

pub(in crate::activemq) static QUEUE: [MbeanOperation; 20] = [
    SEND_TEXT,
    SEND_TEXT_WITH_HEADERS,
    operation(
        "browse",
        &[],
        DataList,
        "Shows the oldest messages, at most 400",
        |call| Ok(call.browse(None)?.into()),
    ),
    operation(
        "browse",
        &[("selector", Text)],
        DataList,
        "Shows the oldest messages that a selector selects, at most 400",
        |call| Ok(call.browse(Some(&call.text(0)))?.into()),
    ),
    operation(
        "browseAsTable",
        &[],
        Table,
        "Shows the oldest messages by their ids, at most 400",
        |call| call.browse(None).map(by_message_id),
    ),
    operation(
        "browseAsTable",
        &[("selector", Text)],
        Table,
        "Shows the oldest messages that a selector selects by their ids, at most 400",
        |call| call.browse(Some(&call.text(0))).map(by_message_id),
    ),
    operation(
        "getMessage",
        &[("messageId", Text)],
        Data,
        "Shows a message; null if it is not there",
        |call| {
            let found = call.browse(Some(&selector_of_id(&call.text(0))))?;
            Ok(found.into_iter().next().into())
        },
    ),
    operation("pause", &[], Void, "Holds back all deliveries", |call| {
        call.set_paused(true)
    }),
    operation("resume", &[], Void, "Lets deliveries go on", |call| {
        call.set_paused(false)
    }),
    operation(
        "isPaused",
        &[],
        Boolean,
        "Whether deliveries are held back",
        |call| Ok(call.queue().is_paused.into()),
    ),
    operation("purge", &[], Void, "Deletes all messages", |call| {
        call.purge()
    }),
    operation(
        "purge",
        &[("numberOfMessages", Long)],
        Void,
        "Deletes the oldest messages",
        |call| {
            let selection = OldestMessages::first(call.number(0)?);
            call.take(selection, None).map(|_| Value::Null)
        },
    ),
    operation(
        "removeMessage",
        &[("messageId", Text)],
        Boolean,
        "Deletes a message; false if it is not there, or a consumer has it",
        |call| {
            let selection = OldestMessages::id(&call.text(0));
            Ok((call.take(selection, None)? > 0).into())
        },
    ),
    operation(
        "removeMatchingMessages",
        &[("selector", Text)],
        Int,
        "Deletes messages and returns their number",
        |call| {
            let selection = OldestMessages::matching(&call.text(0), u64::MAX);
            Ok(call.take(selection, None)?.into())
        },
    ),
    operation(
        "removeMatchingMessages",
        &[("selector", Text), ("maximumMessages", Int)],
        Int,
        "Deletes at most so many messages and returns their number",
        |call| {
            let selection = OldestMessages::matching(&call.text(0), call.number(1)?);
            Ok(call.take(selection, None)?.into())
        },
    ),
    operation(
        "moveMessageTo",
        &[("messageId", Text), ("destinationName", Text)],
        Boolean,
        "Moves a message; false if it is not there, or a consumer has it",
        |call| {
            let selection = OldestMessages::id(&call.text(0));
            let target = queue_or_topic(&call.text(1));
            Ok((call.move_to(target, selection)? > 0).into())
        },
    ),
    operation(
        "moveMatchingMessagesTo",
        &[("selector", Text), ("destinationName", Text)],
        Int,
        "Moves messages and returns their number",
        |call| {
            let selection = OldestMessages::matching(&call.text(0), u64::MAX);
            let target = queue_or_topic(&call.text(1));
            Ok(call.move_to(target, selection)?.into())
        },
    ),
    operation(
        "moveMatchingMessagesTo",
        &[
            ("selector", Text),
            ("destinationName", Text),
            ("maximumMessages", Int),
        ],
        Int,
        "Moves at most so many messages and returns their number",
        |call| {
            let selection = OldestMessages::matching(&call.text(0), call.number(2)?);
            let target = queue_or_topic(&call.text(1));
            Ok(call.move_to(target, selection)?.into())
        },
    ),
    operation(
        "retryMessage",
        &[("messageId", Text)],
        Boolean,
        "Moves a dead letter back to the queue in which it was dead-lettered",
        |call| {
            let retried = call.retry(MessageSelection {
                id: Some(call.text(0)),
                ..MessageSelection::default()
            })?;
            Ok((retried > 0).into())
        },
    ),
    operation(
        "retryMessages",
        &[],
        Int,
        "Moves all dead letters back to the queues in which they were dead-lettered, and returns \
         their number",
        |call| Ok(call.retry(MessageSelection::default())?.into()),
    ),
];

/// Headers and properties keep their types.
fn headers(argument: &Value) -> Result<Vec<(String, OpenwireValue)>, JmxFailure> {
    let parsed: Map<String, Value> = match argument {
        Value::Object(fields) => fields.clone(),
        // In a path, it is JSON.
        Value::String(text) => serde_json::from_str(text)
            .map_err(|_| JmxFailure::illegal_argument("headers must be a JSON object"))?,
        Value::Null => Map::new(),
        _ => {
            let text = "headers must be a JSON object";
            return Err(JmxFailure::illegal_argument(text));
        }
    };
    let typed = |value: Value| match value {
        Value::String(text) => Some(OpenwireValue::String(text.into())),
        Value::Bool(value) => Some(OpenwireValue::Bool(value)),
        Value::Number(number) => match number.as_i64() {
            Some(value) => Some(OpenwireValue::Long(value)),
            None => number.as_f64().map(OpenwireValue::Double),
        },
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    };
    let pair = |(name, value)| {
        let wrong = || JmxFailure::illegal_argument(format!("{name} is no simple value"));
        let typed = typed(value).ok_or_else(wrong)?;
        Ok((name, typed))
    };
    parsed.into_iter().map(pair).collect()
}

impl MbeanOperation {
    /// Whether the audit log has it if it is refused. It has no sent messages.
    pub fn is_change(&self) -> bool {
        let others = [
            "healthStatus",
            "browse",
            "browseAsTable",
            "getMessage",
            "isPaused",
            "sendTextMessage",
            "getAllJobs",
            "getExecutionCount",
        ];
        !others.contains(&self.name)
    }

    /// The types of its parameters.
    pub fn types(&self) -> impl Iterator<Item = &'static str> {
        self.parameters
            .iter()
            .map(|(_, java_type)| java_type.name())
    }

    pub fn signature(&self) -> String {
        format!("({})", self.types().collect::<Vec<_>>().join(","))
    }
}

fn by_message_id(rows: Vec<Value>) -> Value {
    let id = |row: &Value| row["JMSMessageID"].as_str().unwrap_or_default().to_owned();
    rows.into_iter().map(|row| (id(&row), row)).collect()
}

/// Whether ActiveMQ's clients mean other destinations by this name, or have options in it.
fn has_other_meaning(name: &str) -> bool {
    let is_pattern = name.split('.').any(|word| word == "*" || word == ">");
    is_pattern || name.contains([',', '?']) || name.contains("://") || name.trim() != name
}

impl OperationCall<'_> {
    /// An argument; a path has only texts.
    pub fn text(&self, index: usize) -> String {
        match &self.arguments[index] {
            Value::String(text) => text.clone(),
            Value::Null => String::new(),
            other => other.to_string(),
        }
    }

    pub fn number(&self, index: usize) -> Result<u64, JmxFailure> {
        let text = self.text(index);
        let parsed: Result<i64, _> = text.parse();
        let wrong = |_| {
            let java_type = JavaType::Long.name();
            JmxFailure::illegal_argument(format!("Cannot convert string {text} to {java_type}"))
        };
        // A negative number of messages is none.
        parsed.map(|number| number.max(0) as u64).map_err(wrong)
    }

    /// Operations are for destinations only if their table says so.
    fn destination(&self) -> &DestinationMbean {
        match self.mbean {
            Mbean::Destination(mbean) => mbean,
            Mbean::Broker(_)
            | Mbean::Health(_)
            | Mbean::Scheduler(_)
            | Mbean::Store(_)
            | Mbean::Connector(_)
            | Mbean::Connection(_)
            | Mbean::Subscription(_) => {
                unreachable!("an operation of a destination")
            }
        }
    }

    fn queue(&self) -> &QueueSpec {
        let queue = self.destination().queue();
        &queue.expect("an operation of a queue").spec
    }

    /// The destination as ActiveMQ's clients name it. A queue of AMQP clients can have a name that
    /// means other queues there, whose messages must not be deleted instead.
    fn openwire(&self) -> Result<Destination, JmxFailure> {
        let mbean = self.destination();
        let name = &*mbean.name;
        match has_other_meaning(name) && mbean.queue().is_some() {
            false => Ok(mbean.openwire()),
            true => Err(JmxFailure::unsupported(format!(
                "the name of the queue \"{name}\" has another meaning for clients of ActiveMQ"
            ))),
        }
    }

    fn manage(&self, destination: Destination, operation: i8) -> Result<Value, JmxFailure> {
        Handle::current().block_on(async {
            let mut session = OpenwireSession::open(self.server.user).await?;
            session.manage(destination, operation).await?;
            Ok(Value::Null)
        })
    }

    fn send(&self, text: &str, headers: Vec<(String, OpenwireValue)>) -> Result<Value, JmxFailure> {
        let destination = self.openwire()?;
        let message = MessageHeaders(headers).message(destination, text, DEFAULTS);
        let message = message.map_err(JmxFailure::illegal_argument)?;
        Handle::current().block_on(async {
            let session = OpenwireSession::open_sender(self.server.user).await?;
            if let Some((limit, text)) = &self.server.user.block {
                return Err(JmxFailure::in_operation(text.as_str()).at(*limit));
            }
            Ok(session.send(self.server.user, message).await?.into())
        })
    }

    fn take(
        &self,
        selection: OldestMessages,
        target: Option<Destination>,
    ) -> Result<u64, JmxFailure> {
        let mbean = self.destination();
        let queue = mbean.queue().expect("an operation of a queue");
        let status = self.server.report(queue.id)?.status;
        let selection = selection.at_most(status.messages());
        // A consumer gets the messages of such a queue late, or not at all.
        let limits = DeliveryLimits::of(&queue.spec);
        if limits.is_some() && target.is_none() {
            self.check_reader()?;
            let deletion = question::delete_messages(self.selected(selection));
            return Ok(self.ask(&deletion)?.messages);
        }
        if queue.spec.is_paused {
            let text = "a paused queue can move its messages only to another queue";
            return Err(JmxFailure::in_operation(text));
        }
        let source = self.openwire()?;
        let delay = limits.map(|it| it.start.map_or(0, |start| start.wait_ms.into()));
        let delay = delay.map(Duration::from_millis);
        let work = take(self.server.user, &source, selection, target.as_ref(), delay);
        Ok(Handle::current().block_on(work)?)
    }

    /// Only the broker can look for room in a queue and move a message there in one step.
    fn move_to(&self, target: Destination, selection: OldestMessages) -> Result<u64, JmxFailure> {
        if target.kind.is_topic() {
            return self.take(selection, Some(target));
        }
        let name = target.physical_name.to_str().into_owned();
        if has_other_meaning(&name) {
            return Err(JmxFailure::unsupported(format!(
                "messages can be moved to one queue or topic, but \"{name}\" means others"
            )));
        }
        self.check_reader()?;
        Handle::current().block_on(async {
            let mut session = OpenwireSession::open(self.server.user).await?;
            session.produce(&target).await
        })?;
        let result = self.ask(&question::move_messages(self.selected(selection), name))?;
        let moved = result.messages;
        match result.why_some_stay() {
            None => Ok(moved),
            Some(reason) => Err(JmxFailure::in_operation(format!(
                "{reason}; {moved} messages were moved before"
            ))),
        }
    }

    fn selected(&self, selection: OldestMessages) -> SelectedMessages {
        SelectedMessages {
            vhost: self.vhost(),
            queue: self.destination().name.to_string(),
            selection: MessageSelection {
                selector: selection.selector,
                ..MessageSelection::default()
            },
            limit: Some(selection.count_max),
        }
    }

    fn set_paused(&self, paused: bool) -> Result<Value, JmxFailure> {
        let (user, name) = (&self.server.user.login.name, &*self.queue().name);
        let (rights, entries) = self.server.rights();
        if !rights.permits_jms(Action::Configure, &JmsObject::Queue(name), entries) {
            let text = format!("user \"{user}\" may not configure {name}");
            return Err(JmxFailure::forbidden(text));
        }
        self.ask(&question::change(ChangeRequest::PauseQueue {
            vhost: self.vhost(),
            name: name.to_owned(),
            paused,
        }))?;
        Ok(Value::Null)
    }

    fn browse(&self, selector: Option<&str>) -> Result<Vec<Value>, JmxFailure> {
        let source = self.openwire()?;
        let selector = selector.filter(|text| !text.trim().is_empty());
        Handle::current().block_on(async {
            let mut session = OpenwireSession::open(self.server.user).await?;
            let mut room = BODY_BYTES_MAX;
            let shown = |message: &Message<'_>| message_data::json(message, &mut room);
            Ok(session.browse(&source, selector, shown).await?)
        })
    }

    fn purge(&self) -> Result<Value, JmxFailure> {
        self.check_reader()?;
        self.ask(&question::change(ChangeRequest::PurgeQueue {
            vhost: self.vhost(),
            name: self.destination().name.to_string(),
        }))?;
        Ok(Value::Null)
    }

    /// Only the broker knows where a message was dead-lettered: a producer can write any original
    /// destination into it, and the user may have more rights than the producer.
    fn retry(&self, selection: MessageSelection) -> Result<u64, JmxFailure> {
        self.check_reader()?;
        let user = &self.server.user.login.name;
        let (rights, entries) = self.server.rights();
        // The origins are not known in advance.
        if rights.check(Action::Write, Resource::Address("")).is_err()
            || !rights.entries_permit(Action::Write, &JmsObject::Queue(">"), entries)
        {
            let text = format!("user \"{user}\" may not write to {DEFAULT_EXCHANGE}");
            return Err(JmxFailure::forbidden(text));
        }
        let result = self.ask(&question::retry_messages(SelectedMessages {
            vhost: self.vhost(),
            queue: self.destination().name.to_string(),
            selection,
            limit: None,
        }))?;
        let retried = result.messages;
        match result.why_some_stay() {
            None => Ok(retried),
            Some(reason) => Err(JmxFailure::in_operation(format!(
                "{reason}; {retried} other messages were moved"
            ))),
        }
    }

    /// Who may not consume the messages may not remove them. Attaches no consumer: an auto-delete queue
    /// would end with it.
    fn check_reader(&self) -> Result<(), JmxFailure> {
        let source = self.openwire()?;
        if source.kind.is_temporary() {
            let text = format!("{} belongs to another connection", self.destination().name);
            return Err(JmxFailure::forbidden(text));
        }
        let (user, name) = (&self.server.user.login.name, &*self.destination().name);
        let (rights, entries) = self.server.rights();
        match rights.permits_jms(Action::Read, &JmsObject::Queue(name), entries) {
            true => Ok(()),
            false => Err(JmxFailure::forbidden(format!(
                "user \"{user}\" may not read from {name}"
            ))),
        }
    }

    fn vhost(&self) -> String {
        let topology = &self.server.topology;
        topology.namespace_name(self.server.namespace).to_owned()
    }

    fn ask<Done>(&self, question: &Question<NoRow, Done>) -> Result<Done, JmxFailure> {
        let user = self.server.user;
        let control = user.node.control_of(&user.login.identity, user.peer);
        Ok(control.ask(question)?.result)
    }
}
