//! Checks that `docs/reference/commands.md` has the help of every command. With `TROIKA_RENEW=1`, it
//! writes the page.

use std::path::Path;
use std::{env, fs};

use clap::{Command, CommandFactory};

use crate::{Cli, help};

const HEAD: &str = "# Commands

Every command of `troika`, as `--help` describes it.
[Command line](../operate/command-line.md) shows the usual tasks, and the exit codes.
";

/// The options that choose a server and a format. They stand once, with `troika` itself.
const COMMON: [&str; 5] = ["data_dir", "config", "profile", "json", "output"];

fn describe(command: &Command, name: &str, page: &mut String) {
    let has = |id: &&str| command.get_arguments().any(|one| one.get_id() == id);
    let has_common = name != "troika" && has(&"profile");
    let mut shown = command.clone().bin_name(name).disable_help_flag(true);
    for id in COMMON.into_iter().filter(|id| has_common && has(id)) {
        shown = shown.mut_arg(id, |option| option.hide(true));
    }
    let help = shown
        .disable_help_subcommand(true)
        .render_help()
        .to_string();
    let lines: Vec<&str> = help.lines().map(str::trim_end).collect();
    let level = "#".repeat(name.split(' ').count().max(2));
    *page += &format!(
        "\n{level} {name}\n\n```text\n{}\n```\n",
        lines.join("\n").trim_end()
    );
    if has_common {
        *page += "\nIt also has the options of [`troika`](#troika).\n";
    }
    for below in command.get_subcommands().filter(|one| !one.is_hide_set()) {
        describe(below, &format!("{name} {}", below.get_name()), page);
    }
}

#[test]
fn the_reference_has_the_help_of_every_command() {
    let mut page = HEAD.to_owned();
    describe(&help::with_groups(Cli::command()), "troika", &mut page);
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/commands.md");
    if env::var_os("TROIKA_RENEW").is_some() {
        fs::write(&path, &page).unwrap();
    }
    assert!(
        fs::read_to_string(path).unwrap() == page,
        "docs/reference/commands.md is outdated; type: TROIKA_RENEW=1 cargo test -p troika --bin troika reference"
    );
}
