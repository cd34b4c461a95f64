//! Streams and super streams as the stream protocol and `rabbitmq-streams` declare them.
//!
//! A super stream is a direct exchange, a stream for each partition, and bindings with the order of the partitions.

use std::collections::BTreeSet;
use std::sync::Arc;

use amqp::{Table, TableRef};
use broker::topology::{
    Address, Binding, BindingTarget, BindingTargetName, Queue, QueueSpec, QueueType, Router,
    TopologyChange, TopologyScope, UnusedCondition,
};

use super::error::{self, AmqpError};
use super::exchange::{self, ExchangeDeclaration, stripped};
use super::queue::QueueDeclaration;
use super::{equivalence, queue_type};
use crate::predeclared::is_reserved_name;

/// The argument of a super stream's exchange.
const SUPER_STREAM: &str = "x-super-stream";
pub const PARTITION_ORDER: &str = "x-stream-partition-order";

const INITIAL_OFFSET: &str = "stream-initial-offset";
const LOCATOR: &str = "queue-leader-locator";
/// The arguments of the queue. The stream protocol names them without `x-`.
const TEXT_ARGUMENTS: [&str; 2] = ["x-max-age", "x-queue-leader-locator"];
const NUMBER_ARGUMENTS: [&str; 4] = [
    "x-max-length-bytes",
    "x-stream-max-segment-size-bytes",
    "x-stream-filter-size-bytes",
    "x-initial-cluster-size",
];

/// Why a stream or a super stream is not created.
#[derive(Debug)]
pub enum StreamCreationError {
    /// The text names the object.
    Exists(String),
    Invalid(AmqpError),
}

impl From<AmqpError> for StreamCreationError {
    fn from(error: AmqpError) -> StreamCreationError {
        StreamCreationError::Invalid(error)
    }
}

impl StreamCreationError {
    pub fn text(&self, vhost: &str) -> String {
        match self {
            StreamCreationError::Exists(thing) => {
                AmqpError::precondition(format!("{thing} exists already")).text(vhost)
            }
            StreamCreationError::Invalid(error) => error.text(vhost),
        }
    }
}

/// A queue of another type is no stream.
pub fn find_stream<'t>(names: TopologyScope<'t>, name: &str) -> Option<&'t Arc<Queue>> {
    names
        .queue(name)
        .filter(|queue| queue.spec.queue_type == QueueType::Stream)
}

/// The name of a new stream or super stream, without line ends.
pub fn new_name(name: &str) -> Result<String, AmqpError> {
    let name = stripped(name);
    if name.is_empty() {
        return Err(AmqpError::precondition(
            "the name of a stream must not be empty",
        ));
    }
    match is_reserved_name(&name) {
        true => Err(AmqpError::reserved_prefix("queue", &name)),
        false => Ok(name),
    }
}

/// The stream that a client asks for. `argument` finds an argument by its name without `x-`. As in RabbitMQ, others
/// than the six known ones are left out.
pub fn new_stream<'a>(
    names: TopologyScope<'_>,
    name: &str,
    argument: impl Fn(&str) -> Option<&'a str>,
) -> Result<QueueSpec, StreamCreationError> {
    let spec = stream_spec(&new_name(name)?, &queue_arguments(argument)?)?;
    let Some(known) = names.queue(&spec.name) else {
        return Ok(spec);
    };
    let asked = TableRef::parse(&spec.arguments).unwrap_or_default();
    equivalence::compare_queue(&spec.name, (asked, QueueType::Stream), &known.spec)?;
    Err(StreamCreationError::Exists(error::queue(&spec.name)))
}

/// The changes that create a super stream, whether its parts exist or not: see [`check_absent`]. A partition is a name
/// and a binding key.
pub fn super_stream_changes<'a>(
    name: &str,
    partitions: &[(&str, &str)],
    partitions_max: usize,
    argument: impl Fn(&str) -> Option<&'a str>,
) -> Result<Vec<TopologyChange>, AmqpError> {
    if partitions.len() > partitions_max {
        let text = format!("a super stream has at most {partitions_max} partitions");
        return Err(AmqpError::precondition(text));
    }
    let arguments =
        queue_arguments(|key| argument(key).or((key == LOCATOR).then_some("balanced")))?;
    let exchange = ExchangeDeclaration {
        name: new_name(name)?,
        kind: "direct",
        durable: true,
        auto_delete: false,
        internal: false,
        arguments: Table::new().with(SUPER_STREAM, true).to_bytes(),
    };
    let source: Arc<str> = exchange.name.as_str().into();
    let (mut changes, mut seen) = (
        vec![TopologyChange::DeclareAddress(exchange.spec()?)],
        BTreeSet::new(),
    );
    for (order, (partition, key)) in (0_i64..).zip(partitions) {
        let spec = stream_spec(&new_name(partition)?, &arguments)?;
        if !seen.insert(Arc::clone(&spec.name)) {
            return Err(AmqpError::precondition(format!(
                "the partition '{}' is named twice",
                spec.name
            )));
        }
        let binding = TopologyChange::Bind {
            source: Arc::clone(&source),
            target: BindingTargetName::Queue(Arc::clone(&spec.name)),
            key: (*key).into(),
            filter: None,
            arguments: Table::new().with(PARTITION_ORDER, order).to_bytes().into(),
        };
        changes.extend([TopologyChange::DeclareQueue(spec), binding]);
    }
    Ok(changes)
}

/// Refuses the changes of a super stream if one of its names is taken.
pub fn check_absent(
    names: TopologyScope<'_>,
    changes: &[TopologyChange],
) -> Result<(), StreamCreationError> {
    let taken = changes.iter().find_map(|change| match change {
        TopologyChange::DeclareAddress(spec) => names
            .address(&spec.name)
            .map(|_| error::exchange(&spec.name)),
        TopologyChange::DeclareQueue(spec) => {
            names.queue(&spec.name).map(|_| error::queue(&spec.name))
        }
        _ => None,
    });
    taken.map_or(Ok(()), |thing| Err(StreamCreationError::Exists(thing)))
}

/// The changes that delete a super stream with its partitions; `None` if it does not exist.
pub fn super_stream_deletion(
    names: TopologyScope<'_>,
    name: &str,
) -> Result<Option<Vec<TopologyChange>>, AmqpError> {
    exchange::check_deletable(name)?;
    let Some(exchange) = exchange::deletion(names, name, UnusedCondition::NotRequired)? else {
        return Ok(None);
    };
    // RabbitMQ takes any exchange, so that a wrong name deletes the streams that are bound to it.
    if !names
        .address(name)
        .is_some_and(|it| is_super_stream(names, it))
    {
        return Err(AmqpError::precondition(format!(
            "{} is no super stream, which is direct and bound only to streams with {PARTITION_ORDER}",
            error::exchange(name)
        )));
    }
    let streams = partitions(names, name).unwrap_or_default().into_iter();
    let streams = BTreeSet::from_iter(streams.map(|queue| Arc::clone(&queue.spec.name)));
    let deletions = streams
        .into_iter()
        .map(|name| TopologyChange::DeleteQueue { name });
    Ok(Some([exchange].into_iter().chain(deletions).collect()))
}

/// AMQP clients may leave out the exchange's argument, so it is needed only when no partition is left.
fn is_super_stream(names: TopologyScope<'_>, exchange: &Address) -> bool {
    let topology = names.topology();
    let is_partition = |binding: &Arc<Binding>| {
        let BindingTarget::Queue(id) = binding.spec.target else {
            return false;
        };
        let queue = topology.queue_by_id(id);
        queue.is_some_and(|it| it.spec.queue_type == QueueType::Stream)
            && order_of(binding).is_some()
    };
    let arguments = TableRef::parse(&exchange.spec.arguments).unwrap_or_default();
    exchange.spec.router == Router::Direct
        && (topology.binding_count_from(exchange) > 0 || arguments.find(SUPER_STREAM).is_some())
        && topology.bindings_from(exchange).all(is_partition)
}

/// The streams that are bound to an exchange, in their order. Those without one come last. `None`: no such exchange.
pub fn partitions<'t>(names: TopologyScope<'t>, name: &str) -> Option<Vec<&'t Arc<Queue>>> {
    let topology = names.topology();
    let bindings = topology.bindings_from(exchange::visible(names, name)?);
    let mut found = Vec::from_iter(bindings.filter_map(|binding| {
        let BindingTarget::Queue(id) = binding.spec.target else {
            return None;
        };
        let queue = topology
            .queue_by_id(id)
            .filter(|it| it.spec.queue_type == QueueType::Stream)?;
        Some((order_of(binding).unwrap_or(i64::MAX), queue))
    }));
    found.sort_by_key(|(order, _)| *order);
    Some(found.into_iter().map(|(_, queue)| queue).collect())
}

/// The order of a stream's binding, or else the number at the end of its name. `None`: it is no partition.
pub fn partition_index(
    names: TopologyScope<'_>,
    super_stream: &str,
    stream: &Queue,
) -> Option<u32> {
    let source = names.address(super_stream)?.id;
    let mut bindings = names
        .topology()
        .bindings_to(BindingTarget::Queue(stream.id));
    bindings.retain(|binding| binding.spec.source == source);
    bindings.first()?;
    match bindings
        .iter()
        .filter_map(|binding| order_of(binding))
        .min()
    {
        Some(order) => order.try_into().ok(),
        None => stream.spec.name.rsplit_once('-')?.1.parse().ok(),
    }
}

fn order_of(binding: &Binding) -> Option<i64> {
    let value = TableRef::parse(&binding.spec.arguments)
        .ok()?
        .find(PARTITION_ORDER)?;
    value
        .as_int()
        .or_else(|| str::from_utf8(value.as_long_string()?).ok()?.parse().ok())
}

fn queue_arguments<'a>(argument: impl Fn(&str) -> Option<&'a str>) -> Result<Arc<[u8]>, AmqpError> {
    if argument(INITIAL_OFFSET).is_some_and(|offset| offset != "0") {
        let text = format!("the argument '{INITIAL_OFFSET}' is not supported");
        return Err(AmqpError::precondition(text));
    }
    let mut table = Table::new().with(queue_type::QUEUE_TYPE, QueueType::Stream.name());
    for key in TEXT_ARGUMENTS {
        if let Some(text) = argument(&key[2..]) {
            table = table.with(key, text);
        }
    }
    for key in NUMBER_ARGUMENTS {
        if let Some(text) = argument(&key[2..]) {
            let invalid = |_| AmqpError::precondition(format!("the argument '{key}' is no number"));
            table = table.with(key, text.parse::<i64>().map_err(invalid)?);
        }
    }
    Ok(table.to_bytes().into())
}

fn stream_spec(name: &str, arguments: &Arc<[u8]>) -> Result<QueueSpec, AmqpError> {
    let declaration = QueueDeclaration {
        name: name.into(),
        durable: true,
        exclusive: false,
        auto_delete: false,
        arguments: Arc::clone(arguments),
        default_type: QueueType::Stream,
    };
    declaration.spec()
}
