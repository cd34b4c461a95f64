//! `troika policy`: set and delete policies.

use std::time::Duration;

use api::answer::{PolicyPreview, PreviewedNames};
use api::question::{self, NoRow, Question};
use api::request::{ChangeRequest, PolicyChange};
use clap::{Args, Subcommand};
use terminal::say::say;

use super::ServerOptions;
use super::list::{ListFilter, list_objects};
use super::output::{count, shown_text};
use super::vhost::VhostOption;
use crate::failure::CommandFailure;

/// Set, delete or list the policies of a running server
#[derive(Subcommand)]
pub enum PolicyVerb {
    /// Create or replace a policy: options for all queues or exchanges whose names match
    Set(PolicyFields),
    /// Delete a policy; its objects revert to their declared options
    Delete {
        name: String,
        /// An operator policy
        #[arg(long)]
        operator: bool,
        /// Only print the queues and exchanges to which it applies, and how many messages would be lost
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        place: VhostOption,
    },
    /// List policies; `troika list operator-policies` shows the others
    List(ListFilter),
}

#[derive(Args)]
pub struct PolicyFields {
    name: String,
    /// A regular expression that matches anywhere in a name
    pattern: String,
    /// Options in JSON, with the names of RabbitMQ: '{"max-length": 1000}'
    definition: String,
    /// Only the matching policy with the highest priority applies [default: unchanged, or 0]
    #[arg(long, allow_negative_numbers = true)]
    priority: Option<i64>,
    /// all, queues, classic_queues, quorum_queues, streams or exchanges [default: unchanged, or all]
    #[arg(long, value_name = "KIND")]
    apply_to: Option<String>,
    /// Set an operator policy: users cannot override its limits
    #[arg(long)]
    operator: bool,
    /// Only print the queues and exchanges to which it would apply, those to which it would not any
    /// more, and how many messages would be lost
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    place: VhostOption,
}

pub fn change_policy(verb: PolicyVerb, server: &ServerOptions) -> Result<(), CommandFailure> {
    let change = match verb {
        PolicyVerb::Set(fields) => {
            let definition = serde_json::from_str(&fields.definition);
            let policy = PolicyChange {
                name: fields.name,
                pattern: fields.pattern,
                apply_to: fields.apply_to,
                definition: definition
                    .map_err(|error| format!("the definition is not a JSON object: {error}"))?,
                priority: fields.priority,
            };
            let (vhost, operator) = (fields.place.vhost, fields.operator);
            if fields.dry_run {
                let request = question::preview_policy(vhost, operator, policy);
                return preview(server, &request);
            }
            ChangeRequest::SetPolicy {
                vhost,
                operator,
                policy,
            }
        }
        PolicyVerb::Delete {
            name,
            operator,
            dry_run,
            place: VhostOption { vhost },
        } => {
            if dry_run {
                let request = question::preview_policy_deletion(vhost, operator, name);
                return preview(server, &request);
            }
            ChangeRequest::DeletePolicy {
                vhost,
                operator,
                name,
            }
        }
        PolicyVerb::List(filter) => return list_objects("policies", &filter, server),
    };
    server.change(change)
}

/// Prints what a change would do.
fn preview(
    server: &ServerOptions,
    request: &Question<NoRow, PolicyPreview>,
) -> Result<(), CommandFailure> {
    let found = server.ask_printing_result(request)?;
    super::warn(&found.warnings);
    if !server.is_json() {
        print_reach(&found);
        print_losses(&found);
    }
    Ok(())
}

fn print_reach(found: &PolicyPreview) {
    let PolicyPreview {
        no_longer,
        displaced,
        ..
    } = found;
    for (kind, objects) in [("queues", &found.queues), ("exchanges", &found.exchanges)] {
        match listed(objects) {
            None => say!("{kind}: 0"),
            Some(names) => say!("{kind}: {names}"),
        }
    }
    for (kind, objects) in [
        ("queues", &no_longer.queues),
        ("exchanges", &no_longer.exchanges),
    ] {
        if let Some(names) = listed(objects) {
            say!("{kind} to which it no longer applies: {names}");
        }
    }
    for (kind, others) in [
        ("queues", &displaced.queues),
        ("exchanges", &displaced.exchanges),
    ] {
        for other in others {
            let (policy, names) = (shown_text(&other.policy), listed(&other.objects));
            say!(
                "{kind} that lose all options of policy {policy}: {}",
                names.unwrap_or_default()
            );
        }
    }
}

fn print_losses(found: &PolicyPreview) {
    for end in &found.dead_ends {
        let (target, names) = (shown_text(&end.text), listed(&end.queues));
        say!(
            "dead letters go to {target}; queues: {}",
            names.unwrap_or_default()
        );
    }
    let excess = &found.excess;
    let (messages, dead_letters) = (excess.messages, excess.dead_lettered);
    if messages > 0 {
        let kept = match dead_letters {
            0 => String::new(),
            some => format!("; dead letters: {some}"),
        };
        let messages = count(messages, "message");
        say!("above the new limits, dropped at once: {messages}{kept}");
    }
    match excess.waiting_dead_letters {
        0 => {}
        waiting => say!(
            "waiting for their target, and no longer kept: {}",
            count(waiting, "dead letter")
        ),
    }
    match excess.shortened_streams {
        0 => {}
        streams => say!(
            "{} would delete old messages earlier",
            count(streams, "stream")
        ),
    }
    let expiring = &found.expiring;
    if let Some(names) = listed(&expiring.queues) {
        let messages = count(expiring.messages, "message");
        let after = Duration::from_millis(expiring.after_ms.unwrap_or(0));
        let after = humantime::format_duration(after);
        say!("unused queues, deleted after {after} with {messages}: {names}");
    }
}

/// The number and the names of objects; `None` if there are none.
fn listed(objects: &PreviewedNames) -> Option<String> {
    let (total, names) = (objects.count, &objects.names);
    let rest = match total > names.len() {
        true => " and others",
        false => "",
    };
    (total > 0).then(|| format!("{total}: {}{rest}", shown_text(&names.join(","))))
}
