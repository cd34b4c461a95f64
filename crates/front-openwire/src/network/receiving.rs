//! The receiving side of a bridge: drops repeated messages, and passes advisories to the peer.
//!
//! A peer repeats the messages whose Response it has not got. The keys of the latest messages are in memory. Those of
//! persistent ones are also in a bookmark, so that a repeat is recognised after a restart or an election.

use broker::bookmark::{Bookmark, BookmarkChange, BookmarkOwner};
use broker::command_batch::Command as Ask;
use broker::deduplication_key::DeduplicationKey;
use broker::topology::{ComponentChange, ComponentParameter, TopologyChange};
use gateway::guard::{Exception, PermittedCommand};
use openwire::{Message, MessageDispatch, OpenwireCommand};

use super::body_bytes;
use super::recent_keys::key_of;
use crate::connection::{OpenwireConnection, OpenwireScope};
use crate::wire::token::OpenwireToken;

/// A reserved component. It has a parameter for each sender, with the time of its last connection.
const SENDERS: &str = "\0network-sender";

/// Keys are kept for this many senders. Those of the longest silent one leave first.
pub(super) const SENDERS_MAX: usize = 64;

/// Further unanswered messages of a peer are not recognised if they are repeated.
const UNANSWERED_MAX: usize = 65_536;

impl OpenwireConnection {
    /// Registers the peer as a sender. Its next command waits until its logged keys are read.
    pub(super) fn read_logged_keys(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        let (Some(user), Some(peer)) = (self.client.user_name(), &mut self.network) else {
            return;
        };
        // A user must not be able to suppress the messages of another. ActiveMQ's id changes with each start.
        let name = format!("{user}\0{}", peer.name);
        let others = scope
            .cx
            .names
            .parameters_of(SENDERS)
            .filter(|it| *it.name != name);
        let mut others = Vec::from_iter(others);
        others.sort_by_key(|it| std::cmp::Reverse(it.value.expose().parse::<u64>().ok()));
        let evicted = others
            .iter()
            .skip(SENDERS_MAX - 1)
            .map(|it| ComponentChange::Delete {
                component: it.component.clone(),
                name: it.name.clone(),
            });
        let own = ComponentParameter::new(SENDERS, &name, &scope.cx.now.0.to_string());
        let owner = BookmarkOwner {
            namespace: scope.cx.names.namespace(),
            component: own.component.clone(),
            name: own.name.clone(),
        };
        peer.sender = Some(owner.clone());
        // A cluster with older members refuses the parameter. Then the keys are only in memory.
        for change in evicted.chain([ComponentChange::Set(own)]) {
            let command = scope.cx.change(TopologyChange::Component(change));
            let command = Exception::NetworkState.permit(command(OpenwireToken::Nothing.token(0)));
            scope.cx.commands.push(self.session, command);
        }
        let (token, owner) = (self.barrier(OpenwireToken::Continue, 0), Box::new(owner));
        let read = Exception::NetworkState.permit(Ask::ReadBookmark { token, owner });
        scope.cx.commands.push(self.session, read);
    }

    /// The bookmark includes the messages of an earlier connection that were not answered yet.
    pub fn logged_keys_read(&mut self, bookmark: Bookmark) {
        if let Some(peer) = &mut self.network {
            peer.logged_keys = bookmark.keys.into();
            peer.logged_keys.sort_unstable();
        }
    }

    /// Answers a message that is stored already, because its first Response was lost.
    pub fn drop_repeat(
        &mut self,
        message: &Message<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> bool {
        let is_confirmed = message.base.response_required && message.transaction_id.is_none();
        let key = key_of(message).filter(|_| is_confirmed);
        let (Some(key), Some(peer)) = (key, &mut self.network) else {
            return false;
        };
        let Some(sender) = &peer.sender else {
            return false;
        };
        let networks = &mut scope.shared.networks;
        let recent = networks.received_from(&sender.name, scope.cx.now);
        if recent.command(key).is_some() || peer.logged_keys.binary_search(&key).is_ok() {
            if let Some(link) = networks.link(self.session) {
                link.status.counters.duplicates += 1;
            }
            self.respond(message.base, scope);
            return true;
        }
        if peer.unanswered.len() < UNANSWERED_MAX {
            peer.unanswered
                .insert(message.base.command_id, (key, body_bytes(message)));
        }
        false
    }

    /// The command that logs the key of a received message. It must be in one transaction with the message.
    #[inline]
    pub fn key_to_log(&self, message: &Message<'_>) -> Option<PermittedCommand> {
        let peer = self.network.as_ref().filter(|_| message.persistent)?;
        message
            .destination
            .as_ref()
            .filter(|it| !it.kind.is_temporary())?;
        let (key, _) = peer
            .unanswered
            .get(&message.base.command_id)
            .filter(|_| message.base.response_required)?;
        let change = Box::new(BookmarkChange {
            owner: peer.sender.clone()?,
            offsets: Vec::new(),
            keys: vec![*key],
        });
        Some(Exception::NetworkState.permit(Ask::Bookmark(change)))
    }

    /// A command of the peer has succeeded.
    pub fn remember_stored(&mut self, command: i32, scope: &mut OpenwireScope<'_, '_>) {
        let Some((key, bytes)) = self.forget_unanswered(command) else {
            return;
        };
        let networks = &mut scope.shared.networks;
        if let Some(sender) = self.network.as_ref().and_then(|it| it.sender.as_ref()) {
            networks
                .received_from(&sender.name, scope.cx.now)
                .insert(key, command);
        }
        networks.count_forwarded(self.session, bytes);
    }

    /// Counts a received message that [`Self::remember_stored`] never sees, since the peer wants no Response.
    pub fn count_unconfirmed(&self, message: &Message<'_>, scope: &mut OpenwireScope<'_, '_>) {
        if !message.base.response_required {
            let networks = &mut scope.shared.networks;
            networks.count_forwarded(self.session, body_bytes(message));
        }
    }

    pub fn forget_unanswered(&mut self, command: i32) -> Option<(DeduplicationKey, usize)> {
        self.network.as_mut()?.unanswered.remove(&command)
    }

    /// On a duplex bridge, an advisory travels as a plain message.
    pub fn advisory_command<'m>(&self, dispatch: MessageDispatch<'m>) -> OpenwireCommand<'m> {
        let is_duplex = self.network.as_ref().is_some_and(|peer| peer.is_duplex);
        match dispatch.message {
            Some(message) if is_duplex => OpenwireCommand::Message(message),
            message => OpenwireCommand::MessageDispatch(MessageDispatch {
                message,
                ..dispatch
            }),
        }
    }
}
