//! The audit log: who changed what, from where and by which protocol. Each line is a JSON object.
//!
//! It has every requested change of queues, exchanges, bindings, topics, users, permissions,
//! policies and virtual hosts, also refused ones; deleted and moved messages; and what operators do
//! with the server itself. The last lines are in memory for operators (`recent`), and in the data
//! directory for the next start (`saved`). If the configuration names a file, it gets all (`file`).
//!
//! Clients can create and delete temporary objects thousands of times per second. In memory, these
//! lines would displace all others. So only those about deleted messages are there, with a limit of
//! their own. Refused changes have one, too. Failed logins are only in the server's log.
//!
//! Caveat: a line is written when a change is decided; if the server is killed before the change
//! is durable, the client is not answered, and the change is lost. In a cluster, the line at the end of a lead says
//! which changes may not be committed (`member`).

mod description;
mod file;
mod member;
mod recent;
mod refused_changes;
mod saved;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use api::answer::AuditRow;
use api::json::to_json;
use broker::event::{OrphanedMessages, ReportedAction, ReportedChange};
use broker::id::{NamespaceId, SessionId};
use broker::topology::{Topology, TopologyChange};
use engine::progress::LogProgress;
use gateway::frontend::Protocol;
use serde_json::Value;
use terminal::say::printable_json;

use crate::error::ServerError;
use crate::mailbox::ControlAuthor;
use crate::mailbox::session::WORDS;
use crate::net::connection::Connection;
use description::{DELETE_ADDRESS, describe, has_generated_name, is_global, named};
use file::AuditFile;
use member::AuditedMember;
pub use recent::RecentChanges;
pub(crate) use refused_changes::RefusedChanges;
use saved::ChangeSaver;

/// Who requested a change.
pub enum ChangeOrigin<'a> {
    Client(Protocol, &'a Connection),
    /// `None` if it has gone long ago.
    ClosedClient(Protocol, Option<ClosedClient>),
    HttpApi(&'a ControlAuthor),
    /// An operator at the control socket, or the configuration.
    Operator,
    /// The local end of a shovel or of federation.
    Bridge,
    /// Nobody: a queue has expired.
    Broker,
}

impl ChangeOrigin<'_> {
    /// The way in, the user and the address.
    fn fields(&self) -> (&'static str, Option<&str>, Option<SocketAddr>) {
        match self {
            ChangeOrigin::Client(protocol, connection) => {
                let client = connection.client.as_ref();
                let address = connection.peer.remote;
                let user = client.map(|client| client.user());
                (protocol.name(), user, Some(address))
            }
            ChangeOrigin::ClosedClient(protocol, client) => {
                let client = client.as_ref();
                let address = client.map(|client| client.address);
                (protocol.name(), client.map(|client| &*client.user), address)
            }
            ChangeOrigin::HttpApi(author) => {
                ("HTTP", Some(author.user.name()), Some(author.address))
            }
            ChangeOrigin::Operator => ("operator", None, None),
            ChangeOrigin::Bridge => ("bridge", None, None),
            ChangeOrigin::Broker => ("broker", None, None),
        }
    }

    /// The outside backend of the user's login.
    fn backend(&self) -> Option<&str> {
        match self {
            ChangeOrigin::Client(_, connection) => connection.client.as_ref()?.backend(),
            ChangeOrigin::ClosedClient(_, client) => client.as_ref()?.backend.as_deref(),
            ChangeOrigin::HttpApi(author) => author.user.backend(),
            ChangeOrigin::Operator | ChangeOrigin::Bridge | ChangeOrigin::Broker => None,
        }
    }
}

/// A client whose connection is closed. The broker deletes its temporary queues afterwards.
#[derive(Clone)]
pub struct ClosedClient {
    session: SessionId,
    user: Box<str>,
    backend: Option<Box<str>>,
    address: SocketAddr,
}

/// What was done.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct AuditedAction {
    pub action: &'static str,
    /// `None` for objects that belong to none.
    pub vhost: Option<String>,
    /// The object.
    pub name: String,
    /// What was set.
    pub value: Value,
    /// Messages that were deleted or moved.
    pub messages: u64,
    pub refused: Option<String>,
    /// The object exists only as long as a client uses it.
    pub is_temporary: bool,
    /// A large action consists of several requests, which follow each other.
    pub is_part: bool,
}

/// Between two requests for parts of the same action.
const PART_PAUSE_MAX: Duration = Duration::from_secs(60);
/// Clients that are remembered after they have gone.
const CLOSED_MAX: usize = 1024;
/// Longer texts are cut, and larger values left out. Else one request with a long name would displace
/// all remembered lines, and delay the event loop.
const TEXT_CHARS_MAX: usize = 1024;
const VALUE_BYTES_MAX: usize = 16 << 10;
/// The last refusals, whose authors are remembered to report none twice.
const REFUSALS_MAX: usize = 64;

/// `None` for anything else: a file could have been edited.
fn parse(line: &str) -> Option<AuditRow> {
    serde_json::from_value(serde_json::from_str(line).ok()?).ok()
}

fn text(row: &AuditRow) -> String {
    printable_json(&to_json(row).to_string())
}

/// The way in, the user and the address.
type AuditAuthor = (&'static str, Option<String>, Option<SocketAddr>);

pub struct AuditLog {
    recent: Arc<RecentChanges>,
    /// The last remembered part of an action, with its author, its time and the number of its line.
    last_part: Option<(AuditedAction, AuditAuthor, Instant, u64)>,
    closed: VecDeque<ClosedClient>,
    /// The newest is the first.
    refusals: VecDeque<RecentRefusal>,
    file: Option<AuditFile>,
    saver: ChangeSaver,
    /// `None` on a single node.
    member: Option<AuditedMember>,
}

/// Whose change was refused, and when.
struct RecentRefusal {
    user: Option<Box<str>>,
    address: Option<SocketAddr>,
    action: &'static str,
    name: String,
    at: Instant,
}

impl AuditLog {
    /// Adds the lines of earlier runs to `recent`, and all new ones. The caller must hold the lock of
    /// the data directory. Fails if the file at `path` cannot be written.
    pub fn open(
        data_dir: &Path,
        path: Option<&Path>,
        recent: Arc<RecentChanges>,
    ) -> Result<AuditLog, ServerError> {
        let is_loaded = saved::load(data_dir, &recent);
        let open = |path: &Path| {
            let file = AuditFile::start(path).and_then(|file| match is_loaded {
                true => Ok(file),
                false => file::read_end(path, &recent).map(|()| file),
            });
            file.map_err(|source| ServerError::Audit {
                path: path.into(),
                source,
            })
        };
        let file = path.map(open).transpose()?;
        let saver = ChangeSaver::start(data_dir, Arc::clone(&recent));
        let saver = saver.map_err(|source| ServerError::Audit {
            path: data_dir.into(),
            source,
        })?;
        Ok(AuditLog {
            saver,
            recent,
            last_part: None,
            closed: VecDeque::new(),
            refusals: VecDeque::new(),
            file,
            member: None,
        })
    }

    pub(crate) fn recent(&self) -> Arc<RecentChanges> {
        Arc::clone(&self.recent)
    }

    /// All further lines name this node of a cluster, and its term.
    pub(crate) fn name_node(&mut self, node: String) {
        self.member = Some(AuditedMember::new(node));
    }

    /// The term of a lead stays until its end.
    pub(crate) fn set_term(&mut self, term: u64) {
        if let Some(member) = self.member.as_mut().filter(|member| !member.leads) {
            member.term = term;
        }
    }

    pub(crate) fn begin_lead(&mut self, term: u64) {
        if let Some(member) = &mut self.member {
            (member.term, member.leads) = (term, true);
        }
    }

    /// Must be called at the end of each turn of a member's lead.
    pub(crate) fn progressed(&mut self, log: &LogProgress) {
        if let Some(member) = &mut self.member {
            member.progressed(log.written, log.applied);
        }
    }

    /// Writes which of the last changes may not be committed.
    pub(crate) fn end_lead(&mut self) {
        if let Some(member) = self.member.as_mut().filter(|member| member.leads) {
            let ended = AuditedAction {
                value: member.end_lead(),
                ..named("end lead", &member.node)
            };
            self.write(ended, ChangeOrigin::Broker);
        }
    }

    /// Must be called for each closed connection.
    pub fn client_closed(&mut self, connection: &Connection) {
        if let Some(client) = &connection.client {
            self.closed.truncate(CLOSED_MAX - 1);
            self.closed.push_front(ClosedClient {
                session: connection.session,
                user: client.user().into(),
                backend: client.backend().map(Box::from),
                address: connection.peer.remote,
            });
        }
    }

    pub fn closed_client(&self, session: SessionId) -> Option<ClosedClient> {
        let mut closed = self.closed.iter();
        closed.find(|client| client.session == session).cloned()
    }

    /// Takes the messages that this change has orphaned from `orphaned`.
    pub fn record(
        &mut self,
        change: &ReportedChange,
        by: ChangeOrigin<'_>,
        topology: &Topology,
        orphaned: &mut Vec<OrphanedMessages>,
    ) {
        let messages = change.messages + take_orphaned(change, orphaned);
        let is_temporary = change.is_temporary || has_generated_name(&change.action);
        if is_temporary && messages == 0 && self.file.is_none() {
            return;
        }
        let Some(mut done) = describe(change) else {
            return;
        };
        let id = (!is_global(&change.action)).then_some(change.namespace);
        let namespace = id.and_then(|id| topology.namespace_by_id(id));
        done.vhost = namespace.map(|namespace| namespace.spec.name.to_string());
        let refusal = change.result.as_ref().err();
        self.write_in(
            id,
            AuditedAction {
                messages,
                refused: refusal.map(|refusal| refusal.text(&WORDS)),
                is_temporary,
                ..done
            },
            by,
        );
    }

    /// An exchange was deleted as the consequence of another change, such as the removal of its last
    /// binding.
    pub fn record_orphaned(&mut self, orphaned: &OrphanedMessages, topology: &Topology) {
        warn(orphaned);
        let namespace = topology.namespace_by_id(orphaned.namespace);
        let deleted = AuditedAction {
            vhost: namespace.map(|namespace| namespace.spec.name.to_string()),
            messages: orphaned.messages,
            ..named(DELETE_ADDRESS, &orphaned.address)
        };
        self.write_in(Some(orphaned.namespace), deleted, ChangeOrigin::Broker);
    }

    /// Whether this change was refused since then. An HTTP connection has one request at a time, but
    /// operators on the same machine all have no address.
    pub fn has_refused(
        &self,
        change: &AuditedAction,
        by: &ChangeOrigin<'_>,
        since: Instant,
    ) -> bool {
        let (_, user, address) = by.fields();
        let mut name = change.name.clone();
        shorten(&mut name);
        let mut recent = self.refusals.iter().take_while(|one| one.at >= since);
        recent.any(|one| {
            (one.user.as_deref(), one.address) == (user, address)
                && (address.is_some() || (one.action, &one.name) == (change.action, &name))
        })
    }

    /// Writes a line that only administrators see.
    pub fn write(&mut self, done: AuditedAction, by: ChangeOrigin<'_>) {
        self.write_in(None, done, by);
    }

    /// Writes a line that the users of `namespace` see, too.
    pub fn write_in(
        &mut self,
        namespace: Option<NamespaceId>,
        mut done: AuditedAction,
        by: ChangeOrigin<'_>,
    ) {
        let (way, user, address) = by.fields();
        shorten(&mut done.name);
        if let Some(vhost) = &mut done.vhost {
            shorten(vhost);
        }
        if done.refused.is_some() {
            self.refusals.truncate(REFUSALS_MAX - 1);
            self.refusals.push_front(RecentRefusal {
                user: user.map(Box::from),
                address,
                action: done.action,
                name: done.name.clone(),
                at: Instant::now(),
            });
        }
        let backend = by.backend().map(str::to_owned);
        let by = (way, user.map(str::to_owned), address);
        if let Some(text) = &mut done.refused {
            shorten(text);
        }
        if !done.value.is_null() && done.value.to_string().len() > VALUE_BYTES_MAX {
            done.value = "too large for this log".into();
        }
        let mut line = AuditRow {
            backend,
            ..line(&done, &by)
        };
        if let Some(member) = &mut self.member {
            (line.node, line.term) = (Some(member.node.clone()), Some(member.term));
            if member.leads && done.refused.is_none() {
                member.decided(&line.time);
            }
        }
        if let Some(file) = &mut self.file {
            file.add(&line);
        }
        // The file can outlast the data directory, in which the id is valid.
        line.vhost_id = namespace.map(|id| id.0);
        if done.is_temporary || done.refused.is_some() {
            self.remember(&line, None);
            return;
        }
        let mut replaced = None;
        if let Some((last, author, at, number)) = self.last_part.take()
            && done.is_part
            && author == by
            && at.elapsed() < PART_PAUSE_MAX
            && (&last.vhost, last.action, &last.name) == (&done.vhost, done.action, &done.name)
        {
            done.messages += last.messages;
            line.messages = Some(done.messages);
            replaced = Some(number);
        }
        let number = self.remember(&line, replaced).filter(|_| done.is_part);
        self.last_part = number.map(|number| (done, by, Instant::now(), number));
    }

    fn remember(&self, line: &AuditRow, replaced: Option<u64>) -> Option<u64> {
        let number = self.recent.add(line, replaced)?;
        self.saver.notify();
        Some(number)
    }
}

impl Drop for AuditLog {
    fn drop(&mut self) {
        self.end_lead();
    }
}

/// Cuts a text that a client can make as long as it likes.
pub fn shorten(text: &mut String) {
    if let Some((end, _)) = text.char_indices().nth(TEXT_CHARS_MAX) {
        text.truncate(end);
        text.push('…');
    }
}

fn line(done: &AuditedAction, (way, user, address): &AuditAuthor) -> AuditRow {
    AuditRow {
        time: humantime::format_rfc3339_millis(SystemTime::now()).to_string(),
        way: (*way).to_owned(),
        user: user.clone(),
        backend: None,
        address: address.map(|address| address.to_string()),
        vhost: done.vhost.clone(),
        action: done.action.to_owned(),
        name: done.name.clone(),
        value: (!done.value.is_null()).then(|| done.value.clone()),
        messages: (done.messages > 0).then_some(done.messages),
        refused: done.refused.clone(),
        temporary: done.is_temporary.then_some(true),
        lost: None,
        node: None,
        term: None,
        vhost_id: None,
    }
}

/// Removes the messages that this change has orphaned, and returns their number.
fn take_orphaned(change: &ReportedChange, orphaned: &mut Vec<OrphanedMessages>) -> u64 {
    let ReportedAction::Change(TopologyChange::DeleteAddress { name, .. }) = &change.action else {
        return 0;
    };
    let is_own = |messages: &mut OrphanedMessages| {
        change.result.is_ok() && messages.namespace == change.namespace && messages.address == *name
    };
    let own = orphaned.extract_if(.., is_own).next();
    own.iter().for_each(warn);
    own.map_or(0, |own| own.messages)
}

fn warn(
    OrphanedMessages {
        address,
        messages,
        is_final,
        ..
    }: &OrphanedMessages,
) {
    let fate = match is_final {
        true => " with its virtual host",
        false => ", unless it is declared again before they are due",
    };
    tracing::warn!(
        "exchange \"{address}\" was deleted with {messages} delayed messages: they are lost{fate}"
    );
}

#[cfg(test)]
mod tests;
