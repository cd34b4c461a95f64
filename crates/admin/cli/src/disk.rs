//! `troika disk`: what the disk of each node holds, and whose messages take the most space.

use api::answer::{DiskOwner, DiskState, DiskStatus, NodeDisk, VhostDisk};
use api::question;
use clap::Args;
use terminal::table::{row, table, table_below};

use super::ServerOptions;
use super::cluster::note_one_node;
use super::output::{WatchOption, shown_or_dash, shown_text};
use crate::failure::CommandFailure;

/// Show what the disks hold, and whose messages take the most space
#[derive(Args)]
pub struct DiskOptions {
    #[command(flatten)]
    watch: WatchOption,
    #[command(flatten)]
    server: ServerOptions,
}

pub fn disk(options: &DiskOptions) -> Result<(), CommandFailure> {
    options.watch.run(|| {
        let report = options.server.ask_printing_result(&question::disk())?;
        // Only the leader has all messages of non-durable queues.
        note_one_node("list of owners", &options.server);
        if options.server.is_json() {
            return Ok(());
        }
        let parts = DiskStatus::default().parts().map(|(name, _)| name);
        let mut nodes = vec![row(&[&["node"][..], &parts, &["state"]].concat())];
        nodes.extend(report.nodes.iter().map(node_cells));
        table(&nodes);
        let mut owners = vec![row(&["owner", "vhost", "name", "size"])];
        owners.extend(report.owners.iter().map(owner_cells));
        table_below(&owners);
        if report.vhosts.len() > 1 || report.vhosts.iter().any(|it| it.limit_bytes.is_some()) {
            let mut vhosts = vec![row(&["vhost", "size", "limit", "state"])];
            vhosts.extend(report.vhosts.iter().map(vhost_cells));
            table_below(&vhosts);
        }
        Ok(())
    })
}

/// For `troika status`.
pub(super) fn disk_line(disk: &DiskStatus) -> String {
    let parts = (disk.parts()).map(|(name, bytes)| format!("{} {name}", size(bytes)));
    let limit = limited(disk).map(|who| format!("; its speed {who}"));
    format!("disk: {}{}", parts.join(", "), limit.unwrap_or_default())
}

fn limited(disk: &DiskStatus) -> Option<&'static str> {
    match (disk.limits_publishers, disk.limits_consumers) {
        (true, true) => Some("limits publishers and consumers"),
        (true, false) => Some("limits publishers"),
        (false, true) => Some("limits consumers"),
        (false, false) => None,
    }
}

fn node_cells(node: &NodeDisk) -> Vec<String> {
    let mut cells = vec![shown_text(node.name.as_deref().unwrap_or("this"))];
    let parts = node.disk.unwrap_or_default().parts();
    cells.extend(parts.map(|(_, bytes)| node.disk.map_or("-".to_owned(), |_| size(bytes))));
    let state = node.disk.map_or("unknown", |disk| match disk.state {
        DiskState::Alarm => "alarm",
        DiskState::NearlyFull => "nearly full",
        DiskState::Ok if disk.slows_publishers => "slows publishers",
        DiskState::Ok => limited(&disk).unwrap_or("ok"),
    });
    cells.push(state.to_owned());
    cells
}

pub(super) fn owner_cells(owner: &DiskOwner) -> Vec<String> {
    vec![
        owner.kind.name().to_owned(),
        shown_or_dash(owner.vhost.as_ref()),
        shown_or_dash(owner.name.as_ref()),
        size(owner.bytes),
    ]
}

fn vhost_cells(vhost: &VhostDisk) -> Vec<String> {
    let limit = vhost.limit_bytes.map_or("-".to_owned(), size);
    let state = if vhost.is_full { "full" } else { "ok" };
    vec![
        shown_text(&vhost.name),
        size(vhost.bytes),
        limit,
        state.to_owned(),
    ]
}

pub(super) fn size(bytes: u64) -> String {
    match bytes {
        0..1_000_000 => format!("{} kB", bytes.div_ceil(1000)),
        1_000_000..1_000_000_000 => format!("{:.1} MB", bytes as f64 / 1e6),
        _ => format!("{:.1} GB", bytes as f64 / 1e9),
    }
}
