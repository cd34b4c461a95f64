//! `troika memory`: who holds the memory of the server.

use api::answer::{HeldMemory, HoldingConnection};
use api::question;
use clap::Args;
use terminal::say::say;
use terminal::table::{row, table_below};

use super::ServerOptions;
use super::disk::size;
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
        let process = report.process_bytes.map_or("unknown".to_owned(), size);
        let limit = report.limit_bytes.map_or("none".to_owned(), size);
        say!("process: {process}, limit: {limit}");
        for (title, list) in [
            ("kind", &report.kinds),
            ("user", &report.users),
            ("vhost", &report.vhosts),
        ] {
            let mut rows = vec![row(&[title, "size"])];
            rows.extend(list.iter().map(cells));
            table_below(&rows);
        }
        let mut rows = vec![row(&CONNECTION_COLUMNS)];
        rows.extend(report.connections.iter().map(connection_cells));
        table_below(&rows);
        Ok(())
    })
}

fn cells(held: &HeldMemory) -> Vec<String> {
    let name = Some(&held.name).filter(|it| !it.is_empty());
    vec![shown_or_dash(name), size(held.bytes)]
}

fn connection_cells(it: &HoldingConnection) -> Vec<String> {
    let texts = [&it.id, &it.protocol, &it.address, &it.user];
    let mut cells = Vec::from(texts.map(|text| shown_text(text)));
    cells.extend([shown_or_dash(it.vhost.as_ref()), size(it.bytes)]);
    cells
}
