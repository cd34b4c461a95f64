//! `troika group`: RocketMQ's consumer groups.

use api::object_request::{GroupReset, GroupStart};
use api::request::{ChangeRequest, ShownObject};
use clap::{Args, Subcommand};

use super::ServerOptions;
use super::changes::PausedObject;
use super::list::{ListFilter, list_objects};
use super::messages::time;
use super::show::{ShowOptions, show};
use super::vhost::VhostOption;
use crate::failure::CommandFailure;

/// Show or change RocketMQ consumer groups, or reset their offsets
#[derive(Subcommand)]
pub enum GroupVerb {
    /// Show the topics of a group, its lag and its members
    Show(ShowOptions),
    /// List groups with their lag
    List(ListFilter),
    /// Create a group, or change how often its messages are retried
    #[command(alias = "create")]
    Declare {
        name: String,
        /// Dead-letter a message after this many retries; remoting push consumers use their own
        /// maxReconsumeTimes [default: unchanged, or 16]
        #[arg(long, value_name = "COUNT")]
        retries: Option<u32>,
        /// Give gRPC consumers the messages of a queue in order [default: unchanged, or false]
        #[arg(long, value_name = "BOOL", hide_possible_values = true)]
        ordered: Option<bool>,
        #[command(flatten)]
        place: VhostOption,
    },
    /// Delete a group with its offsets; its dead letters stay
    Delete {
        name: String,
        /// Refuse if the group has connected members
        #[arg(long)]
        if_unused: bool,
        #[command(flatten)]
        place: VhostOption,
    },
    /// Reset a group's offsets in a topic
    Reset(ResetOptions),
    /// Hold back the deliveries to a group; producers and other groups go on
    Pause(PausedObject),
    /// Let the deliveries to a paused group go on
    Resume(PausedObject),
}

#[derive(Args)]
pub struct ResetOptions {
    group: String,
    topic: String,
    /// first: all stored messages again; next: skip all; or those since a time: 10min,
    /// 2026-01-31T12:00:00Z
    #[arg(long, value_name = "START", value_parser = start)]
    to: GroupStart,
    #[command(flatten)]
    place: VhostOption,
}

fn start(text: &str) -> Result<GroupStart, String> {
    match text {
        "first" => Ok(GroupStart::First),
        "next" => Ok(GroupStart::Next),
        other => time(other)
            .map(GroupStart::Time)
            .map_err(|reason| format!("{reason}; next skips all messages, and first repeats all")),
    }
}

pub fn change_group(verb: GroupVerb, server: &ServerOptions) -> Result<(), CommandFailure> {
    match verb {
        GroupVerb::Show(options) => show(ShownObject::Group, options, server),
        GroupVerb::List(filter) => list_objects("groups", &filter, server),
        GroupVerb::Declare {
            name,
            retries,
            ordered,
            place: VhostOption { vhost },
        } => server.change(ChangeRequest::DeclareGroup {
            vhost,
            name,
            retries,
            ordered,
        }),
        GroupVerb::Delete {
            name,
            if_unused,
            place: VhostOption { vhost },
        } => server.change(ChangeRequest::DeleteGroup {
            vhost,
            name,
            if_unused,
        }),
        GroupVerb::Pause(object) => server.change(object.group(true)),
        GroupVerb::Resume(object) => server.change(object.group(false)),
        GroupVerb::Reset(options) => {
            let reset = GroupReset {
                vhost: options.place.vhost,
                group: options.group,
                topic: options.topic,
                start: options.to,
            };
            server.change(ChangeRequest::ResetGroup(reset))
        }
    }
}
