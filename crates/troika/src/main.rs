//! The `troika` binary and its subcommands.

// They panic when standard output is closed: see `say`.
#![deny(clippy::print_stdout, clippy::print_stderr)]

mod activemq;
mod allocator;
mod awaited_lines;
mod backup;
mod certificates;
#[cfg(test)]
mod checkout;
mod cluster;
#[cfg(any(target_env = "musl", test))]
mod compare_bytes;
mod completion;
mod container;
mod detach;
#[cfg(test)]
mod documents;
mod file_owner;
mod help;
mod hold;
mod import;
mod inspect;
mod logging;
mod memory;
mod port_options;
mod profile_check;
mod rabbitmq_server;
#[cfg(test)]
mod reference;
mod rocketmq;
mod running;
mod serve;
mod service_user;
mod start_summary;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::{Args, Command, CommandFactory, FromArgMatches, Parser, Subcommand};

use cli::OnServer;
use cli::failure::CommandFailure;
use rabbitmqctl::RabbitmqTool;
use terminal::say::complain;

/// The number of the release, and the commit if `build.rs` knows it.
const VERSION: &str = include_str!(concat!(env!("OUT_DIR"), "/version.txt"));

/// Message broker for clients of RabbitMQ (AMQP 0-9-1), ActiveMQ (OpenWire, JMS) and RocketMQ
#[derive(Parser)]
#[command(
    version = VERSION,
    args_conflicts_with_subcommands = true,
    args_override_self = true,
    after_help = "Without a command, `troika` says whether the server is running and healthy; the options \
                  choose the server. `troika serve` starts one. So does an option that only `serve` has, \
                  and `cargo run` without arguments."
)]
struct Cli {
    #[command(subcommand)]
    verb: Option<Verb>,
    #[command(flatten)]
    server: cli::ServerOptions,
}

#[derive(Subcommand)]
enum Verb {
    /// Start a server
    Serve(serve::ServeOptions),
    Status(cli::StatusOptions),
    Disk(cli::DiskOptions),
    Memory(cli::MemoryOptions),
    List(cli::ListOptions),
    Explain(cli::ExplainOptions),
    Send(cli::SendOptions),
    Receive(cli::ReceiveOptions),
    Tail(cli::TailOptions),
    Snippet(cli::SnippetOptions),
    Trace(cli::TraceOptions),
    Changes(cli::ChangesOptions),
    Log(cli::LogOptions),
    Report(cli::ReportOptions),
    #[command(subcommand)]
    DeadLetters(OnServer<cli::DeadLettersVerb>),
    #[command(subcommand)]
    Scheduled(OnServer<cli::ScheduledVerb>),
    #[command(subcommand)]
    Queue(OnServer<cli::QueueVerb>),
    #[command(subcommand)]
    Exchange(OnServer<cli::ExchangeVerb>),
    #[command(subcommand)]
    Binding(OnServer<cli::BindingVerb>),
    #[command(subcommand)]
    Topic(OnServer<cli::TopicVerb>),
    #[command(subcommand)]
    Group(OnServer<cli::GroupVerb>),
    #[command(subcommand)]
    Connection(OnServer<cli::ConnectionVerb>),
    #[command(subcommand)]
    Mqtt(OnServer<cli::MqttVerb>),
    #[command(subcommand)]
    Stream(OnServer<cli::StreamVerb>),
    #[command(subcommand)]
    Bridge(OnServer<cli::BridgeVerb>),
    #[command(subcommand)]
    Transaction(OnServer<cli::TransactionVerb>),
    #[command(subcommand)]
    Table(OnServer<cli::TableVerb>),
    #[command(subcommand)]
    Damage(OnServer<cli::DamageVerb>),
    #[command(subcommand)]
    User(OnServer<cli::UserVerb>),
    #[command(subcommand)]
    Permission(OnServer<cli::PermissionVerb>),
    #[command(subcommand)]
    Vhost(OnServer<cli::VhostVerb>),
    #[command(subcommand)]
    Policy(OnServer<cli::PolicyVerb>),
    #[command(subcommand)]
    Parameter(OnServer<cli::ParameterVerb>),
    #[command(subcommand)]
    Definitions(OnServer<cli::DefinitionsVerb>),
    #[command(subcommand)]
    Migrate(migration::MigrateVerb),
    #[command(subcommand)]
    Cluster(cluster::ClusterTask),
    Import(import::ImportOptions),
    Backup(backup::BackupOptions),
    Restore(backup::RestoreOptions),
    #[command(subcommand)]
    Hold(OnServer<cli::HoldVerb>),
    Certificates(certificates::CertificatesOptions),
    /// Ask for a password and print its hash, for `password_hash` in the configuration
    HashPassword,
    Bench(Box<bench::BenchOptions>),
    Completion(completion::CompletionOptions),
    Inspect(inspect::InspectOptions),
    Activemq(activemq::ActivemqOptions),
    Mqnamesrv(rocketmq::MqnamesrvOptions),
    Mqbroker(rocketmq::MqbrokerOptions),
    Mqcontroller(rocketmq::MqcontrollerOptions),
    Mqproxy(rocketmq::MqproxyOptions),
    /// Run a command of RocketMQ's tool: `troika mqadmin topicList -n localhost:9876`
    #[command(disable_help_flag = true)]
    Mqadmin(ToolArguments),
    Mqshutdown(rocketmq::MqshutdownOptions),
    /// Run the producer or the consumer of RocketMQ's quick start
    #[command(name = "tools.sh", disable_help_flag = true)]
    RocketmqTools(ToolArguments),
    RabbitmqServer(rabbitmq_server::RabbitmqServerOptions),
    /// Run a command of RabbitMQ's tool: `troika rabbitmqctl list_queues`
    #[command(disable_help_flag = true)]
    Rabbitmqctl(ToolArguments),
    /// Declare and list objects over HTTP, as both versions of RabbitMQ's tool do
    #[command(disable_help_flag = true)]
    Rabbitmqadmin(ToolArguments),
    /// Run a health check of RabbitMQ's tool
    #[command(disable_help_flag = true)]
    RabbitmqDiagnostics(ToolArguments),
    /// List, disable and enable the built-in plugins of RabbitMQ
    #[command(disable_help_flag = true)]
    RabbitmqPlugins(ToolArguments),
    /// Show the replicas of queues, as RabbitMQ's tool does
    #[command(disable_help_flag = true)]
    RabbitmqQueues(ToolArguments),
    /// Manage streams and super streams, as RabbitMQ's tool does
    #[command(disable_help_flag = true)]
    RabbitmqStreams(ToolArguments),
    /// Prepare the server for a restart, as RabbitMQ's tool does
    #[command(disable_help_flag = true)]
    RabbitmqUpgrade(ToolArguments),
}

impl Verb {
    /// Whether this process becomes a server.
    fn serves(&self) -> bool {
        match self {
            Verb::Activemq(options) => options.serves(),
            Verb::RabbitmqServer(options) => !options.detached,
            other => matches!(
                other,
                Verb::Serve(_)
                    | Verb::Mqnamesrv(_)
                    | Verb::Mqbroker(_)
                    | Verb::Mqcontroller(_)
                    | Verb::Mqproxy(_)
            ),
        }
    }
}

/// A command line with rules of its own.
#[derive(Args)]
struct ToolArguments {
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    words: Vec<String>,
}

fn main() -> ExitCode {
    match start(std::env::args_os().collect()) {
        Ok(exit_code) => exit_code,
        Err(CommandFailure { text, exit_code }) => {
            complain(format_args!("{text}"));
            ExitCode::from(exit_code)
        }
    }
}

fn start(mut words: Vec<OsString>) -> Result<ExitCode, CommandFailure> {
    let program = words.first().cloned().unwrap_or_default();
    let tool = RabbitmqTool::of_program(&program);
    if tool.is_some() || cli::rabbitmqadmin::is_program(&program) {
        words[0] = tool
            .map_or(cli::rabbitmqadmin::NAME, RabbitmqTool::name)
            .into();
        profile_check::check(&words, Cli::command)?;
        let words = Vec::from_iter(
            words[1..]
                .iter()
                .map(|word| word.to_string_lossy().into_owned()),
        );
        return Ok(match tool {
            Some(tool) => rabbitmqctl::run(tool, &words, cluster::take_over_stopped),
            None => cli::rabbitmqadmin::run(&words),
        });
    }
    let words = rabbitmq_server::with_usual_words(words);
    let words = rocketmq::with_usual_words(words);
    let words = activemq::with_usual_words(words)?;
    let words = serve::with_implied_command(words);
    let words = cli::with_options_last(words);
    profile_check::check(words.get(1..).unwrap_or_default(), Cli::command)?;
    run(parse(words)?)
}

/// Prints help and wrong usage itself, and then exits.
fn parse(words: Vec<OsString>) -> Result<Cli, CommandFailure> {
    if let Some(text) = help::hint(&words) {
        return Err(CommandFailure { text, exit_code: 2 });
    }
    if let Some(verb) = frequent_verb(&words) {
        let (verb, server) = (Some(verb), cli::ServerOptions::local(None, None));
        return Ok(Cli { verb, server });
    }
    let mut command = help::with_groups(Cli::command());
    let matches = command.try_get_matches_from_mut(words);
    let parsed = Cli::from_arg_matches_mut(&mut matches.unwrap_or_else(|error| error.exit()));
    Ok(parsed.unwrap_or_else(|error| error.format(&mut command).exit()))
}

/// Reads a command that scripts run often. Building the options of all commands would take longer than its work.
/// `None` for any other command, for help and for wrong usage.
fn frequent_verb(words: &[OsString]) -> Option<Verb> {
    fn options<T: Args>(words: &[OsString]) -> Option<T> {
        let command = T::augment_args(Command::new("troika").args_override_self(true));
        T::from_arg_matches_mut(&mut command.try_get_matches_from(&words[1..]).ok()?).ok()
    }
    match words.get(1)?.to_str()? {
        "status" => options(words).map(Verb::Status),
        "list" => options(words).map(Verb::List),
        "send" => options(words).map(Verb::Send),
        "receive" => options(words).map(Verb::Receive),
        _ => None,
    }
}

/// `cargo run --release` builds and starts a server, so that one command is enough for a first try.
/// Cargo sets this variable.
fn is_run_by_cargo() -> bool {
    std::env::var_os("CARGO_MANIFEST_DIR").is_some()
}

fn run(cli: Cli) -> Result<ExitCode, CommandFailure> {
    let run_tool = |tool, arguments: ToolArguments| {
        Ok(rabbitmqctl::run(
            tool,
            &arguments.words,
            cluster::take_over_stopped,
        ))
    };
    if cli.verb.as_ref().is_some_and(Verb::serves) {
        logging::follow_environment();
    }
    match cli.verb {
        None if std::env::args_os().len() == 1 && is_run_by_cargo() => {
            serve::serve(&serve::ServeOptions::default())?;
        }
        None => cli::diagnose(&cli.server)?,
        Some(Verb::Serve(flags)) => serve::serve(&flags)?,
        Some(Verb::Activemq(options)) => return Ok(activemq::run(&options)?),
        Some(Verb::Mqnamesrv(options)) => rocketmq::name_server(&options)?,
        Some(Verb::Mqbroker(options)) => rocketmq::broker(options)?,
        Some(Verb::Mqcontroller(options)) => rocketmq::controller(options)?,
        Some(Verb::Mqproxy(options)) => rocketmq::run_proxy(options)?,
        Some(Verb::Mqadmin(arguments)) => return Ok(mqadmin::run(&arguments.words)),
        Some(Verb::RocketmqTools(arguments)) => {
            return Ok(mqadmin::quick_start::run(&arguments.words));
        }
        Some(Verb::Mqshutdown(options)) => return Ok(rocketmq::shut_down(&options)?),
        Some(Verb::RabbitmqServer(options)) => rabbitmq_server::run(&options)?,
        Some(Verb::HashPassword) => cli::password::hash_password()?,
        Some(Verb::Certificates(options)) => certificates::certificates(&options)?,
        Some(Verb::Status(options)) => cli::status(&options)?,
        Some(Verb::Disk(options)) => cli::disk(&options)?,
        Some(Verb::Memory(options)) => cli::memory(&options)?,
        Some(Verb::List(options)) => cli::list(&options)?,
        Some(Verb::Queue(verb)) => verb.run(cli::change_queue)?,
        Some(Verb::Connection(verb)) => verb.run(cli::change_connection)?,
        Some(Verb::Vhost(verb)) => verb.run(cli::change_vhost)?,
        Some(Verb::Policy(verb)) => verb.run(cli::change_policy)?,
        Some(Verb::Mqtt(verb)) => verb.run(cli::mqtt)?,
        Some(Verb::Stream(verb)) => verb.run(cli::change_stream)?,
        Some(Verb::Bridge(verb)) => verb.run(cli::change_bridge)?,
        Some(Verb::Transaction(verb)) => verb.run(cli::change_transaction)?,
        Some(Verb::Damage(verb)) => verb.run(cli::report_damage)?,
        Some(Verb::Table(verb)) => verb.run(cli::change_table)?,
        Some(Verb::Parameter(verb)) => verb.run(cli::change_parameter)?,
        Some(Verb::Hold(verb)) => verb.run(cli::change_hold)?,
        Some(Verb::Definitions(verb)) => verb.run(cli::definitions)?,
        Some(Verb::Migrate(verb)) => migration::migrate(verb)?,
        Some(Verb::User(verb)) => verb.run(cli::change_user)?,
        Some(Verb::Permission(verb)) => verb.run(cli::change_permission)?,
        Some(Verb::Exchange(verb)) => verb.run(cli::change_exchange)?,
        Some(Verb::Topic(verb)) => verb.run(cli::change_topic)?,
        Some(Verb::Binding(verb)) => verb.run(cli::change_binding)?,
        Some(Verb::Explain(options)) => cli::explain(options)?,
        Some(Verb::Send(options)) => cli::send(options)?,
        Some(Verb::Receive(options)) => cli::receive(options)?,
        Some(Verb::Tail(options)) => cli::tail(options)?,
        Some(Verb::Snippet(options)) => cli::snippet(&options)?,
        Some(Verb::Trace(options)) => cli::trace(options)?,
        Some(Verb::Changes(options)) => cli::changes(&options)?,
        Some(Verb::Log(options)) => cli::log(&options)?,
        Some(Verb::Report(options)) => cli::report(&options)?,
        Some(Verb::Scheduled(verb)) => verb.run(cli::scheduled)?,
        Some(Verb::DeadLetters(verb)) => verb.run(cli::dead_letters)?,
        Some(Verb::Group(verb)) => verb.run(cli::change_group)?,
        Some(Verb::Cluster(task)) => cluster::run(task)?,
        Some(Verb::Import(options)) => return Ok(import::import(&options)?),
        Some(Verb::Backup(options)) => backup::back_up(options)?,
        Some(Verb::Restore(options)) => backup::restore(options)?,
        Some(Verb::Bench(options)) => bench::bench(*options)?,
        Some(Verb::Completion(options)) => completion::completion(&options, Cli::command()),
        Some(Verb::Inspect(options)) => inspect::inspect(&options)?,
        Some(Verb::Rabbitmqctl(arguments)) => return run_tool(RabbitmqTool::Ctl, arguments),
        Some(Verb::Rabbitmqadmin(arguments)) => {
            return Ok(cli::rabbitmqadmin::run(&arguments.words));
        }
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

#[test]
fn the_version_begins_with_the_number_of_the_release() {
    let text = Cli::command().render_version();
    let words: Vec<&str> = text.split_whitespace().take(2).collect();
    assert_eq!(words, ["troika", env!("CARGO_PKG_VERSION")]);
}

#[test]
fn a_frequent_command_is_read_alone_if_the_whole_parser_accepts_it() {
    for (line, is_accepted) in [
        ("troika status --data-dir a --data-dir b", true),
        ("troika list queues", true),
        ("troika status --help", false),
        ("troika status --profile a --data-dir b", false),
        ("troika list nothing", false),
    ] {
        let words = Vec::from_iter(line.split(' ').map(OsString::from));
        assert_eq!(frequent_verb(&words).is_some(), is_accepted, "{line}");
        assert_eq!(Cli::try_parse_from(words).is_ok(), is_accepted, "{line}");
    }
}
