//! One call of a command, and the server that it asks.

use std::cell::OnceCell;
use std::path::PathBuf;

use api::answer::{ChangeOutcome, ServerStatus, UserRow};
use api::client::ControlClient;
use api::node::NodeIdentity;
use api::question::{self, ListedRow, Question, TypedAnswer};
use api::rabbitmq::{RabbitQueue, RabbitVhost};
use api::request::{ChangeRequest, ControlRequest, ListRequest, ListedObjects};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::failure::{AskError, CtlError, ExitStatus, UsageError};
use super::options::Options;
use super::output::{Answer, Format, warn};
use super::remote::RemoteNode;
use super::target::{self, CtlTarget};
use super::verbs::CtlVerb;
use super::verdict::CtlVerdict;

pub(super) struct Call {
    pub verb: &'static CtlVerb,
    pub options: Options,
    pub format: Format,
    /// Asked for when it is first needed.
    pub identity: OnceCell<NodeIdentity>,
    pub take_over_stopped: cli::take_over::StoppedTakeOver,
    pub target: OnceCell<Result<CtlTarget, String>>,
}

impl Call {
    /// The argument at this place. The command has at least so many.
    pub fn argument(&self, place: usize) -> &str {
        self.options.arguments.get(place).map_or("", String::as_str)
    }

    /// Checks the number of arguments.
    pub fn check_count(&self, least: usize, most: usize) -> Result<(), UsageError> {
        match self.options.arguments.len() {
            count if count < least => Err("not enough arguments.".to_owned().into()),
            count if count > most => Err("too many arguments.".to_owned().into()),
            _ => Ok(()),
        }
    }

    /// Reads an argument that is JSON.
    pub fn json_argument<T: DeserializeOwned>(&self, place: usize) -> Result<T, CtlError> {
        serde_json::from_str(self.argument(place)).map_err(|error| {
            let text = format!("Could not parse JSON document: {error}");
            CtlError::new(ExitStatus::Unavailable, &text)
        })
    }

    pub fn vhost(&self) -> &str {
        self.options.text("vhost").unwrap_or("/")
    }

    /// The name for texts.
    pub fn node(&self) -> &str {
        let given = self.options.text("node");
        given.unwrap_or_else(|| &self.identity().name)
    }

    /// What the server says about itself. Texts about one that does not answer name a single server.
    pub fn identity(&self) -> &NodeIdentity {
        self.identity.get_or_init(|| {
            let answer = self.ask(&NodeIdentity::question());
            answer.map_or_else(|_| NodeIdentity::single(), |answer| answer.result)
        })
    }

    /// Whether only results are printed.
    pub fn is_quiet(&self) -> bool {
        let is_set = |name| self.options.is_set(name);
        is_set("quiet") || is_set("silent") || self.format.is_machine_readable()
    }

    pub fn ask<Row, Done>(
        &self,
        question: &Question<Row, Done>,
    ) -> Result<TypedAnswer<Row, Done>, AskError> {
        let (rows, result) = self.relay(&question.request)?;
        Ok(question.read(rows, result)?)
    }

    fn target(&self) -> Result<&CtlTarget, String> {
        let found = self.target.get_or_init(|| target::find(&self.options));
        found.as_ref().map_err(String::clone)
    }

    /// `None` for a node on this machine.
    pub fn remote(&self) -> Option<&RemoteNode> {
        match self.target() {
            Ok(CtlTarget::Remote(node)) => Some(node),
            Ok(CtlTarget::Local(_)) | Err(_) => None,
        }
    }

    /// For commands that need the node's files or its process.
    pub fn require_local(&self) -> Result<(), CtlError> {
        let text = || format!("run this command on the machine of node {}", self.node());
        match self.remote() {
            Some(_) => Err(CtlError::new(ExitStatus::Unavailable, &text())),
            None => Ok(()),
        }
    }

    /// `None` for a node on another machine.
    pub fn data_dir(&self) -> Option<PathBuf> {
        match self.target().ok()? {
            CtlTarget::Local(data_dir) => Some(data_dir.clone()),
            CtlTarget::Remote(_) => None,
        }
    }

    /// The rows and the result as JSON, for commands that only print them.
    pub fn relay(&self, request: &ControlRequest) -> Result<(Vec<Value>, Value), AskError> {
        let data_dir = match self.target().map_err(AskError::NoNode)? {
            CtlTarget::Local(data_dir) => data_dir,
            CtlTarget::Remote(node) => return node.ask(request),
        };
        let mut rows = Vec::new();
        let result = ControlClient::connect(data_dir)?.call(request, &mut |row| rows.push(row))?;
        Ok((rows, result))
    }

    /// For commands that wait for a server: it may make its data directory later.
    pub fn anew(&self) -> Call {
        Call {
            verb: self.verb,
            options: self.options.clone(),
            format: self.format,
            identity: OnceCell::new(),
            target: OnceCell::new(),
            take_over_stopped: self.take_over_stopped,
        }
    }

    pub fn try_change(&self, change: ChangeRequest) -> Result<ChangeOutcome, AskError> {
        let outcome = self.ask(&question::change(change))?.result;
        outcome.warnings.iter().for_each(|text| warn(text));
        Ok(outcome)
    }

    /// `missing` is the error for an object that does not exist.
    pub fn change(
        &self,
        change: ChangeRequest,
        missing: &dyn Fn() -> CtlError,
    ) -> Result<Answer, CtlError> {
        match self.try_change(change) {
            Ok(_) => Ok(Answer::Done),
            Err(AskError::Missing(_)) => Err(missing()),
            Err(error) => Err(self.failure(error)),
        }
    }

    /// Makes a change that names no existing object.
    pub fn set(&self, change: ChangeRequest) -> Result<Answer, CtlError> {
        let changed = self.try_change(change);
        changed.map_err(|error| self.failure(error))?;
        Ok(Answer::Done)
    }

    /// Without a `vhost`, connections and permissions are those of all virtual hosts.
    pub fn list<Row: ListedRow>(&self, vhost: Option<&str>) -> Result<Vec<Row>, AskError> {
        let question = question::list(list_request(Row::OBJECTS, vhost));
        Ok(self.ask(&question)?.rows)
    }

    /// The objects of the virtual host in the options, which must exist.
    pub fn list_in_vhost<Row: ListedRow>(
        &self,
        objects: ListedObjects,
    ) -> Result<Vec<Row>, CtlError> {
        self.list_in(objects, self.vhost())
    }

    pub fn list_in<Row: ListedRow>(
        &self,
        objects: ListedObjects,
        vhost: &str,
    ) -> Result<Vec<Row>, CtlError> {
        let question = question::list(list_request(objects, Some(vhost)));
        match self.ask(&question) {
            Ok(answer) => Ok(answer.rows),
            Err(AskError::Missing(_)) => Err(CtlError::no_vhost(vhost)),
            Err(error) => Err(self.failure(error)),
        }
    }

    /// The objects of the whole server.
    pub fn all<Row: ListedRow>(&self) -> Result<Vec<Row>, CtlError> {
        self.list(None).map_err(|error| self.failure(error))
    }

    pub fn find_vhost(&self, name: &str) -> Result<Option<RabbitVhost>, CtlError> {
        let mut vhosts = self.all::<RabbitVhost>()?.into_iter();
        Ok(vhosts.find(|vhost| vhost.name == name))
    }

    pub fn find_user(&self, name: &str) -> Result<Option<UserRow>, CtlError> {
        let mut users = self.all::<UserRow>()?.into_iter();
        Ok(users.find(|user| user.name == name))
    }

    /// The type of the queue in the first argument. `None` if it does not exist.
    pub fn queue_type(&self) -> Result<Option<String>, CtlError> {
        let queues: Vec<RabbitQueue> = match self.list(Some(self.vhost())) {
            Ok(queues) => queues,
            Err(AskError::Missing(_)) => Vec::new(),
            Err(error) => return Err(self.failure(error)),
        };
        let mut queues = queues.into_iter();
        let found = queues.find(|queue| queue.name == self.argument(0));
        Ok(found.map(|queue| queue.r#type))
    }

    /// What the server is and does.
    pub fn status(&self) -> Result<ServerStatus, CtlError> {
        let asked = self.ask(&question::status());
        Ok(asked.map_err(|error| self.failure(error))?.result)
    }

    /// An error that programs get as an object, as `message`. Most others are texts for them, too.
    pub fn object_error(&self, status: ExitStatus, text: &str, message: &str) -> CtlError {
        if self.format != Format::Json {
            return CtlError::new(status, text);
        }
        let verdict = CtlVerdict::ERROR.of_node(self).with_message(message);
        CtlError::plain(ExitStatus::Unavailable, verdict.line())
    }

    pub fn failure(&self, error: AskError) -> CtlError {
        match error {
            AskError::Missing(text) => CtlError::new(ExitStatus::Data, &text),
            AskError::Refused(text) | AskError::Exists(text) | AskError::Protected(text) => {
                CtlError::new(ExitStatus::Unavailable, &text)
            }
            AskError::Invalid(text) => CtlError::invalid(&text),
            AskError::NoNode(reason) => CtlError::no_node(self.node(), &reason),
        }
    }
}

pub(super) fn list_request(objects: ListedObjects, vhost: Option<&str>) -> ListRequest {
    ListRequest {
        vhost: vhost.map(str::to_owned),
        ..ListRequest::all(objects)
    }
}
