//! `troika damage`: what damage to the data directory has cost.

use api::answer::DamageSummary;
use api::question;
use clap::Subcommand;
use terminal::say::say;

use super::ServerOptions;
use super::cluster::note_one_node;
use super::output::shown_text;
use crate::failure::CommandFailure;

/// Show which messages damage to the disk has cost, or end that alarm
#[derive(Subcommand)]
pub enum DamageVerb {
    /// Show the queues that have lost messages on this node, and the files with the damaged bytes
    Show,
    /// End the alarm on this node; the files stay until you delete them
    Acknowledge,
}

pub fn report_damage(verb: DamageVerb, server: &ServerOptions) -> Result<(), CommandFailure> {
    let (question, last_line) = match verb {
        DamageVerb::Show => (
            question::damage(),
            "check the disk; `troika damage acknowledge` ends the alarm",
        ),
        DamageVerb::Acknowledge => (
            question::acknowledge_damage(),
            "this is acknowledged; the files stay until you delete them",
        ),
    };
    let summary = server.ask_printing_result(&question)?;
    note_one_node("damage report", server);
    if server.is_json() {
        return Ok(());
    }
    if summary.queues.is_empty() && summary.notes.is_empty() {
        say!("this node has no damage to report");
    } else {
        print(&summary);
        say!("{last_line}");
    }
    Ok(())
}

fn print(summary: &DamageSummary) {
    for queue in &summary.queues {
        let place = match (queue.name.as_str(), queue.vhost.as_str()) {
            ("", _) => "unknown queues".to_owned(),
            (kind, "") => kind.to_owned(),
            (name, vhost) => format!("{name} in {vhost}"),
        };
        say!("{}: {} set aside", shown_text(&place), queue.messages);
    }
    for note in &summary.notes {
        say!("note: {}", shown_text(note));
    }
    for file in &summary.files {
        say!("kept: {}", shown_text(file));
    }
}
