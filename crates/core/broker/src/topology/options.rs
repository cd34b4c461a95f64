//! Tags of the stored options, one table per kind of object. To add an option, add its field to the
//! spec and a line here.
//!
//! An option is stored as `tag | length | value`; tag 0 ends the list. An absent option has the
//! default value of its type. A tag is never reused. Older versions keep an unknown option with an
//! odd tag and ignore it. They refuse to start with an unknown even tag: use one if ignoring the
//! option would lose messages or break a promise to clients.

use std::sync::Arc;

use super::access_rule::AccessRule;
use super::deduplication::{DeduplicationSpec, KeyRetention, KeyWindowSpec};
use super::encode::text;
use super::namespace::NamespaceSpec;
use super::permission::{PermissionSpec, TopicPermissionSpec};
use super::policy::*;
use super::queue_options::{
    DeadLetter, DeadLetterStrategy, DelayedReturns, DispatchStart, Overflow, QueueType,
    RemovalOptions,
};
use super::spec::*;
use super::subqueues::SubqueueSpec;
use super::user::{SigningSecret, UserOrigin, UserSpec};
use crate::bookmark::BookmarkOwner;
use crate::bytes::{ByteReader, ByteWriter, Undecodable, put_sized};
use crate::filter::{FilterLimits, Predicate};
use crate::id::{Durability, NamespaceId, QueueId, SessionId};
use crate::message_group::GroupBy;

macro_rules! stored_options {
    ($($spec:ident { $($tag:literal => $($field:ident).+,)* })*) => {$(
        impl $spec {
            pub(super) fn put_options(&self, out: &mut Vec<u8>) {
                $(put_option(out, $tag, &self.$($field).+);)*
                for option in &self.unknown_options {
                    out.put_number(option.tag);
                    out.put_bytes(&option.value);
                }
                out.put_number(END);
            }

            pub(super) fn read_options(
                &mut self,
                reader: &mut ByteReader<'_>,
            ) -> Result<(), Undecodable> {
                let mut unknown = Vec::new();
                loop {
                    match reader.number()? {
                        END => break,
                        $($tag => self.$($field).+ = read_option(reader)?,)*
                        tag => unknown.push(UnknownOption { tag, value: reader.bytes()?.into() }),
                    }
                }
                self.unknown_options = unknown.into();
                Ok(())
            }
        }
    )*};
}

stored_options! {
    AddressSpec {
        2 => auto_delete,
        4 => internal,
        6 => reserved,
        8 => alternate,
        10 => partitions,
        12 => owner,
        14 => arguments,
        16 => namespace,
        // 18 is the router: see `encode`.
        20 => hash_property,
        22 => delay_property,
        24 => history,
        26 => history_queue,
        40 => policies,
        60 => deduplication,
        62 => key_queue,
        73 => granted_durable,
        80 => group_partitions,
        94 => subqueues,
        101 => payer,
    }
    QueueSpec {
        2 => auto_delete,
        4 => owner,
        6 => implicit,
        8 => arguments,
        10 => options.message_ttl_ms,
        12 => options.idle_ms,
        14 => options.dead_letter,
        16 => options.single_active_consumer,
        180 => options.group_by,
        18 => options.messages_max,
        20 => options.body_bytes_max,
        22 => options.pending_max,
        24 => options.overflow,
        26 => namespace,
        28 => options.priority_max,
        30 => queue_type,
        40 => policies,
        42 => options.age_ms_max,
        50 => options.priority_default,
        52 => options.returns.first,
        54 => options.returns.attempts_max,
        56 => options.returns.delay.returns,
        58 => options.returns.delay.min_ms,
        60 => options.deduplication,
        62 => options.dead_letter_strategy,
        64 => options.ack_timeout_ms,
        66 => options.returns.delay.max_ms,
        71 => declared_by,
        73 => granted_durable,
        82 => options.removal,
        86 => intake,
        88 => ends_with_lead,
        96 => options.pending_keeps_persistent,
        98 => options.history_ms,
        100 => options.history_bytes_max,
        102 => made_by_broker,
        130 => has_backlog_arrived,
        110 => options.returns.all_fail,
        112 => options.returns.attempts_default,
        114 => options.priority_min,
        116 => options.ack_timeout_is_error,
        160 => is_paused,
        162 => options.delivery_rate,
        101 => payer,
        165 => options.dispatch_start,
    }
    PolicySpec {
        2 => targets,
        4 => priority,
        6 => arguments,
        8 => namespace,
        10 => options.message_ttl_ms,
        12 => options.idle_ms,
        14 => options.messages_max,
        16 => options.body_bytes_max,
        18 => options.overflow,
        20 => options.dead_letter_address,
        22 => options.dead_letter_key,
        24 => options.alternate,
        40 => excluded,
        42 => options.age_ms_max,
        52 => options.attempts_max,
        54 => options.retry_delay.returns,
        56 => options.retry_delay.min_ms,
        58 => options.retry_delay.max_ms,
        60 => options.deduplication,
        62 => options.dead_letter_strategy,
        64 => options.ack_timeout_ms,
        94 => options.subqueues,
        98 => options.history_ms,
        99 => options.timeline,
        180 => options.group_by,
        100 => options.history_bytes_max,
        162 => options.delivery_rate,
    }
    BindingSpec {
        2 => filter,
        4 => arguments,
        101 => payer,
    }
    ConsumerGroupSpec {
        2 => config,
        4 => namespace,
        18 => retirement,
        160 => is_paused,
        101 => payer,
    }
    UserSpec {
        2 => password_hash,
        4 => signing_secret,
        6 => tags,
        8 => loopback_only,
        10 => origin,
        12 => needs_permissions,
        14 => connections_max,
        16 => channels_max,
        32 => is_disabled,
        140 => home,
        170 => publish_rate.messages,
        172 => publish_rate.bytes,
    }
    PermissionSpec {
        2 => namespace,
        4 => configure,
        6 => write,
        8 => read,
        10 => revoked,
        26 => rules,
    }
    TopicPermissionSpec {
        2 => namespace,
        4 => write,
        6 => read,
        8 => outlasts_address,
    }
    NamespaceSpec {
        2 => description,
        4 => tags,
        6 => protected,
        8 => connections_max,
        10 => queues_max,
        12 => stored_bytes_max,
        50 => queue_type,
        170 => publish_rate.messages,
        172 => publish_rate.bytes,
    }
}

/// The tag that ends a list of options.
const END: u64 = 0;

/// An option that a newer version wrote. It is written again into checkpoints.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UnknownOption {
    pub tag: u64,
    pub value: Box<[u8]>,
}

impl UnknownOption {
    /// Whether a version that does not know the option must not use the object.
    pub fn is_required(&self) -> bool {
        self.tag.is_multiple_of(2)
    }
}

fn put_option<T: OptionValue + Default + PartialEq>(out: &mut Vec<u8>, tag: u64, value: &T) {
    if *value != T::default() {
        out.put_number(tag);
        put_sized(out, |out| value.put(out));
    }
}

fn read_option<T: OptionValue>(reader: &mut ByteReader<'_>) -> Result<T, Undecodable> {
    let mut value = ByteReader::new(reader.bytes()?);
    let read = T::read(&mut value)?;
    if value.is_empty() {
        Ok(read)
    } else {
        Err(Undecodable("option end"))
    }
}

/// The type of an option. Its encoding never changes: a new part is an option of its own.
trait OptionValue: Sized {
    fn put(&self, out: &mut Vec<u8>);
    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable>;
}

/// `None` is never written: it is the default.
impl<T: OptionValue> OptionValue for Option<T> {
    fn put(&self, out: &mut Vec<u8>) {
        if let Some(value) = self {
            value.put(out);
        }
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        T::read(reader).map(Some)
    }
}

impl OptionValue for bool {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_flag(*self);
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        reader.flag()
    }
}

impl OptionValue for u8 {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_u8(*self);
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        reader.u8()
    }
}

impl OptionValue for u64 {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_number(*self);
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        reader.number()
    }
}

impl OptionValue for i64 {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_signed(*self);
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        reader.signed()
    }
}

impl OptionValue for SessionId {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_number(self.0);
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        reader.number().map(SessionId)
    }
}

impl OptionValue for NamespaceId {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_number(self.0);
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        reader.number().map(NamespaceId)
    }
}

impl OptionValue for Arc<str> {
    fn put(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.as_bytes());
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        let text = std::str::from_utf8(reader.take_rest());
        text.map(Arc::from).map_err(|_| Undecodable("text"))
    }
}

impl OptionValue for Arc<[u8]> {
    fn put(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self);
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        Ok(reader.take_rest().into())
    }
}

impl OptionValue for Vec<Arc<str>> {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_number(self.len() as u64);
        self.iter().for_each(|text| out.put_str(text));
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        (0..reader.count()?).map(|_| text(reader)).collect()
    }
}

impl OptionValue for Vec<AccessRule> {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_number(self.len() as u64);
        self.iter().for_each(|rule| rule.put(out));
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        (0..reader.count()?)
            .map(|_| AccessRule::read(reader))
            .collect()
    }
}

impl OptionValue for Arc<Predicate> {
    fn put(&self, out: &mut Vec<u8>) {
        self.encode(out);
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        Predicate::decode(reader.take_rest(), FilterLimits::STORED).map(Arc::new)
    }
}

impl OptionValue for PartitionsSpec {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_number(u64::from(self.read));
        out.put_number(u64::from(self.write));
        out.put_number(u64::from(self.permissions));
        out.put_flag(self.ordered);
        out.put_flag(self.system);
        out.put_bytes(&self.attributes);
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        Ok(PartitionsSpec {
            read: reader.u32()?,
            write: reader.u32()?,
            permissions: reader.u32()?,
            ordered: reader.flag()?,
            system: reader.flag()?,
            attributes: reader.bytes()?.into(),
        })
    }
}

impl OptionValue for Arc<[Option<PartitionsSpec>]> {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_number(self.len() as u64);
        for group in self.iter() {
            out.put_flag(group.is_some());
            group.put(out);
        }
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        let count = u16::try_from(reader.count()?).map_err(|_| Undecodable("broker groups"))?;
        let groups = (0..count).map(|_| reader.option(PartitionsSpec::read));
        groups.collect()
    }
}

impl OptionValue for DispatchStart {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_number(self.consumers.into());
        out.put_number(self.wait_ms.into());
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        Ok(DispatchStart {
            consumers: reader.u32()?,
            wait_ms: reader.u32()?,
        })
    }
}

impl OptionValue for HistorySpec {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_number(self.messages_max);
        out.put_str(&self.skip_property);
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        Ok(HistorySpec {
            messages_max: reader.number()?,
            skip_property: text(reader)?,
        })
    }
}

impl OptionValue for Arc<SubqueueSpec> {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_number(self.count);
        out.put_str(&self.key);
        out.put_str(&self.prefix);
        out.put_str(&self.infix);
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        Ok(Arc::new(SubqueueSpec {
            count: reader.number()?,
            key: text(reader)?,
            prefix: text(reader)?,
            infix: text(reader)?,
        }))
    }
}

impl OptionValue for Arc<BookmarkOwner> {
    fn put(&self, out: &mut Vec<u8>) {
        self.encode(out);
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        BookmarkOwner::decode(reader).map(Arc::new)
    }
}

impl OptionValue for Arc<GroupBy> {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_str(&self.to_string());
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        let by = GroupBy::parse(reader.str()?);
        by.map(Arc::new).ok_or(Undecodable("key of message groups"))
    }
}

impl OptionValue for QueueId {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_number(self.0);
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        QueueId::decode(reader)
    }
}

impl OptionValue for DeadLetter {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_str(&self.address);
        out.put_option(self.key.as_deref(), |out, key| out.put_str(key));
        out.put_flag(self.persistent_only);
        out.put_flag(self.create_queue);
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        Ok(DeadLetter {
            address: text(reader)?,
            key: reader.option(text)?,
            persistent_only: reader.flag()?,
            create_queue: reader.flag()?,
        })
    }
}

impl OptionValue for Arc<RemovalOptions> {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_flag(self.ignores_fallback);
        out.put_flag(self.drops_expired);
        out.put_flag(self.makes_persistent);
        out.put_option(self.dead_letter_ttl_ms, |out, ms| out.put_number(ms));
        out.put_option(self.key_affixes.as_ref(), |out, (prefix, suffix)| {
            out.put_str(prefix);
            out.put_str(suffix);
        });
        out.put_flag(self.reports_overflow);
        out.put_flag(self.is_idle_only_if_empty);
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        Ok(Arc::new(RemovalOptions {
            ignores_fallback: reader.flag()?,
            drops_expired: reader.flag()?,
            makes_persistent: reader.flag()?,
            dead_letter_ttl_ms: reader.option(|reader| reader.number())?,
            key_affixes: reader.option(|reader| Ok((text(reader)?, text(reader)?)))?,
            reports_overflow: reader.flag()?,
            is_idle_only_if_empty: reader.flag()?,
        }))
    }
}

impl OptionValue for Arc<DeduplicationSpec> {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_str(&self.property);
        let window = match &self.retention {
            KeyRetention::WhileQueued => None,
            KeyRetention::Window(window) => Some(window),
        };
        out.put_option(window, |out, window| {
            out.put_number(window.keys_max);
            out.put_option(window.ttl_ms, |out, ttl_ms| out.put_number(ttl_ms));
            out.put_option(window.ttl_property.as_deref(), |out, name| {
                out.put_str(name)
            });
        });
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        let property = text(reader)?;
        let window = reader.option(|reader| {
            Ok(KeyWindowSpec {
                keys_max: reader.number()?,
                ttl_ms: reader.option(|reader| reader.number())?,
                ttl_property: reader.option(text)?,
            })
        })?;
        Ok(Arc::new(DeduplicationSpec {
            property,
            retention: window.map_or(KeyRetention::WhileQueued, KeyRetention::Window),
        }))
    }
}

impl OptionValue for Vec<QueueType> {
    fn put(&self, out: &mut Vec<u8>) {
        self.iter().for_each(|queue_type| queue_type.put(out));
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        let mut types = Vec::new();
        while !reader.is_empty() {
            types.push(QueueType::read(reader)?);
        }
        Ok(types)
    }
}

/// Enums are stored as one byte. A code is never reused.
macro_rules! stored_enums {
    ($($type:ident $name:literal { $($code:literal => $variant:ident,)* })*) => {$(
        impl OptionValue for $type {
            fn put(&self, out: &mut Vec<u8>) {
                out.put_u8(match self {
                    $($type::$variant => $code,)*
                });
            }

            fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
                match reader.u8()? {
                    $($code => Ok($type::$variant),)*
                    _ => Err(Undecodable($name)),
                }
            }
        }
    )*};
}

stored_enums! {
    Overflow "overflow" { 1 => DropHead, 2 => Refuse, 3 => RefuseAndDeadLetter, }
    QueueType "queue type" { 1 => Classic, 2 => Quorum, 3 => Stream, }
    DelayedReturns "delayed returns" { 1 => Never, 2 => All, 3 => Failed, 4 => NotFailed, }
    DeadLetterStrategy "dead-letter strategy" { 1 => AtMostOnce, 2 => AtLeastOnce, }
    UserOrigin "origin of a user" { 1 => Configuration, 2 => Runtime, }
}

impl OptionValue for PolicyTargets {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_flag(self.queues);
        out.put_flag(self.addresses);
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        Ok(PolicyTargets {
            queues: reader.flag()?,
            addresses: reader.flag()?,
        })
    }
}

impl AppliedPolicies {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_option(self.user.as_deref(), |out, name| out.put_str(name));
        out.put_option(self.operator.as_deref(), |out, name| out.put_str(name));
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        Ok(AppliedPolicies {
            user: reader.option(text)?,
            operator: reader.option(text)?,
        })
    }
}

/// The merged options have the tags of the declared ones.
impl OptionValue for Box<QueuePolicies> {
    fn put(&self, out: &mut Vec<u8>) {
        self.applied.put(out);
        let merged = QueueSpec {
            options: self.options.clone(),
            unknown_options: self.unknown_options.clone(),
            ..QueueSpec::new("", Durability::Durable)
        };
        merged.put_options(out);
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        let applied = AppliedPolicies::read(reader)?;
        let mut merged = QueueSpec::new("", Durability::Durable);
        merged.read_options(reader)?;
        Ok(Box::new(QueuePolicies {
            applied,
            options: merged.options,
            unknown_options: merged.unknown_options,
        }))
    }
}

impl OptionValue for Box<AddressPolicies> {
    fn put(&self, out: &mut Vec<u8>) {
        self.applied.put(out);
        out.put_option(self.alternate.as_deref(), |out, name| out.put_str(name));
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        Ok(Box::new(AddressPolicies {
            applied: AppliedPolicies::read(reader)?,
            alternate: reader.option(text)?,
        }))
    }
}

impl OptionValue for SigningSecret {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_str(self.reveal());
    }

    fn read(reader: &mut ByteReader<'_>) -> Result<Self, Undecodable> {
        reader.str().map(SigningSecret::new)
    }
}
