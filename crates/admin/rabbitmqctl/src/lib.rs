//! `troika rabbitmqctl`, `rabbitmq-diagnostics`, `rabbitmq-plugins`, `rabbitmq-queues`,
//! `rabbitmq-streams` and `rabbitmq-upgrade`: RabbitMQ's tools, with their arguments, output and exit
//! codes.
//!
//! - [`options`]: the command line. [`verbs`]: the table of all commands, and [`usage`].
//! - [`call`]: one call of a command, and the server that it asks. [`target`] finds that server, which may be
//!   [`remote`].
//! - [`output`]: the formats of results. [`verdict`]: the usual one for programs.
//! - [`failure`]: errors and their exit codes.
//! - The other modules have the commands.
//!
//! Results, errors and the lines that announce them are RabbitMQ's, because scripts match them. Help,
//! explanations and advice are our own.
//!
//! Caveats: there is no port mapper, so a name finds an unusual port only of a member or of a node on this machine.
//! Only `cluster_status` has Erlang's format.

// These macros panic if the stream is closed: see `terminal`.
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod banner;
mod call;
mod cluster_checks;
mod clustering;
mod columns;
mod connections;
mod definitions;
mod diagnostics;
mod eval;
mod failure;
mod features;
mod federation;
mod force_boot;
mod lifecycle;
mod listeners;
mod lists;
mod log;
mod members;
mod node;
mod options;
mod output;
mod parameters;
mod peek;
mod permissions;
mod plugin_switch;
mod plugins;
mod policies;
mod queues;
mod refused;
mod remote;
mod replicas;
mod report;
mod resources;
mod runtime;
mod shovels;
mod single_node;
mod start_scripts;
mod status;
mod streams;
mod super_streams;
mod target;
mod tls;
mod upgrade;
mod usage;
mod users;
mod verbs;
mod verdict;
mod vhosts;

use std::ffi::OsStr;
use std::path::Path;
use std::process::ExitCode;

use cli::take_over::StoppedTakeOver;
use terminal::say::{complain_plainly, say};

use call::Call;
use failure::{CtlError, ExitStatus, UsageError};
pub use lifecycle::wait_for_end;
use options::Options;
use output::Format;
use verbs::CtlVerb;

/// One of RabbitMQ's programs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RabbitmqTool {
    Ctl,
    Diagnostics,
    Plugins,
    Queues,
    Streams,
    Upgrade,
}

impl RabbitmqTool {
    const ALL: [RabbitmqTool; 6] = [
        RabbitmqTool::Ctl,
        RabbitmqTool::Diagnostics,
        RabbitmqTool::Plugins,
        RabbitmqTool::Queues,
        RabbitmqTool::Streams,
        RabbitmqTool::Upgrade,
    ];

    pub fn name(self) -> &'static str {
        match self {
            RabbitmqTool::Ctl => "rabbitmqctl",
            RabbitmqTool::Diagnostics => "rabbitmq-diagnostics",
            RabbitmqTool::Plugins => "rabbitmq-plugins",
            RabbitmqTool::Queues => "rabbitmq-queues",
            RabbitmqTool::Streams => "rabbitmq-streams",
            RabbitmqTool::Upgrade => "rabbitmq-upgrade",
        }
    }

    /// The tool by whose name the binary was called, through a link.
    pub fn of_program(program: &OsStr) -> Option<RabbitmqTool> {
        let name = Path::new(program).file_name()?;
        RabbitmqTool::ALL
            .into_iter()
            .find(|tool| name == tool.name())
    }
}

/// Runs a command line of the tool, without the tool's name.
pub fn run(tool: RabbitmqTool, words: &[String], stopped: StoppedTakeOver) -> ExitCode {
    match execute(tool, words, stopped) {
        Ok(()) => ExitCode::SUCCESS,
        Err(CtlError { status, text }) => {
            complain_plainly(&text);
            ExitCode::from(status as u8)
        }
    }
}

fn execute(tool: RabbitmqTool, words: &[String], stopped: StoppedTakeOver) -> Result<(), CtlError> {
    let (global, _) = Options::parse(words, &[]);
    let Some(name) = global.arguments.first() else {
        let all = usage::all(tool);
        return match global.is_set("help") {
            true => {
                say!("{all}");
                Ok(())
            }
            false => Err(CtlError::plain(ExitStatus::Usage, all)),
        };
    };
    // `help COMMAND` is `COMMAND --help`.
    if name == "help" {
        let others = words.iter().filter(|word| *word != name).cloned();
        let words: Vec<String> = others.chain(["--help".to_owned()]).collect();
        return execute(tool, &words, stopped);
    }
    if name == "autocomplete" {
        let start = global.arguments.get(1).map_or("", String::as_str);
        say!("{}", usage::completions(tool, start));
        return Ok(());
    }
    let unknown = || CtlError::plain(ExitStatus::Usage, usage::unknown(tool, name));
    let verb = CtlVerb::find(tool, name).ok_or_else(unknown)?;
    let call = parse(verb, words, stopped).map_err(|error| {
        let UsageError {
            status,
            title,
            reason,
        } = error;
        let (given, usage) = (words.join(" "), usage::line(tool, verb));
        let given = api::bridge::without_passwords(&given);
        let text = format!("{title}: {reason}\nArguments given:\n\t{given}\n\n{usage}");
        CtlError::plain(status, text)
    })?;
    if call.options.is_set("help") {
        say!("{}", usage::of_verb(tool, verb));
        return Ok(());
    }
    let banner = verb.banner.text(&call);
    if !call.is_quiet() && !banner.is_empty() {
        say!("{banner}");
    }
    if !call.options.is_set("dry_run") {
        start_scripts::await_leader(&call);
        output::print(&call, (verb.run)(&call)?);
    }
    Ok(())
}

/// Returns what is wrong with the command line.
fn parse(
    verb: &'static CtlVerb,
    words: &[String],
    take_over_stopped: StoppedTakeOver,
) -> Result<Call, UsageError> {
    let (mut options, invalid) = Options::parse(words, verb.switches);
    if !invalid.is_empty() && verb.refusal.is_none() {
        let invalid = invalid.join("\n");
        return Err(format!("Invalid options for this command:\n{invalid}").into());
    }
    options.arguments.remove(0);
    let format = options
        .text("formatter")
        .map(|name| match (verb.name, name) {
            ("cluster_status", "erlang") => Ok(Format::Erlang),
            _ => Format::parse(name),
        });
    let format = format.transpose()?.unwrap_or(verb.format);
    let call = Call {
        verb,
        options,
        format,
        identity: Default::default(),
        take_over_stopped,
        target: Default::default(),
    };
    if !call.options.is_set("help") {
        verb.check(&call)?;
    }
    Ok(call)
}
