//! The live tail: copies of the messages that arrive in a queue, or at an exchange or topic.
//!
//! It reads a [tap](engine::taps), which copies a message when it is stored, and so before any consumer has it. Each
//! request names the source again, so the reader's rights are checked each time.
//!
//! Caveats: a message that reaches no queue or topic is not stored, and so not shown. Whether a message of another
//! exchange has passed this one is decided when it is read, by the bindings of that moment.

use api::json::to_json;
use api::live::{TailProgress, TailRequest};
use broker::id::NamespaceId;
use broker::record::Record;
use broker::topology::{Action, Pattern, TopologyScope};
use declarations::resource::Resource;
use engine::taps::{Passage, TapCondition, TapOwner};
use gateway::guard::StoredRights;
use server::mailbox::ControlHandle;

use super::feeders::Feeders;
use super::follow::{self, FollowedPlace, OpenTap, read_tap};
use super::selection::MessageFilter;
use super::source::FoundSource;
use crate::author::AuthorRights;
use crate::error::ControlError;
use crate::lists;
use crate::page::EmitRow;

/// Which stored messages a tail shows.
#[derive(Debug)]
struct TailedSource {
    namespace: NamespaceId,
    place: TailedPlace,
    keys: Option<Pattern>,
}

#[derive(Debug)]
enum TailedPlace {
    Store(FollowedPlace),
    /// The tap keeps what is published to any of these exchanges.
    Exchange(Feeders),
}

/// Emits what has arrived since the last request, or begins a tail.
pub(crate) fn read(
    handle: &ControlHandle,
    request: &TailRequest,
    emit: EmitRow<'_>,
) -> Result<TailProgress, ControlError> {
    let topology = handle.topology()?;
    let scope = lists::scope(&topology, &request.source.vhost)?;
    let found = FoundSource::find(handle, scope, &request.source)?;
    let rights = AuthorRights::of(handle, scope);
    if let Some(rights) = rights.restricted() {
        check_rights(rights, &found)?;
    }
    let source = TailedSource::of(scope, found);
    let author = handle.author().filter(|_| rights.restricted().is_some());
    let owner = TapOwner {
        user: author.map(|it| it.user.id().clone()),
        subject: format!("{source:?} {:?}", request.selection),
    };
    if let Some(tail) = request.tail
        && let Some(mut reading) = read_tap(handle, tail, owner.clone())?
    {
        if let TailedPlace::Exchange(feeders) = &source.place {
            reading.messages.retain(|message| {
                let record = Record::decode(&message.record);
                record.is_ok_and(|record| feeders.have_passed_on(&topology, &record))
            });
        }
        let older = reading.messages.len().saturating_sub(request.limit);
        let messages = reading.messages[older..].iter();
        for mut row in messages.filter_map(|it| follow::row(&topology, it, request.body_bytes_max))
        {
            let reads = |resource: Resource<'_>| rights.check(Action::Read, resource).is_ok();
            if let (Some(queues), Some(topics)) = (&mut row.queues, &mut row.topics) {
                queues.retain(|name| reads(Resource::Queue(name)));
                topics.retain(|name| reads(Resource::Address(name)));
            }
            emit(to_json(&row));
        }
        return Ok(TailProgress {
            tail,
            is_new: false,
            skipped: reading.missed + older as u64,
        });
    }
    let filter = MessageFilter::new(handle, &request.selection)?;
    let keys = source.keys.clone();
    let condition = TapCondition {
        reads_bodies: filter.reads_bodies() || source.backtracks(),
        is_at_place: Box::new(move |record, passage| source.has(record, passage)),
        is_selected: Box::new(move |record| {
            let has_key = |keys: &Pattern| keys.matches(record.envelope.key);
            keys.as_ref().is_none_or(has_key) && filter.matches(None, record)
        }),
    };
    let opening = OpenTap { owner, condition };
    Ok(TailProgress {
        tail: opening.run(handle)?,
        is_new: true,
        skipped: 0,
    })
}

/// The rights are those that a consumer needs for the same messages.
fn check_rights(rights: &StoredRights<'_>, source: &FoundSource<'_>) -> Result<(), ControlError> {
    let (address, key) = match source {
        FoundSource::Queue(queue) => return Ok(rights.check_queue(Action::Read, queue)?),
        FoundSource::Address(address, key) => (&address.spec, key.as_deref()),
    };
    let name = &*address.name;
    rights.check(Action::Read, Resource::Address(name))?;
    let forbidden = |why: &str| {
        Err(ControlError::Forbidden(format!(
            "access to '{name}' refused: {why}"
        )))
    };
    if address.owner.is_some() {
        return forbidden("it belongs to a connection");
    }
    match key.filter(|key| Pattern::new(*key).is_exact()) {
        Some(key) => Ok(rights.check_key(Action::Read, name, key)?),
        None if rights.reads_every_key(name) => Ok(()),
        None => forbidden("a user with topic permissions must name one routing key"),
    }
}

impl TailedSource {
    fn of(scope: TopologyScope<'_>, found: FoundSource<'_>) -> TailedSource {
        let (place, key) = match found {
            FoundSource::Queue(queue) => (TailedPlace::Store(FollowedPlace::Queue(queue.id)), None),
            FoundSource::Address(address, key) => {
                let name = Box::<str>::from(&*address.spec.name);
                if lists::is_topic(address) {
                    (
                        TailedPlace::Store(FollowedPlace::Topic(address.id, name)),
                        key,
                    )
                } else {
                    (TailedPlace::Exchange(Feeders::of(scope, address)), key)
                }
            }
        };
        TailedSource {
            namespace: scope.namespace(),
            place,
            keys: key.map(Pattern::new),
        }
    }

    /// Whether its pattern can pass over a key many times. It is then charged like a search of the body.
    fn backtracks(&self) -> bool {
        let pattern = self.keys.as_ref().map_or("", Pattern::as_str);
        pattern
            .trim_end_matches(Pattern::MANY)
            .contains(Pattern::MANY)
    }

    /// Whatever its key is.
    fn has(&self, record: &Record<'_>, passage: &Passage<'_>) -> bool {
        let envelope = &record.envelope;
        matches!(passage, Passage::Stored(_))
            && envelope.namespace == self.namespace
            && match &self.place {
                TailedPlace::Store(place) => place.is_part_of(record, passage),
                TailedPlace::Exchange(feeders) => feeders.contains(envelope.address),
            }
    }
}
