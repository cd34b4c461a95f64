//! The commands and events that cross a trunk. Any change here needs a new [`VERSION`](crate::frame::VERSION).

use std::sync::Arc;

use broker::bytes::{ByteReader, ByteWriter, Undecodable, put_sized};
use broker::command_batch::{
    AckMode, Command, ConsumerOptions, Credit, DeleteCondition, DeliveryOutcome, Exclusivity,
    MessageHead, PortableCommand, PortableCopy, PortableRecord, Positions, StreamStart, TakeOver,
};
use broker::declaration_series::{SeriesOutcome, SeriesStep};
use broker::drops::DropReason;
use broker::event::{CommandAnswer, Delivery, Event, QueueStatus};
use broker::filter::{FilterLimits, Predicate};
use broker::hand_off::{
    DeadHandOff, HandOffCommand, HandOffCopy, HandOffEvent, HandOffHolder, HandOffOrigin,
    HandOffTable,
};
use broker::id::{
    AddressId, BindingId, ConsumerId, Index, MessageRef, Millis, NamespaceId, PartitionId,
    Position, QueueId, ReactorId, SessionId, ShardId, Token,
};
use broker::message_group::InMessageGroup;
use broker::record::DeathReason;
use broker::refusal::{DeclaredField, Refusal, ResourceKind};
use broker::shard_state::ReleaseCounts;
use broker::topology::{
    AddressSpec, BindingTargetName, DeadLetter, QueueSpec, TopologyAnswer, TopologyChange,
    TopologyFact, UnusedCondition,
};
use broker::unroutable::DroppedMessages;
use broker::workers::{HeldDeliveries, PublishNotes, WorkerCommand};

use crate::wire::{Wire, wire_enums, wire_structs, wire_with};

macro_rules! wire_ids {
    ($($name:ident),*) => {
        wire_with! { $($name: |it, out| out.put_number(it.0), |reader| reader.number().map($name);)* }
    };
}

wire_ids! { AddressId, BindingId, ConsumerId, Index, Millis, NamespaceId, Position, SessionId, Token }

wire_with! {
    QueueId: |it, out| out.put_number(it.0), |reader| queue_id(reader.number()?);
    ReactorId: |it, out| out.put_number(it.number()),
        |reader| ReactorId::of_worker(reader.number()?).ok_or(Undecodable("worker"));
    MessageRef: |it, out| out.put_number(it.as_u64()),
        |reader| MessageRef::from_u64(reader.number()?).ok_or(Undecodable("message"));
    PublishNotes: |it, out| it.encode(out), |reader| PublishNotes::decode(reader);
    Arc<Predicate>: |it, out| put_sized(out, |out| it.encode(out)),
        |reader| Predicate::decode(reader.bytes()?, FilterLimits::STORED).map(Arc::new);
    QueueSpec: |it, out| put_fact(out, TopologyFact::QueueSet { id: QueueId(0), spec: it.clone() }),
        |reader| match TopologyFact::decode(reader.bytes()?)? {
            TopologyFact::QueueSet { spec, .. } => Ok(spec),
            _ => Err(Undecodable("queue")),
        };
    AddressSpec: |it, out| put_fact(out, TopologyFact::AddressSet { id: AddressId(0), spec: it.clone() }),
        |reader| match TopologyFact::decode(reader.bytes()?)? {
            TopologyFact::AddressSet { spec, .. } => Ok(spec),
            _ => Err(Undecodable("address")),
        };
    PortableCopy<'a>: |it, out| {
        out.put_bytes(&it.record);
        put_sized(out, |out| it.head.encode_meta(out));
    }, |reader| {
        let record = PortableRecord::Received(reader.bytes()?);
        let size = u32::try_from(record.len()).map_err(|_| Undecodable("record"))?;
        let head = MessageHead::decode_meta(size, reader.bytes()?)?;
        Ok(PortableCopy { head, record })
    };
}

fn queue_id(number: u64) -> Result<QueueId, Undecodable> {
    let id = Some(QueueId(number)).filter(|it| ShardId::ALL.contains(&it.shard()));
    id.ok_or(Undecodable("queue"))
}

fn put_fact(out: &mut Vec<u8>, fact: TopologyFact) {
    put_sized(out, |out| fact.encode(out));
}

wire_structs! {
    ConsumerOptions { ack_mode, exclusivity, priority, filter, credit, ack_timeout_ms, start }
    DeadHandOff { number, queue, reason, record }
    DeadLetter { address, key, persistent_only, create_queue }
    DeleteCondition { if_unused, if_empty }
    Delivery { session, consumer, queue, position, message, packed_at, redelivered, counts, in_message_group }
    DroppedMessages { address, messages, key }
    HandOffCopy { queue, position, record_bytes, body_bytes, is_persistent, expires, is_redelivered, holder }
    HandOffHolder { consumer, ack_timeout_ms }
    HandOffOrigin { worker, since, number }
    HandOffTable { last_position, copies, received }
    HeldDeliveries { queue, consumer, ack_timeout_ms, positions }
    PartitionId { address, number }
    QueueStatus { ready, unsettled, delayed, undelivered, awaiting_room, consumers }
    ReleaseCounts { attempts, releases }
    SeriesOutcome { executed, refusal }
}

wire_enums! {
    PortableCommand<'a> {
        1 => Publish { token, logged, volatile },
        2 => Other(command),
    }
    Command {
        1 => Settle { queue, positions, outcome },
        2 => Credit { consumer, credit },
        3 => Barrier { token },
        4 => Begin,
        5 => BeginTooLarge,
        6 => Commit { token },
        7 => PublishTooLarge { token },
        8 => Change { token, namespace, change, requester, creator },
        9 => DeleteQueue { token, namespace, name, condition },
        10 => Purge { token, queue },
        11 => Status { token, queue },
        12 => Attach { token, consumer, queue, options },
        13 => Detach { token, consumer },
        14 => Fetch { consumer, count },
        15 => Get { token, queue, holder, ack_mode, ack_timeout_ms },
        16 => CountDrop(reason),
        17 => Dismiss,
        18 => End { token },
        19 => Worker(command),
        20 => Pause,
        21 => Unrouted(record),
        40 => DeclareSeries { token, namespace, steps, creator },
        41 => Dropped(dropped),
    }
    WorkerCommand {
        1 => Barrier { token },
        30 => HandOff(command),
    }
    HandOffCommand {
        1 => Receipt(count),
        2 => DeadLetter(dead),
    }
    DeathReason {
        1 => Rejected,
        2 => Expired,
        3 => Overflow,
    }
    SeriesStep {
        1 => Change(change),
        2 => Status(queue),
    }
    DropReason {
        1 => Alarm,
    }
    TopologyChange {
        1 => DeclareAddress(spec),
        2 => DeleteAddress { name, condition },
        3 => DeclareQueue(spec),
        4 => Bind { source, target, key, filter, arguments },
        5 => Unbind { source, target, key, arguments },
    }
    UnusedCondition {
        1 => Required,
        2 => NotRequired,
    }
    BindingTargetName {
        1 => Queue(name),
        2 => Address(name),
    }
    Positions {
        1 => One(position),
        2 => Many(positions),
    }
    DeliveryOutcome {
        1 => Accept,
        2 => Release,
        3 => ReleaseFailed,
        4 => ReleaseCounted,
        5 => ReleaseUntouched,
        6 => Reject { fallback, cause },
        7 => Expired,
    }
    Credit {
        1 => None,
        2 => Set(count),
        3 => Add(count),
        4 => Unlimited,
    }
    AckMode {
        1 => Manual,
        2 => Auto,
    }
    Exclusivity {
        1 => Shared,
        2 => Exclusive,
        3 => SingleActive(take_over),
        4 => Independent,
    }
    TakeOver {
        1 => Never,
        2 => FromLowerPriority,
        3 => WhenSettled,
        4 => Always,
    }
    StreamStart {
        1 => First,
        2 => Last,
        3 => Next,
        4 => Offset(position),
        5 => Time(time),
    }

    Event {
        1 => Stored { session, token, message, at },
        2 => Deliver(delivery),
        3 => Done { session, token, result },
        4 => Unroutable { session, token, message },
        5 => Got { session, token, delivery, ready },
        6 => Ready { session, consumer },
        7 => ActiveChanged { session, consumer, is_active },
        8 => Cancelled { session, consumer },
        9 => TimedOut { session, consumer, queue, positions, timeout_ms },
        10 => Annotated { session, consumer, annotations },
    }
    InMessageGroup {
        1 => No,
        2 => First,
        3 => Later,
    }
    CommandAnswer {
        1 => Done,
        2 => Topology(answer),
        3 => Deleted(status),
        4 => Purged { messages },
        5 => Status(status),
        6 => Offset(position),
        30 => HandOff(event),
        40 => Series(outcome),
    }
    HandOffEvent {
        1 => Message { origin, answered, is_awaited, record, copies },
        2 => Delivery { copy, consumer, get },
        3 => Dropped(queue, positions),
        4 => Deleted(queue),
        5 => Noted(number),
        6 => Received(number),
    }
    TopologyAnswer {
        1 => AddressDeclared { id, created },
        2 => QueueDeclared { id, created },
        3 => Deleted { existed },
        4 => Bound { id, created },
        5 => Unbound { existed },
    }
    Refusal {
        1 => NotFound { kind, name },
        2 => AddressTaken { name },
        3 => Inequivalent { kind, name, field, received, current },
        4 => ArgumentsDiffer { kind, name },
        5 => Locked { name },
        6 => ExclusiveUse { name },
        7 => InUse { kind, name },
        8 => NotEmpty { name },
        9 => Reserved { kind, name },
        10 => Protected { kind, name },
        11 => NamespaceFull { name, max },
        12 => LimitReached { limit, max },
        13 => NameMissing,
        14 => NameTooLong { bytes_max },
        15 => TooLong { what, bytes_max },
        16 => NotStorable { part },
        17 => UpgradeNeeded { feature, version },
        18 => QueueFull { name },
        19 => KeepsNothing { name },
        20 => LowMemory,
        21 => DiskFull,
        22 => ReadOnly,
        23 => NoTransaction,
        24 => AlreadyPrepared,
        25 => NoMessage,
        26 => Restoring { name },
        27 => Migrating { name },
    }
    ResourceKind {
        1 => Address,
        2 => Queue,
        3 => ConsumerGroup,
        4 => Namespace,
        5 => User,
    }
    DeclaredField {
        1 => Router,
        2 => Durable,
        3 => AutoDelete,
        4 => Internal,
        5 => Exclusive,
        6 => Alternate,
    }
}
