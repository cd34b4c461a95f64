//! Reads and writes the bookmark of a source.

use std::collections::BTreeMap;

use broker::bookmark::{Bookmark, BookmarkChange, BookmarkOwner};
use broker::command_batch::Command;
use broker::deduplication_key::DeduplicationKey;
use broker::event::{CommandAnswer, Event};
use broker::id::{Millis, SessionId, Token};
use gateway::frontend::Context;
use gateway::guard::Exception;

use crate::end::{EndResult, LinkFault};
use crate::end_context::EndContext;

/// Two offsets are taken: one holds a random number, and one names the source.
pub(super) const LANES_MAX: usize = Bookmark::OFFSETS_MAX - 2;
/// Sources number their own commands from 0.
const TOKEN: Token = Token(1 << 62);
const NAME_CHARS_MAX: usize = 64;

/// Whose bookmark a source uses, and for what.
#[derive(Clone, Debug)]
pub struct SourceIdentity {
    pub owner: BookmarkOwner,
    /// Names what is read, such as the name servers and the topic. Offsets of another source are forgotten.
    pub source: String,
}

/// A durable bookmark.
pub(crate) struct FoundBookmark {
    pub offsets: BTreeMap<DeduplicationKey, u64>,
    pub keys: Vec<DeduplicationKey>,
    /// When the source was first read.
    pub since: Millis,
    /// For a consumer group or a subscription at the source. No bridge of any other server has it.
    pub unique_name: String,
}

/// The session in which an end reads and writes its bookmark.
pub(crate) struct BookmarkSession {
    identity: SourceIdentity,
    /// The end may use it for its own commands.
    pub session: SessionId,
    is_initialized: bool,
}

impl BookmarkSession {
    pub fn new(identity: SourceIdentity) -> BookmarkSession {
        BookmarkSession {
            identity,
            session: SessionId(0),
            is_initialized: false,
        }
    }

    /// For an end that takes the stored bookmark as it is, without [`BookmarkSession::event`].
    pub fn of(owner: BookmarkOwner) -> BookmarkSession {
        let source = String::new();
        BookmarkSession::new(SourceIdentity { owner, source })
    }

    pub fn owner(&self) -> &BookmarkOwner {
        &self.identity.owner
    }

    /// Whether the bridge still exists.
    pub fn has_owner(&self, cx: &Context<'_>) -> bool {
        let owner = self.owner();
        let names = cx.topology.scope(owner.namespace);
        names
            .component_parameter(&owner.component, &owner.name)
            .is_some()
    }

    /// Adds to the name of the source, before the start.
    pub fn qualify(&mut self, id: u64) {
        self.identity.source += &format!(" {id}");
    }

    pub fn start(&mut self, cx: &mut EndContext<'_, '_>) {
        self.session = cx.open_session();
        self.read(cx);
    }

    fn read(&self, cx: &mut EndContext<'_, '_>) {
        let (token, owner) = (TOKEN, Box::new(self.owner().clone()));
        cx.cx.commands.push(
            self.session,
            Exception::BridgeState.permit(Command::ReadBookmark { token, owner }),
        );
    }

    /// Returns the bookmark once. A refusal of any command of the session is an error.
    pub fn event(
        &mut self,
        event: Event,
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult<Option<FoundBookmark>> {
        let Event::Done { result, .. } = event else {
            return Ok(None);
        };
        let answer = result.map_err(|refusal| LinkFault::new(refusal.to_string()))?;
        let CommandAnswer::Bookmark(bookmark) = answer else {
            return Ok(None);
        };
        let Bookmark { offsets, keys } = *bookmark;
        let unique = DeduplicationKey::of_bytes(b"unique");
        let source = format!("source {}", self.identity.source);
        let source = DeduplicationKey::of_bytes(source.as_bytes());
        if let (Some(number), Some(since)) = (offsets.get(&unique), offsets.get(&source)) {
            return Ok(Some(FoundBookmark {
                since: Millis(*since),
                unique_name: unique_name(&self.owner().name, *number),
                keys: keys.into(),
                offsets,
            }));
        }
        if std::mem::replace(&mut self.is_initialized, true) {
            return Err(LinkFault::new("the bridge was deleted"));
        }
        let number = offsets.get(&unique).copied();
        let number = number.unwrap_or_else(|| (cx.cx.entropy)());
        let mut changes: Vec<_> = offsets.into_keys().map(|key| (key, None)).collect();
        changes.extend([(unique, Some(number)), (source, Some(cx.cx.now.0))]);
        self.write(changes, Vec::new(), cx);
        self.read(cx);
        Ok(None)
    }

    pub fn write(
        &self,
        offsets: Vec<(DeduplicationKey, Option<u64>)>,
        keys: Vec<DeduplicationKey>,
        cx: &mut EndContext<'_, '_>,
    ) {
        if !offsets.is_empty() || !keys.is_empty() {
            let owner = self.owner().clone();
            let change = Box::new(BookmarkChange {
                owner,
                offsets,
                keys,
            });
            cx.cx.commands.push(
                self.session,
                Exception::BridgeState.permit(Command::Bookmark(change)),
            );
        }
    }
}

/// Whether an event belongs to [`BookmarkSession::event`].
pub(crate) fn is_of_bookmark(event: &Event) -> bool {
    matches!(event, Event::Done { token: TOKEN, .. })
}

/// The name has only characters that RocketMQ allows in a group.
fn unique_name(bridge: &str, number: u64) -> String {
    let allowed = |it: char| if it.is_ascii_alphanumeric() { it } else { '-' };
    let bridge: String = bridge.chars().take(NAME_CHARS_MAX).map(allowed).collect();
    format!("troika-{bridge}-{number:016x}")
}
