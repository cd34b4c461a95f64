//! The `troika` binary and its subcommands.

// They panic when standard output is closed: see `say`.
#![deny(clippy::print_stdout, clippy::print_stderr)]

mod backup;
mod bench;
mod certificates;
mod completion;
mod control;
#[cfg(test)]
mod documents;
mod failure;
mod inspect;
mod memory;
mod password;
mod rabbitmqctl;
mod say;
mod serve;
mod table;

use std::io::ErrorKind;
use std::path::Path;
use std::process::ExitCode;

use clap::{Args, CommandFactory, Parser, Subcommand};
use server::{ConfigError, ServerConfig};

use failure::CommandFailure;
use rabbitmqctl::RabbitmqTool;
use say::complain;

/// `cargo xtask dist` adds the commit. An ordinary build does not, so that it does not depend on it.
const VERSION: &str = match option_env!("TROIKA_VERSION") {
    Some(version) => version,
    None => env!("CARGO_PKG_VERSION"),
};

/// Message broker for clients of RabbitMQ (AMQP 0-9-1), ActiveMQ (OpenWire, JMS) and RocketMQ
#[derive(Parser)]
#[command(
    version = VERSION,
    args_conflicts_with_subcommands = true,
    args_override_self = true,
    after_help = "Without a command, `troika` says whether the server is running and well; the options \
                  choose the server. `troika serve` starts one. So does `cargo run` without arguments."
)]
struct Cli {
    #[command(subcommand)]
    verb: Option<Verb>,
    #[command(flatten)]
    server: control::ServerOptions,
}

#[derive(Subcommand)]
enum Verb {
    /// Start a server
    Serve(serve::ServeOptions),
    Status(control::StatusOptions),
    List(control::ListOptions),
    Explain(control::ExplainOptions),
    Send(control::SendOptions),
    Snippet(control::SnippetOptions),
    Trace(control::TraceOptions),
    Changes(control::ChangesOptions),
    Log(control::LogOptions),
    Report(control::ReportOptions),
    #[command(subcommand)]
    DeadLetters(control::DeadLettersVerb),
    #[command(subcommand)]
    Queue(control::QueueVerb),
    #[command(subcommand)]
    Exchange(control::ExchangeVerb),
    #[command(subcommand)]
    Binding(control::BindingVerb),
    #[command(subcommand)]
    Topic(control::TopicVerb),
    #[command(subcommand)]
    Group(control::GroupVerb),
    #[command(subcommand)]
    Connection(control::ConnectionVerb),
    #[command(subcommand)]
    User(control::UserVerb),
    #[command(subcommand)]
    Permission(control::PermissionVerb),
    #[command(subcommand)]
    Vhost(control::VhostVerb),
    #[command(subcommand)]
    Policy(control::PolicyVerb),
    #[command(subcommand)]
    Parameter(control::ParameterVerb),
    #[command(subcommand)]
    Definitions(control::DefinitionsVerb),
    Backup(backup::BackupOptions),
    Restore(backup::RestoreOptions),
    Certificates(certificates::CertificatesOptions),
    /// Ask for a password and print its hash, for `password_hash` in the configuration
    HashPassword,
    Bench(Box<bench::BenchOptions>),
    Completion(completion::CompletionOptions),
    Inspect(inspect::InspectOptions),
    /// Run a command of RabbitMQ's tool: `troika rabbitmqctl list_queues`
    #[command(disable_help_flag = true)]
    Rabbitmqctl(ToolArguments),
    /// Run a health check of RabbitMQ's tool
    #[command(disable_help_flag = true)]
    RabbitmqDiagnostics(ToolArguments),
    /// Show which of RabbitMQ's plugins are built in
    #[command(disable_help_flag = true)]
    RabbitmqPlugins(ToolArguments),
    /// Ask for the replicas of queues, as RabbitMQ's tool does
    #[command(disable_help_flag = true)]
    RabbitmqQueues(ToolArguments),
    /// Ask for the replicas of streams, as RabbitMQ's tool does
    #[command(disable_help_flag = true)]
    RabbitmqStreams(ToolArguments),
    /// Prepare the server for a restart, as RabbitMQ's tool does
    #[command(disable_help_flag = true)]
    RabbitmqUpgrade(ToolArguments),
}

/// A command line with rules of its own.
#[derive(Args)]
struct ToolArguments {
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    words: Vec<String>,
}

fn main() -> ExitCode {
    let mut words = std::env::args_os();
    if let Some(tool) = words
        .next()
        .and_then(|program| RabbitmqTool::of_program(&program))
    {
        let words = words.map(|word| word.to_string_lossy().into_owned());
        return rabbitmqctl::run(tool, &words.collect::<Vec<_>>());
    }
    let words = control::with_options_last(std::env::args_os().collect());
    match run(Cli::parse_from(words)) {
        Ok(exit_code) => exit_code,
        Err(CommandFailure { text, exit_code }) => {
            complain(format_args!("{text}"));
            ExitCode::from(exit_code)
        }
    }
}

/// `cargo run --release` builds and starts a server, so that one command is enough for a first try.
/// Cargo sets this variable.
fn is_run_by_cargo() -> bool {
    std::env::var_os("CARGO_MANIFEST_DIR").is_some()
}

fn run(cli: Cli) -> Result<ExitCode, CommandFailure> {
    let run_tool = |tool, arguments: ToolArguments| Ok(rabbitmqctl::run(tool, &arguments.words));
    match cli.verb {
        None if std::env::args_os().len() == 1 && is_run_by_cargo() => {
            serve::serve(&serve::ServeOptions::default())?;
        }
        None => control::diagnose(&cli.server)?,
        Some(Verb::Serve(flags)) => serve::serve(&flags)?,
        Some(Verb::HashPassword) => password::hash_password()?,
        Some(Verb::Certificates(options)) => certificates::certificates(&options)?,
        Some(Verb::Status(options)) => control::status(&options)?,
        Some(Verb::List(options)) => control::list(&options)?,
        Some(Verb::Queue(verb)) => control::change_queue(verb)?,
        Some(Verb::Connection(verb)) => control::change_connection(verb)?,
        Some(Verb::Vhost(verb)) => control::change_vhost(verb)?,
        Some(Verb::Policy(verb)) => control::change_policy(verb)?,
        Some(Verb::Parameter(verb)) => control::change_parameter(verb)?,
        Some(Verb::Definitions(verb)) => control::definitions(verb)?,
        Some(Verb::User(verb)) => control::change_user(verb)?,
        Some(Verb::Permission(verb)) => control::change_permission(verb)?,
        Some(Verb::Exchange(verb)) => control::change_exchange(verb)?,
        Some(Verb::Topic(verb)) => control::change_topic(verb)?,
        Some(Verb::Binding(verb)) => control::change_binding(verb)?,
        Some(Verb::Explain(options)) => control::explain(options)?,
        Some(Verb::Send(options)) => control::send(options)?,
        Some(Verb::Snippet(options)) => control::snippet(&options)?,
        Some(Verb::Trace(options)) => control::trace(options)?,
        Some(Verb::Changes(options)) => control::changes(&options)?,
        Some(Verb::Log(options)) => control::log(&options)?,
        Some(Verb::Report(options)) => control::report(&options)?,
        Some(Verb::DeadLetters(verb)) => control::dead_letters(verb)?,
        Some(Verb::Group(verb)) => control::change_group(verb)?,
        Some(Verb::Backup(options)) => backup::back_up(options)?,
        Some(Verb::Restore(options)) => backup::restore(options)?,
        Some(Verb::Bench(options)) => bench::bench(*options)?,
        Some(Verb::Completion(options)) => completion::completion(&options, Cli::command()),
        Some(Verb::Inspect(options)) => inspect::inspect(&options)?,
        Some(Verb::Rabbitmqctl(arguments)) => return run_tool(RabbitmqTool::Ctl, arguments),
        Some(Verb::RabbitmqDiagnostics(arguments)) => {
            return run_tool(RabbitmqTool::Diagnostics, arguments);
        }
        Some(Verb::RabbitmqPlugins(arguments)) => {
            return run_tool(RabbitmqTool::Plugins, arguments);
        }
        Some(Verb::RabbitmqQueues(arguments)) => return run_tool(RabbitmqTool::Queues, arguments),
        Some(Verb::RabbitmqStreams(arguments)) => {
            return run_tool(RabbitmqTool::Streams, arguments);
        }
        Some(Verb::RabbitmqUpgrade(arguments)) => {
            return run_tool(RabbitmqTool::Upgrade, arguments);
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Where the packages install the configuration of the server.
const INSTALLED_CONFIG: &str = "/etc/troika/troika.toml";

/// The configuration of the server that a command is about, if no option names one: that of the working
/// directory, else that of the installed server.
fn server_config(file: Option<&Path>) -> Result<ServerConfig, String> {
    let is_here = ["troika.toml", "troika-data"]
        .iter()
        .any(|name| Path::new(name).exists());
    let installed = Path::new(INSTALLED_CONFIG);
    let file = file.or_else(|| (!is_here && installed.exists()).then_some(installed));
    ServerConfig::load(file, environment(), Vec::new()).map_err(|error| match &error {
        ConfigError::Unreadable { source, .. } if source.kind() == ErrorKind::PermissionDenied => {
            format!("{error}; only root and the user of the server may ask it")
        }
        _ => error.to_string(),
    })
}

/// Environment variables in UTF-8; others cannot be settings of Troika.
fn environment() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
}
