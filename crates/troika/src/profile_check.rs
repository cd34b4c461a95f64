//! Refuses a command that cannot use the chosen profile, before it reaches another server.
//!
//! A command uses a profile if it has the option `--profile`. Every other one is refused, unless it is listed here. So
//! a new command needs no check of its own.

use std::env;
use std::ffi::OsString;

use clap::Command;
use cli::PROFILE_VARIABLE;
use cli::failure::CommandFailure;

/// These commands start a server, or concern none.
const WITHOUT_SERVER: [&str; 14] = [
    "serve",
    "rabbitmq-server",
    "activemq start",
    "activemq console",
    "mqnamesrv",
    "mqbroker",
    "mqcontroller",
    "mqproxy",
    "cluster demo",
    "cluster demo-node",
    "certificates",
    "completion",
    "hash-password",
    "import",
];

/// The options with which a command names its server itself. They outrank the variable.
fn naming_options(command: &str) -> &'static [&'static str] {
    match command {
        "rabbitmqadmin" => &["--host", "-H", "--base-uri", "-U", "--node", "-N"],
        "mqadmin" => &["--namesrvAddr", "-n"],
        "bench" => &["--host"],
        "backup" | "restore" | "cluster" => &["--data-dir", "--config"],
        tool if tool.starts_with("rabbitmq") => &["--node", "-n", "--data-dir"],
        _ => &[],
    }
}

/// `words` begin with the name of a command of `tree`.
pub fn check(words: &[OsString], tree: fn() -> Command) -> Result<(), CommandFailure> {
    let words = Vec::from_iter(words.iter().map(|word| word.to_string_lossy()));
    let words = Vec::from_iter(
        words
            .iter()
            .map(|word| &**word)
            .take_while(|word| *word != "--"),
    );
    let is_given = |option: &str| {
        words
            .iter()
            .any(|word| word.split('=').next() == Some(option))
    };
    let has_flag = is_given("--profile");
    if !has_flag && env::var_os(PROFILE_VARIABLE).is_none() {
        return Ok(());
    }
    let tree = tree();
    let (mut command, mut depth) = (&tree, 0);
    while let Some(inner) = words
        .get(depth)
        .and_then(|word| command.find_subcommand(word))
    {
        (command, depth) = (inner, depth + 1);
    }
    let uses_profile = command
        .get_arguments()
        .any(|it| it.get_long() == Some("profile"));
    let rest = &words[depth..];
    let prints_help = command.is_subcommand_required_set()
        || is_given("--help")
        || matches!(rest, ["help" | "-h"]);
    if uses_profile || prints_help {
        return Ok(());
    }
    let naming = naming_options(words[0]);
    let begins = |listed: &&str| words.starts_with(&Vec::from_iter(listed.split(' ')));
    // The first argument of `inspect` is a directory or an archive.
    let names_files = words[0] == "inspect" && rest.first().is_some_and(|it| !it.starts_with('-'));
    let is_named = names_files || naming.iter().any(|option| is_given(option));
    if !has_flag && (is_named || WITHOUT_SERVER.iter().any(begins)) {
        return Ok(());
    }
    let advice = match naming.first() {
        _ if has_flag => "leave out --profile".to_owned(),
        Some(option) => format!("unset {PROFILE_VARIABLE}, or name the server with {option}"),
        None => format!("unset {PROFILE_VARIABLE}"),
    };
    let name = words[..depth].join(" ");
    Err(CommandFailure {
        text: format!(
            "`{name}` cannot use a profile, so nothing was done; run it on that server's machine, or {advice}"
        ),
        exit_code: 2,
    })
}
