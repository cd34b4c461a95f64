//! `troika status`: what a running server is, and what it has done.

use std::time::Duration;

use api::answer::{ProtocolRow, ServerStatus};
use api::question;
use api::request::ControlRequest;
use clap::Args;
use terminal::say::say;
use terminal::table::{row, table_below};

use super::ServerOptions;
use super::cluster::role_line;
use super::diagnosis::{print_findings, print_last_alarms, print_limits_met};
use super::disk::disk_line;
use super::output::{WatchOption, print_json, shown_text};
use crate::failure::CommandFailure;

/// Show a server's health, alarms and message totals
#[derive(Args)]
pub struct StatusOptions {
    #[command(flatten)]
    watch: WatchOption,
    #[command(flatten)]
    server: ServerOptions,
}

const COLUMNS: [&str; 7] = [
    "protocol",
    "published",
    "confirmed",
    "delivered",
    "redelivered",
    "acknowledged",
    "unroutable",
];

pub fn status(options: &StatusOptions) -> Result<(), CommandFailure> {
    let server = &options.server;
    options.watch.run(|| {
        if server.is_json() {
            let (_, mut status) = server.call(&ControlRequest::Status)?;
            (_, status["diagnosis"]) = server.call(&ControlRequest::Diagnose)?;
            print_json(&status);
        } else {
            let status = server.ask(&question::status())?.result;
            let diagnosis = server.ask(&question::diagnose())?.result;
            print_status(&status);
            print_last_alarms(&diagnosis);
            print_limits_met(&diagnosis);
            print_findings(&diagnosis);
        }
        Ok(())
    })
}

fn print_status(status: &ServerStatus) {
    say!(
        "Troika {} is running: process {}, for {}, in {}",
        shown_text(&status.version),
        status.process,
        humantime::format_duration(Duration::from_secs(status.seconds)),
        shown_text(&status.data_dir)
    );
    if let Some(cluster) = &status.cluster {
        say!("{}", role_line(cluster));
    }
    say!("{}", ports_line(status));
    if let Some(disk) = &status.disk {
        say!("{}", disk_line(disk));
    }
    match status.last_backup {
        Some(backup) => {
            let age = humantime::format_duration(Duration::from_secs(backup.age_seconds));
            say!("last backup: {age} ago");
        }
        None => say!("last backup: none"),
    }
    if let Some(rates) = status.rates {
        say!(
            "per second: {:.1} published, {:.1} delivered, {:.1} unroutable, {:.1} redelivered",
            rates.published,
            rates.delivered,
            rates.unroutable,
            rates.redelivered
        );
    }
    if status.lacks_totals {
        say!("totals: unknown, because no leader has answered");
        return print_dialects(status);
    }
    let totals = [
        ("connections", status.connections),
        ("vhosts", status.vhosts),
        ("queues", status.queues),
        ("exchanges", status.exchanges),
        ("topics", status.topics),
        ("bindings", status.bindings),
        ("groups", status.groups),
        ("users", status.users),
    ];
    let totals = totals.map(|(name, total)| format!("{name}: {total}"));
    say!("{}", totals.join(", "));
    let mut rows = vec![row(&COLUMNS)];
    rows.extend(status.protocols.iter().map(cells));
    table_below(&rows);
    print_dialects(status);
}

fn print_dialects(status: &ServerStatus) {
    let dialects = status.listeners.iter().filter_map(|listener| {
        let dialect = shown_text(listener.stomp_dialect.as_ref()?);
        Some(format!("{dialect} at port {}", listener.port))
    });
    let mut dialects = Vec::from_iter(dialects);
    // A listener has an entry for each address.
    dialects.dedup();
    if !dialects.is_empty() {
        say!("dialects of STOMP: {}", dialects.join(", "));
    }
}

/// Each port of a server once, as `name=port`.
pub fn ports_line(status: &ServerStatus) -> String {
    let listeners = status.listeners.iter();
    let mut ports =
        Vec::from_iter(listeners.map(|it| format!("{}={}", shown_text(&it.name), it.port)));
    ports.dedup();
    format!("ports: {}", ports.join(" "))
}

/// Those of the [`COLUMNS`].
fn cells(protocol: &ProtocolRow) -> Vec<String> {
    let counters = [
        protocol.published,
        protocol.confirmed,
        protocol.delivered,
        protocol.redelivered,
        protocol.acknowledged,
        protocol.returned + protocol.dropped,
    ];
    let mut cells = vec![shown_text(&protocol.name)];
    cells.extend(counters.map(|counter| counter.to_string()));
    cells
}
