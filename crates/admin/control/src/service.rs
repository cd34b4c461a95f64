//! Answers requests at the control socket. Each connection has a thread, which sleeps nearly always.

use std::io::{self, BufRead, BufReader, BufWriter, PipeWriter, Read, Write};
use std::net::SocketAddr;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use api::answer::{LogLine, LogPosition};
use api::cluster::ClusterRole;
use api::handover::HandoverRequest;
use api::json::to_json;
use api::mbeans::MbeanQuery;
use api::node::NodeIdentity;
use api::operation::RequestPlace;
use api::question::{ListTotal, Question, TypedAnswer};
use api::rabbitmq::RabbitEnvironment;
use api::request::{AnswerLine, ControlRequest, ERROR_KINDS, FieldNames, ListedObjects};
use api::socket;
use api::timeline::TimelinePart;
use broker::limits_met::Limit;
use config::{ImageData, ListenerName, SharedStore};
use logins::LoginService;
use recovery::part::target::RecordOrigin;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde::Serialize;
use serde_json::{Value, json};
use server::auth::remote_logins::RemoteLogins;
use server::logs::audit::RecentChanges;
use server::logs::server_log::ServerLog;
use server::mailbox::{ControlHandle, NodeRole};
use server::net::tls::ServerTls;
use server::nodes::forwarding::Forwarding;
use server::parts::ServiceContext;

use super::diagnosis::group_progress::GroupProgress;
use super::diagnosis::pauses::SettlementPauses;
use super::messages::reading_turns::{ReadingTurn, ReadingTurns};
use super::messages::receivers::Receivers;
use super::messages::{
    count, dead_letters, explain, follow, hashes, history, scheduled, show, tail, timelines,
};
use super::page::{EmitRow, Page};
use super::rabbitmq::parameters::DefaultParameters;
use super::{
    backups, cluster, definitions, details, diagnosis, disk, lists, memory, operations, policies,
    rights, status, users,
};
use crate::error::ControlError;
use crate::rabbitmq;
use crate::tables::{self, ServiceTables};

/// More connections wait in the socket's backlog.
const CONNECTIONS_MAX: usize = 16;
/// While they wait, the service looks for a free place this often.
const FULL_PAUSE: Duration = Duration::from_millis(2);
/// A full XFS refuses even the file of a socket. It is tried again after this time.
const ROOM_PAUSE: Timespec = Timespec {
    tv_sec: 0,
    tv_nsec: 100_000_000,
};
/// The longest request: definitions of some 100,000 queues.
const REQUEST_BYTES_MAX: u64 = 32 << 20;
/// A client that neither sends nor reads for this time is disconnected.
const IDLE_MAX: Duration = Duration::from_secs(60);

/// Emits a row for each MBean that matches.
pub type ReadMbeans =
    Box<dyn Fn(&MbeanQuery, EmitRow<'_>) -> Result<(), ControlError> + Send + Sync>;

/// Accepts no more connections when it is dropped.
pub struct ControlService {
    _end: PipeWriter,
}

/// Answers requests, for the control socket and the HTTP API.
#[derive(Clone)]
pub struct ControlState {
    pub handle: ControlHandle,
    /// `None` if requests do not go to another member.
    pub forwarding: Option<Arc<Forwarding>>,
    /// The same links, for questions that every member answers itself. `None` if no other member may be asked.
    pub members: Option<Arc<Forwarding>>,
    pub data_dir: PathBuf,
    /// `None` outside the container image.
    pub image: Option<ImageData>,
    /// The warning, if the node accepts a short cookie.
    pub short_cookie: Option<String>,
    /// `None` unless the data directory is in a store of ActiveMQ.
    pub activemq_store: Option<SharedStore>,
    /// For `mqproxy`: tries its broker, and returns why that fails.
    pub proxy_fault: fn() -> Option<String>,
    pub list_brokers: crate::rocketmq::ListBrokers,
    pub listeners: Vec<(ListenerName, SocketAddr)>,
    /// Of those that serve STOMP.
    pub dialects: Vec<(ListenerName, config::ConfiguredDialect)>,
    /// The version that AMQP clients see.
    pub rabbitmq_version: String,
    /// The settings that RabbitMQ has, too.
    pub environment: RabbitEnvironment,
    pub log: Arc<ServerLog>,
    /// The last lines of the audit log.
    pub changes: Arc<RecentChanges>,
    /// The HTTP service records them with its statistics.
    pub pauses: Arc<SettlementPauses>,
    /// The HTTP service has the MBeans, and sets this when it starts.
    pub read_mbeans: Arc<OnceLock<ReadMbeans>>,
    /// The HTTP service sets this when it starts.
    pub close_http_ports: Arc<OnceLock<crate::plugins::CloseHttpPorts>>,
    pub group_progress: Arc<GroupProgress>,
    pub rates: Arc<crate::rates::LastRates>,
    pub migration_bell: Arc<crate::bridges::watch::WatchBell>,
    pub tables: Arc<ServiceTables>,
    pub receivers: Arc<Receivers>,
    pub reading_turns: Arc<ReadingTurns>,
    pub restored_upload: Arc<crate::restore::RecordUpload>,
    pub default_parameters: Arc<DefaultParameters>,
    pub tls: Arc<ServerTls>,
    pub remote_logins: Arc<RemoteLogins>,
    pub logins: Arc<LoginService>,
    /// The file in `tls.certificate`.
    pub certificate: Option<PathBuf>,
    pub started: Instant,
}

impl ControlService {
    /// The caller must hold the lock of the data directory.
    pub fn start(state: ControlState) -> io::Result<ControlService> {
        let listener = match listen(&state.data_dir) {
            Err(error) if is_disk_full(&error) => {
                tracing::warn!(
                    "local commands cannot reach this server until the disk has room for its socket; use the \
                     HTTP API meanwhile: {error}"
                );
                None
            }
            listener => Some(listener?),
        };
        let (ended, end) = io::pipe()?;
        let state = Arc::new(state);
        let accept = move || {
            let later = || listen_with_room(&mut || listen(&state.data_dir), &ended);
            let Some(listener) = listener.or_else(later) else {
                return;
            };
            let mut was_full = false;
            while is_asked(&listener, &ended) {
                // Each thread of a connection has a reference to the state, and so has this one.
                let is_full = Arc::strong_count(&state) > CONNECTIONS_MAX;
                if is_full && !was_full {
                    (state.handle).limit_met(Limit::fixed("connections of the control socket"));
                }
                was_full = is_full;
                match is_full {
                    true => thread::sleep(FULL_PAUSE),
                    false => accept(&listener, &state),
                }
            }
        };
        thread::Builder::new()
            .name("control".to_owned())
            .spawn(accept)?;
        Ok(ControlService { _end: end })
    }
}

fn listen(data_dir: &Path) -> io::Result<UnixListener> {
    let listener = socket::listen(data_dir)?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}

fn is_disk_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}

/// Repeats `listen` while the disk is full. `None`: the service has ended, or there is another obstacle.
fn listen_with_room<T>(
    listen: &mut dyn FnMut() -> io::Result<T>,
    ended: &io::PipeReader,
) -> Option<T> {
    loop {
        match poll(&mut [PollFd::new(ended, PollFlags::IN)], Some(&ROOM_PAUSE)) {
            Ok(0) | Err(rustix::io::Errno::INTR) => {}
            Ok(_) | Err(_) => return None,
        }
        match listen() {
            Ok(listener) => return Some(listener),
            Err(error) if is_disk_full(&error) => {}
            Err(error) => {
                tracing::warn!("`troika status` cannot reach this server: {error}");
                return None;
            }
        }
    }
}

/// Waits for a connection. `false`: the service has ended.
fn is_asked(listener: &UnixListener, ended: &io::PipeReader) -> bool {
    let mut ready = [
        PollFd::new(listener, PollFlags::IN),
        PollFd::new(ended, PollFlags::IN),
    ];
    match poll(&mut ready, None) {
        Ok(_) => ready[1].revents().is_empty(),
        Err(error) => error == rustix::io::Errno::INTR,
    }
}

fn accept(listener: &UnixListener, state: &Arc<ControlState>) {
    let Ok((stream, _)) = listener.accept() else {
        return;
    };
    let state = Arc::clone(state);
    let serve = move || {
        // The client has gone, or sends no requests.
        let _ = state.serve(stream);
    };
    let thread = thread::Builder::new().name("control-client".to_owned());
    if let Err(error) = thread.spawn(serve) {
        tracing::warn!("a control request cannot be answered: {error}");
    }
}

impl ControlState {
    pub fn new(context: &ServiceContext<'_>) -> ControlState {
        let config = context.config;
        let data_dir = &config.data_dir.0;
        ControlState {
            handle: context.handle.clone(),
            forwarding: context.forwarding.clone(),
            members: context.forwarding.clone(),
            data_dir: std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.clone()),
            image: config.image.clone(),
            short_cookie: server::short_cookie_warning(config),
            activemq_store: config.foreign.activemq_store.clone(),
            proxy_fault: || None,
            list_brokers: |_, _| Default::default(),
            listeners: context.addresses.to_vec(),
            dialects: config.listeners.dialects().collect(),
            rabbitmq_version: config.amqp.version.clone(),
            environment: rabbitmq::environment(config),
            log: Arc::clone(&context.log),
            changes: Arc::clone(&context.changes),
            pauses: Arc::default(),
            read_mbeans: Arc::default(),
            close_http_ports: Arc::default(),
            rates: Arc::default(),
            migration_bell: Arc::default(),
            group_progress: Arc::default(),
            tables: Arc::default(),
            receivers: Arc::default(),
            reading_turns: Arc::default(),
            restored_upload: Arc::default(),
            default_parameters: Arc::default(),
            tls: Arc::clone(&context.tls),
            remote_logins: Arc::clone(&context.remote_logins),
            logins: Arc::clone(&context.logins),
            certificate: config.tls.certificate.clone(),
            started: Instant::now(),
        }
    }

    fn serve(&self, stream: UnixStream) -> io::Result<()> {
        stream.set_nonblocking(false)?;
        stream.set_read_timeout(Some(IDLE_MAX))?;
        stream.set_write_timeout(Some(IDLE_MAX))?;
        let mut out = AnswerWriter::new(BufWriter::new(stream.try_clone()?));
        let served = self.serve_requests(BufReader::new(stream), &mut out);
        if let Some(id) = out.backup {
            backups::abandon(&self.handle, id);
        }
        served
    }

    fn serve_requests(
        &self,
        mut requests: impl BufRead,
        out: &mut AnswerWriter<impl Write>,
    ) -> io::Result<()> {
        loop {
            let mut line = Vec::new();
            let limited = &mut (&mut requests).take(REQUEST_BYTES_MAX);
            if limited.read_until(b'\n', &mut line)? == 0 {
                return Ok(());
            }
            if line.len() as u64 == REQUEST_BYTES_MAX && !line.ends_with(b"\n") {
                (self.handle).limit_met(Limit::fixed("bytes of a request at the control socket"));
            }
            if line.trim_ascii() == ERROR_KINDS.as_bytes() {
                out.write(&AnswerLine::Done(json!({})));
            } else {
                self.answer_line(&line, out);
            }
            out.flush()?;
            if !line.ends_with(b"\n") {
                return Ok(());
            }
        }
    }

    /// Writes the lines that answer a request in JSON.
    pub fn answer_to(&self, request: &[u8], out: impl Write) -> io::Result<()> {
        let mut out = AnswerWriter::new(out);
        self.answer_line(request, &mut out);
        out.flush()
    }

    fn answer_line(&self, line: &[u8], out: &mut AnswerWriter<impl Write>) {
        let answer = match serde_json::from_slice(line) {
            Ok(request) => self
                .answer(&request, &mut |row| out.write(&AnswerLine::Row(row)))
                .inspect(|result| backups::follow(&mut out.backup, &request, result)),
            Err(error) => Err(ControlError::Invalid(format!(
                "the server does not know this request; is it a different version? {error}"
            ))),
        };
        out.write(&answer.map_or_else(AnswerLine::from, AnswerLine::Done));
    }

    pub fn ask<Row, Done>(
        &self,
        question: &Question<Row, Done>,
    ) -> Result<TypedAnswer<Row, Done>, ControlError> {
        let mut rows = Vec::new();
        let result = self.answer(&question.request, &mut |row| rows.push(row))?;
        Ok(question.read(rows, result)?)
    }

    /// Emits the rows of the answer and returns its result.
    pub fn answer(
        &self,
        request: &ControlRequest,
        emit: EmitRow<'_>,
    ) -> Result<Value, ControlError> {
        match request {
            _ if request.place() != RequestPlace::Leader => self.execute(request, emit),
            ControlRequest::Restore(_) | ControlRequest::Handover(HandoverRequest::Take(_)) => {
                let answer = || self.answer_at_leader(request, emit);
                crate::restore::admit(&self.handle, origin_of(request), answer)
            }
            _ => self.answer_at_leader(request, emit),
        }
    }

    fn answer_at_leader(
        &self,
        request: &ControlRequest,
        emit: EmitRow<'_>,
    ) -> Result<Value, ControlError> {
        if let Some((forwarding, _)) = self.to_leader() {
            return self.forward(forwarding, request, emit);
        }
        let within_lead = ControlState {
            handle: self.handle.within_lead()?,
            ..self.clone()
        };
        within_lead.execute(request, emit)
    }

    /// With its role at this moment.
    fn identity(&self) -> NodeIdentity {
        let role = match self.handle.role() {
            NodeRole::Single | NodeRole::Prepares | NodeRole::Leads => ClusterRole::Leader,
            NodeRole::Follows { .. } => ClusterRole::Follower,
            NodeRole::Waits(_) => ClusterRole::Waiting,
        };
        let name = self.handle.node().name.clone();
        NodeIdentity { name, role }
    }

    /// Waits for a turn, if the request shows stored messages.
    fn reading_turn(
        &self,
        request: &ControlRequest,
    ) -> Result<Option<ReadingTurn<'_>>, ControlError> {
        let (ControlRequest::Peek(_)
        | ControlRequest::Count(_)
        | ControlRequest::Find(_)
        | ControlRequest::Scheduled(_)
        | ControlRequest::TimelinePart(TimelinePart::Stored(_))) = request
        else {
            return Ok(None);
        };
        let limit = memory::process_size(&self.handle)?.limit_bytes;
        Ok(Some(self.reading_turns.take(limit)))
    }

    fn execute(&self, request: &ControlRequest, emit: EmitRow<'_>) -> Result<Value, ControlError> {
        let _turn = self.reading_turn(request)?;
        match request {
            ControlRequest::Status => Ok(to_json(&self.with_leaders_totals(status::status(self)?))),
            ControlRequest::Node => Ok(to_json(&self.identity())),
            ControlRequest::Affiliation(command) => {
                crate::affiliation::answer(&self.handle, command)
            }
            ControlRequest::Cluster(command) => cluster::answer(self, command),
            ControlRequest::List(request) => {
                let (handle, defaults) = (&self.handle, &self.default_parameters);
                let page = Page { request, emit };
                let total = match (request.fields, request.what) {
                    (FieldNames::Troika, ListedObjects::Tables) => tables::list(self, page),
                    (FieldNames::Troika, _) => lists::list(handle, page),
                    (FieldNames::Rabbitmq, ListedObjects::Parameters) => {
                        super::parameters::list_with_defaults(handle, defaults, page)
                    }
                    (FieldNames::Rabbitmq, _) => rabbitmq::lists::list(handle, page),
                }?;
                Ok(to_json(&ListTotal { total }))
            }
            ControlRequest::Show {
                object,
                vhost,
                name,
            } => details::details(&self.handle, *object, vhost, name),
            ControlRequest::CheckPassword { user, password } => {
                users::check_password(self, user, password).map(|()| json!({}))
            }
            ControlRequest::CheckLogin(request) => result(crate::login_check::check(self, request)),
            ControlRequest::ReadLog { from } => {
                let (lines, next) = self.log.lines_from(*from);
                for line in lines {
                    emit(to_json(&LogLine { line: line.into() }));
                }
                Ok(to_json(&LogPosition { next }))
            }
            ControlRequest::ReadAudit => result(crate::audit::list(self, emit)),
            ControlRequest::OwnAudit { vhost_ids } => {
                let rows = self.changes.rows_in(vhost_ids.as_deref());
                rows.iter().map(to_json).for_each(emit);
                Ok(json!({}))
            }
            ControlRequest::ReadMbeans(query) => match self.read_mbeans.get() {
                Some(read) => read(query, emit).map(|()| json!({})),
                None => Err(ControlError::Unavailable("the server is starting".into())),
            },
            ControlRequest::Rights { vhost, user, name } => result(rights::list(
                &self.handle,
                vhost,
                user,
                name.as_deref(),
                emit,
            )),
            ControlRequest::PreviewPolicy {
                vhost,
                operator,
                policy,
            } => result(policies::preview(
                &self.handle,
                vhost,
                policies::layer(*operator),
                policy,
            )),
            ControlRequest::PreviewPolicyDeletion {
                vhost,
                operator,
                name,
            } => {
                let layer = policies::layer(*operator);
                result(policies::preview_deletion(&self.handle, vhost, layer, name))
            }
            ControlRequest::Change(change) => {
                let begun = Instant::now();
                let outcome = self.change(change);
                let outcome = crate::author::unless_undecided(&self.handle, outcome);
                let operation = change.operation();
                operations::log(&operation, outcome.as_ref().map(|done| &done.json));
                let messages = outcome.as_ref().map(|done| done.messages);
                operations::record(&self.handle, operation, messages, begun);
                outcome.map(|done| done.json)
            }
            ControlRequest::Diagnose => result(diagnosis::diagnose(self)),
            ControlRequest::Damage => result(crate::damage::show(self)),
            ControlRequest::Disk => result(disk::report(self)),
            ControlRequest::Memory => result(memory::report(self)),
            ControlRequest::OwnMemory => result(memory::holders(self)),
            ControlRequest::OwnLimits => result(diagnosis::limits::own(&self.handle)),
            ControlRequest::ClientAddresses { ids } => result(memory::addresses(&self.handle, ids)),
            ControlRequest::OwnDisk => result(disk::measure(&self.handle)),
            ControlRequest::PreviewTableFreeing { table, user } => {
                result(tables::preview(self, table, user))
            }
            ControlRequest::Explain(request) => {
                let explained = explain::explain(&self.handle, request);
                result(explained.map_err(|error| crate::login_check::with_hint(self, error)))
            }
            ControlRequest::Peek(request) => result(show::peek(&self.handle, request, emit)),
            ControlRequest::Count(messages) => result(count::count(&self.handle, messages)),
            ControlRequest::HashMessages(request) => result(hashes::hash(&self.handle, request)),
            ControlRequest::CopyDelayed(request) => result(crate::messages::delayed_copies::store(
                &self.handle,
                request,
            )),
            ControlRequest::Drain => result(crate::drain::status(&self.handle)),
            ControlRequest::Scheduled(request) => {
                result(scheduled::list(&self.handle, request, emit))
            }
            ControlRequest::Find(request) => result(show::find(&self.handle, request, emit)),
            ControlRequest::Timelines(request) => result(timelines::find(self, request)),
            ControlRequest::TimelinePart(part) => result(timelines::part(&self.handle, part, emit)),
            ControlRequest::Tail(request) => result(tail::read(&self.handle, request, emit)),
            ControlRequest::Receive(request) => self.receivers.answer(&self.handle, request, emit),
            ControlRequest::OpenTap(request) => result(follow::open(&self.handle, request)),
            ControlRequest::ReadTap {
                tap,
                body_bytes_max,
            } => result(follow::read(&self.handle, *tap, *body_bytes_max, emit)),
            ControlRequest::DeadLetters { vhost } => {
                result(dead_letters::list(&self.handle, vhost.as_deref(), emit))
            }
            ControlRequest::ExportDefinitions { vhost } => {
                definitions::export(&self.handle, vhost.as_deref(), &self.rabbitmq_version, emit)
            }
            ControlRequest::ImportDefinitions { vhost, definitions } => {
                definitions::import(&self.handle, vhost.as_deref(), definitions, emit)
            }
            ControlRequest::ApplyDefinitions {
                vhost,
                definitions,
                options,
            } => definitions::apply(&self.handle, vhost.as_deref(), definitions, *options, emit),
            ControlRequest::Stream(query) => crate::streams::answer(&self.handle, query, emit),
            ControlRequest::History(query) => history::answer(&self.handle, query, emit),
            ControlRequest::Restore(part)
            | ControlRequest::Handover(HandoverRequest::Take(part)) => {
                crate::restore::answer(self, part, origin_of(request))
            }
            ControlRequest::Handover(HandoverRequest::Give { vhost, query }) => {
                crate::handover::give(&self.handle, vhost, query)
            }
            ControlRequest::Mqtt(query) => crate::mqtt::answer(&self.handle, query),
            ControlRequest::Backup(request) => backups::answer(&self.handle, *request, emit),
            ControlRequest::PreviewDefinitions { vhost, definitions } => {
                definitions::preview(&self.handle, vhost.as_deref(), definitions, emit)
            }
        }
    }
}

fn origin_of(request: &ControlRequest) -> RecordOrigin {
    if matches!(request, ControlRequest::Restore(_)) {
        return RecordOrigin::Backup;
    }
    RecordOrigin::OtherBroker
}

fn result<Done: Serialize>(
    done: Result<Done, impl Into<ControlError>>,
) -> Result<Value, ControlError> {
    done.map(|done| to_json(&done)).map_err(Into::into)
}

/// Writes answer lines. After an error, all further lines are discarded.
struct AnswerWriter<W> {
    out: W,
    error: Option<io::Error>,
    /// The backup that the client has begun and not ended.
    backup: Option<u64>,
}

impl<W: Write> AnswerWriter<W> {
    fn new(out: W) -> AnswerWriter<W> {
        AnswerWriter {
            out,
            error: None,
            backup: None,
        }
    }

    fn write(&mut self, line: &AnswerLine) {
        if self.error.is_none() {
            let written = serde_json::to_writer(&mut self.out, line).map_err(io::Error::from);
            self.error = written.and_then(|()| self.out.write_all(b"\n")).err();
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self.error.take() {
            Some(error) => Err(error),
            None => self.out.flush(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_socket_comes_when_the_disk_has_room_unless_the_service_has_ended() {
        let (ended, end) = io::pipe().unwrap();
        let full = || Err(io::ErrorKind::StorageFull.into());
        let mut attempts = [full(), full(), Ok(1), Ok(2)].into_iter();
        let listen = &mut || attempts.next().unwrap();
        assert_eq!(listen_with_room(listen, &ended), Some(1));
        drop(end);
        assert_eq!(listen_with_room(listen, &ended), None);
    }
}
