//! Commands that ask a running server: `troika status`, `list`, and `queue`, `connection` and other
//! kinds of objects with a verb.
//!
//! Exit codes: 0 done, 1 refused or incomplete, 2 wrong usage, 3 no server can be reached.

// These macros panic if the stream is closed: see `terminal`.
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod binding;
mod bridge;
mod changed;
pub mod changes;
pub mod cluster;
pub mod consent;
mod damage;
pub mod dead_letters;
pub mod definitions;
mod definitions_plan;
mod diagnosis;
mod disk;
pub mod explain;
pub mod failure;
mod group;
mod history;
mod hold;
pub mod join;
mod leading_options;
pub mod list;
pub mod local_config;
pub mod log;
mod memory;
mod messages;
mod mqtt;
mod on_server;
pub mod output;
mod parameter;
pub mod password;
mod permission;
mod policy;
pub mod rabbitmqadmin;
mod rates;
mod receive;
pub mod remote;
mod replay;
pub mod running_demo;
mod scheduled;
pub mod send;
mod show;
mod site_switch;
pub mod snippet;
pub mod started_brokers;
pub mod status;
mod stream;
mod table;
mod tail;
pub mod take_over;
pub mod timeline;
mod trace;
mod transaction;
mod user;
mod user_check;
mod user_generate;
mod user_names;
mod vhost;

use std::cell::OnceCell;
use std::env;
use std::io::{IsTerminal, stdout};
use std::path::{Path, PathBuf};

use api::answer::ChangeOutcome;
use api::client::{ControlClient, ControlClientError};
use api::json::to_json;
use api::missing::ObjectKind;
use api::operation::ChangedRow;
use api::question::{self, Question, TypedAnswer};
use api::request::{ChangeRequest, ControlRequest};
use clap::Args;
use config::DataDir;
use serde_json::Value;
use terminal::say::{complain, printable, say};

use crate::failure::CommandFailure;
use output::{OutputFormat, OutputOptions, argument, print_json, shown_text};
use remote::RemoteServer;

pub use binding::{BindingVerb, change_binding};
pub use bridge::{BridgeVerb, change_bridge};
pub use changes::{
    ConnectionVerb, ExchangeVerb, QueueVerb, TopicVerb, change_connection, change_exchange,
    change_queue, change_topic,
};
pub use damage::{DamageVerb, report_damage};
pub use dead_letters::{DeadLettersVerb, dead_letters};
pub use definitions::{DefinitionsVerb, definitions, join_definitions};
pub use diagnosis::diagnose;
pub use disk::{DiskOptions, disk};
pub use explain::{ExplainOptions, explain};
pub use group::{GroupVerb, change_group};
pub use history::{ChangesOptions, changes};
pub use hold::{HoldVerb, change_hold};
pub use leading_options::with_options_last;
pub use list::{ListOptions, list};
pub use log::{LogOptions, ReportOptions, log, report};
pub use memory::{MemoryOptions, memory};
pub use mqtt::{MqttVerb, mqtt};
pub use on_server::OnServer;
pub use parameter::{ParameterVerb, change_parameter};
pub use permission::{PermissionVerb, change_permission};
pub use policy::{PolicyVerb, change_policy};
pub use receive::{ReceiveOptions, receive};
pub use scheduled::{ScheduledVerb, scheduled};
pub use send::{SendOptions, send};
pub use snippet::{SnippetOptions, snippet};
pub use status::{StatusOptions, ports_line, status};
pub use stream::{StreamVerb, change_stream};
pub use table::{TableVerb, change_table};
pub use tail::{TailOptions, tail};
pub use trace::{TraceOptions, trace};
pub use transaction::{TransactionVerb, change_transaction};
pub use user::{UserVerb, change_user};
pub use vhost::{VhostVerb, change_vhost};

/// The profile of commands that name no server.
pub const PROFILE_VARIABLE: &str = "TROIKA_PROFILE";

/// Which server is asked, and how its answer is printed.
#[derive(Args)]
pub struct ServerOptions {
    /// The server's data directory [default: from the configuration, or troika-data]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// The server's configuration file [default: troika.toml here, else the installed one]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Use the remote server of this profile [default: $TROIKA_PROFILE]
    #[arg(long, value_name = "NAME", conflicts_with_all = ["data_dir", "config"])]
    profile: Option<String>,
    #[command(flatten)]
    output: OutputOptions,
    /// Kept between requests, so that a password is asked for only once.
    #[arg(skip)]
    remote: OnceCell<RemoteServer>,
}

impl ServerOptions {
    /// The server in this directory, or that of the configuration.
    pub fn local(data_dir: Option<PathBuf>, config: Option<PathBuf>) -> ServerOptions {
        ServerOptions {
            data_dir,
            config,
            profile: None,
            output: OutputOptions::TABLE,
            remote: OnceCell::new(),
        }
    }

    pub fn data_dir(&self) -> Result<PathBuf, String> {
        if let Some(data_dir) = &self.data_dir {
            return Ok(data_dir.clone());
        }
        let configured = crate::local_config::server_config(self.config.as_deref())?.data_dir;
        let is_unused = self.config.is_none() && configured == DataDir::default();
        let demo = (is_unused && !configured.0.exists()).then(running_demo::demo_node);
        Ok(demo.flatten().unwrap_or(configured.0))
    }

    /// A local server that is named is no remote one.
    fn profile(&self) -> Option<String> {
        let is_local = self.data_dir.is_some() || self.config.is_some();
        let default = env::var_os(PROFILE_VARIABLE).filter(|_| !is_local);
        let default = default.map(|name| name.to_string_lossy().into_owned());
        self.profile.clone().or(default)
    }

    pub fn ask<Row, Done>(
        &self,
        question: &Question<Row, Done>,
    ) -> Result<TypedAnswer<Row, Done>, CommandFailure> {
        let (rows, result) = self.call(&question.request)?;
        Ok(question.read(rows, result)?)
    }

    /// Returns the result. Scripts get it first, with all fields that the server has sent.
    fn ask_printing_result<Row, Done>(
        &self,
        question: &Question<Row, Done>,
    ) -> Result<Done, CommandFailure> {
        let (_, result) = self.call(&question.request)?;
        if self.is_json() {
            print_json(&result);
        }
        Ok(question.read_result(result)?)
    }

    /// Returns the answer. Scripts get its rows first, with all fields that the server has sent.
    fn ask_printing_rows<Row, Done>(
        &self,
        question: &Question<Row, Done>,
    ) -> Result<TypedAnswer<Row, Done>, CommandFailure> {
        let (rows, result) = self.call(&question.request)?;
        if self.is_json() {
            print_json(&rows.as_slice().into());
        }
        Ok(question.read(rows, result)?)
    }

    /// Sends a request and returns its rows and its result as JSON, to print any of their fields.
    pub fn call(&self, request: &ControlRequest) -> Result<(Vec<Value>, Value), CommandFailure> {
        if let Some(profile) = self.profile() {
            return self.remote_server(&profile)?.call(request);
        }
        let mut rows = Vec::new();
        let mut client = ControlClient::connect(&self.data_dir()?);
        if matches!(client, Err(ControlClientError::NotRunning { .. }))
            && (self.data_dir.is_none() && self.config.is_none())
            && let Some(started) = crate::local_config::beside_idle_package()
        {
            client = ControlClient::connect(&started);
        }
        let mut client = client.map_err(|error| self.failure(error))?;
        let result = client.call(request, &mut |row| rows.push(row))?;
        Ok((rows, result))
    }

    /// Also names the command that starts the server which these options choose.
    pub fn failure(&self, error: ControlClientError) -> CommandFailure {
        let ControlClientError::NotRunning { data_dir } = &error else {
            return error.into();
        };
        let missing = match data_dir.exists() {
            true => "",
            false => ", which does not exist",
        };
        let option = |name: &str, path: &Path| {
            let path = argument(&path.to_string_lossy());
            format!(" {name} {path}")
        };
        let options = match (&self.data_dir, &self.config) {
            (Some(data_dir), _) => option("--data-dir", data_dir),
            (None, Some(config)) => option("--config", config),
            (None, None) => String::new(),
        };
        CommandFailure {
            text: format!(
                "{error}{missing}; `troika serve{options}` starts one there, --data-dir names another \
                 directory"
            ),
            exit_code: CommandFailure::UNREACHABLE,
        }
    }

    fn remote_server(&self, profile: &str) -> Result<&RemoteServer, CommandFailure> {
        if let Some(server) = self.remote.get() {
            return Ok(server);
        }
        let server = RemoteServer::of_profile(profile)?;
        Ok(self.remote.get_or_init(|| server))
    }

    /// Changes something, and says so.
    fn change(&self, change: ChangeRequest) -> Result<(), CommandFailure> {
        let operation = change.operation();
        let result = self.result_of(change)?;
        if let Some(sentence) = operation.sentence.filter(|_| !self.is_json()) {
            say!("{}", shown_text(&sentence));
        }
        self.print_change(operation.changed, result)
    }

    /// Changes messages and prints how many. `done` is a verb in the past tense.
    fn change_messages(&self, done: &str, change: ChangeRequest) -> Result<(), CommandFailure> {
        let operation = change.operation();
        let result = self.result_of(change)?;
        if !self.is_json() {
            // Scripts read the number from the only line.
            if let Some(sentence) = operation.sentence.filter(|_| stdout().is_terminal()) {
                say!("{}", shown_text(&sentence));
            }
            say!("{done} messages: {}", result.messages.unwrap_or(0));
        }
        self.print_change(operation.changed, result)
    }

    fn print_change(
        &self,
        changed: Option<ChangedRow>,
        result: ChangeOutcome,
    ) -> Result<(), CommandFailure> {
        if self.is_json() {
            let result = to_json(&result);
            let described = match changed {
                Some(row) => changed::describe(row, self, result)?,
                None => result,
            };
            print_json(&described);
        }
        Ok(())
    }

    pub fn result_of(&self, change: ChangeRequest) -> Result<ChangeOutcome, CommandFailure> {
        let result = self.ask(&question::change(change))?.result;
        warn(&result.warnings);
        Ok(result)
    }

    pub fn is_json(&self) -> bool {
        self.format() == OutputFormat::Json
    }

    fn format(&self) -> OutputFormat {
        self.output.format()
    }
}

impl From<ControlClientError> for CommandFailure {
    fn from(error: ControlClientError) -> CommandFailure {
        let exit_code = match &error {
            ControlClientError::Refused(_)
            | ControlClientError::Missing(_)
            | ControlClientError::Exists(_)
            | ControlClientError::Protected(_) => 1,
            ControlClientError::Invalid(_) => 2,
            ControlClientError::NotRunning { .. }
            | ControlClientError::Unreachable { .. }
            | ControlClientError::Silent => CommandFailure::UNREACHABLE,
        };
        // A name with a line break must not look like a message of its own.
        let text = printable(&error.to_string(), &[]);
        let list = match &error {
            ControlClientError::Missing(missing) => list_of(missing.kind),
            _ => None,
        };
        let text = match list {
            Some(list) => format!("{text}; `troika list {list}` shows all"),
            None => text,
        };
        CommandFailure { text, exit_code }
    }
}

/// Names the parts of a change that have no effect, and the messages that it loses.
fn warn(warnings: &[String]) {
    for warning in warnings {
        complain(format_args!("warning: {warning}"));
    }
}

/// The name of the list with objects of this kind.
fn list_of(kind: ObjectKind) -> Option<&'static str> {
    Some(match kind {
        ObjectKind::Queue => "queues",
        ObjectKind::Exchange => "exchanges",
        ObjectKind::Topic => "topics",
        ObjectKind::Group => "groups",
        ObjectKind::Connection => "connections",
        ObjectKind::User => "users",
        ObjectKind::Policy => "policies",
        ObjectKind::Parameter => "parameters",
        ObjectKind::Vhost => "vhosts",
        ObjectKind::Other => return None,
    })
}
