//! `troika memory`: who holds the memory of each node.

use api::answer::{HeldMemory, HoldingConnection, MemoryHolders};
use api::question;
use clap::Args;
use terminal::say::say;
use terminal::table::{row, table_below};

use super::ServerOptions;
use super::disk::{owner_cells, size};
use super::output::{WatchOption, shown_or_dash, shown_text};
use crate::failure::CommandFailure;

/// Show which users, virtual hosts and connections hold the most memory
#[derive(Args)]
pub struct MemoryOptions {
    #[command(flatten)]
    watch: WatchOption,
    #[command(flatten)]
    server: ServerOptions,
}

const CONNECTION_COLUMNS: [&str; 6] =
    ["connection", "protocol", "address", "user", "vhost", "size"];

pub fn memory(options: &MemoryOptions) -> Result<(), CommandFailure> {
    options.watch.run(|| {
        let report = options.server.ask_printing_result(&question::memory())?;
        if options.server.is_json() {
            return Ok(());
        }
        // A single node lists no nodes.
        if report.nodes.is_empty() {
            print_holders(&report.holders);
        }
        for (at, node) in report.nodes.iter().enumerate() {
            let gap = if at == 0 { "" } else { "\n" };
            let role = if node.is_leader { ", the leader" } else { "" };
            say!("{gap}node {}{role}", shown_text(&node.name));
            print_holders(&node.holders);
        }
        for node in &report.silent_nodes {
            say!("\nnode {} {}", shown_text(&node.name), node.reason.text());
        }
        Ok(())
    })
}

fn print_holders(holders: &MemoryHolders) {
    let process = holders.process_bytes.map_or("unknown".to_owned(), size);
    let limit = holders.limit_bytes.map_or("none".to_owned(), size);
    say!("process: {process}, limit: {limit}");
    if let Some(alarm) = &holders.alarm {
        say!("alarm: {}", shown_text(&alarm.text));
        for step in &alarm.next_steps {
            say!("advice: {}", step.text());
        }
    }
    if !holders.queues.is_empty() {
        let mut rows = vec![row(&["non-durable", "vhost", "name", "size"])];
        rows.extend(holders.queues.iter().map(owner_cells));
        table_below(&rows);
    }
    for (title, list) in [
        ("kind", &holders.kinds),
        ("user", &holders.users),
        ("vhost", &holders.vhosts),
    ] {
        let mut rows = vec![row(&[title, "size"])];
        rows.extend(list.iter().map(cells));
        table_below(&rows);
    }
    let mut rows = vec![row(&CONNECTION_COLUMNS)];
    rows.extend(holders.connections.iter().map(connection_cells));
    table_below(&rows);
}

fn cells(held: &HeldMemory) -> Vec<String> {
    let name = Some(&held.name).filter(|it| !it.is_empty());
    vec![shown_or_dash(name), size(held.bytes)]
}

fn connection_cells(it: &HoldingConnection) -> Vec<String> {
    vec![
        shown_text(&it.id),
        shown_text(&it.protocol),
        shown_or_dash(Some(&it.address).filter(|address| !address.is_empty())),
        shown_text(&it.user),
        shown_or_dash(it.vhost.as_ref()),
        size(it.bytes),
    ]
}
