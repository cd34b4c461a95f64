//! `troika changes`: who changed what, and when.

use api::answer::AuditRow;
use api::json::to_json;
use api::names::DEFAULT_VHOST;
use api::question;
use clap::Args;
use terminal::say::say;
use terminal::table::{row, table};

use super::ServerOptions;
use super::output::{WatchOption, count, print_json, shown, shown_or_dash, shown_text};
use crate::failure::CommandFailure;

/// Show recent changes to queues, users and other objects: who made them, when and from where
///
/// Purged, moved and deleted messages are changes, too. Temporary objects are shown only if messages
/// were deleted with them.
///
/// The list has the last changes of all nodes. log.audit_file keeps all of them. With a profile, a user
/// who is no administrator sees those in its virtual hosts.
#[derive(Args)]
pub struct ChangesOptions {
    /// Only changes in this virtual host [default: all]
    #[arg(long, value_name = "NAME")]
    vhost: Option<String>,
    /// Only changes whose object, user or action contains this text
    #[arg(long, value_name = "TEXT")]
    name: Option<String>,
    /// Show at most this many changes
    #[arg(long, value_name = "CHANGES", default_value_t = 20)]
    limit: usize,
    #[command(flatten)]
    watch: WatchOption,
    #[command(flatten)]
    server: ServerOptions,
}

const COLUMNS: [&str; 6] = ["time", "user", "address", "action", "name", "details"];

pub fn changes(options: &ChangesOptions) -> Result<(), CommandFailure> {
    options.watch.run(|| {
        let mut changes = read(&options.server)?;
        if options.vhost.is_some() {
            changes.retain(|change| change.vhost == options.vhost);
        }
        if let Some(text) = &options.name {
            changes.retain(|change| is_about(change, text));
        }
        let total = changes.len();
        let last = changes.split_off(total.saturating_sub(options.limit));
        if options.server.is_json() {
            print_json(&to_json(&last));
            return Ok(());
        }
        let mut lines = vec![row(&COLUMNS)];
        lines.extend(last.iter().map(cells));
        table(&lines);
        say!("{} of {}", last.len(), count(total as u64, "change"));
        Ok(())
    })
}

/// The oldest change is the first. Warns of the nodes whose changes are missing.
fn read(server: &ServerOptions) -> Result<Vec<AuditRow>, CommandFailure> {
    if let Some(profile) = server.profile()
        && let Some((mut rows, warnings)) = server
            .remote_server(&profile)?
            .get::<Vec<AuditRow>>("/troika/changes")?
    {
        super::warn(&warnings);
        rows.reverse();
        return Ok(rows);
    }
    let found = server.ask(&question::read_audit())?;
    super::warn(&found.result.warnings());
    Ok(found.rows)
}

fn is_about(change: &AuditRow, text: &str) -> bool {
    let fields = [
        Some(&change.name),
        change.user.as_ref(),
        Some(&change.action),
    ];
    let mut fields = fields.into_iter().flatten();
    fields.any(|field| field.contains(text))
}

/// Those of the [`COLUMNS`].
fn cells(change: &AuditRow) -> Vec<String> {
    vec![
        shown_text(&change.time),
        shown_text(&author(change)),
        shown_or_dash(change.address.as_ref()),
        shown_text(&change.action),
        shown_text(&change.name),
        details(change),
    ]
}

/// There is no user on the server's machine, or in its configuration.
fn author(change: &AuditRow) -> String {
    let name = change.user.as_ref().unwrap_or(&change.way);
    match &change.backend {
        Some(backend) => format!("{name} ({backend})"),
        None => name.clone(),
    }
}

/// The virtual host unless it is the default one, what was set, how many messages were affected, and why the change was
/// refused.
fn details(change: &AuditRow) -> String {
    let refused = change.refused.as_deref();
    let vhost = change.vhost.as_deref().filter(|it| *it != DEFAULT_VHOST);
    let parts = [
        vhost.map(|vhost| format!("in {}", shown_text(vhost))),
        change.value.as_ref().map(shown),
        change.messages.map(|messages| count(messages, "message")),
        refused.map(|reason| format!("refused: {}", shown_text(reason))),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}
