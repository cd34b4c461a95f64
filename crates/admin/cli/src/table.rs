//! `troika table`: tables that all users share.

use api::question;
use clap::Subcommand;
use terminal::say::say;

use super::ServerOptions;
use super::list::{ListFilter, list_objects};
use super::output::shown_text;
use crate::failure::CommandFailure;

/// List the tables that all users share, or free one
#[derive(Subcommand)]
pub enum TableVerb {
    /// List them with their limits, and who holds most of each
    List(ListFilter),
    /// Remove all entries of one user from a table
    Free {
        /// As in the list
        table: String,
        /// The user, who may have been deleted; '' for entries without a known user
        #[arg(long, value_name = "NAME")]
        user: String,
        /// Only show what would be removed
        #[arg(long)]
        dry_run: bool,
    },
}

pub fn change_table(verb: TableVerb, server: &ServerOptions) -> Result<(), CommandFailure> {
    let (table, user, dry_run) = match verb {
        TableVerb::List(filter) => return list_objects("tables", &filter, server),
        TableVerb::Free {
            table,
            user,
            dry_run,
        } => (table, user, dry_run),
    };
    let freed = server.ask_printing_result(&match dry_run {
        true => question::preview_table_freeing(table, user),
        false => question::free_table(table, user),
    })?;
    if server.is_json() {
        return Ok(());
    }
    let [table, user, unit, effect] =
        [&freed.table, &freed.user, &freed.unit, &freed.effect].map(|text| shown_text(text));
    if freed.held == 0 {
        say!("user \"{user}\" has nothing in table {table}");
        return Ok(());
    }
    say!("{unit} of user \"{user}\" in table {table}: {}", freed.held);
    say!("this command {effect}");
    match (dry_run, freed.left) {
        (true, _) => say!("nothing is changed: this was a dry run"),
        (false, 0) => say!("all are freed"),
        (false, left) => say!("still held: {left}; `troika table list` shows when they have ended"),
    }
    Ok(())
}
