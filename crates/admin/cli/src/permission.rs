//! `troika permission`: what users may do in virtual hosts.

use api::answer::RightsRow;
use api::json::to_json;
use api::request::{ChangeRequest, PermissionChange, TopicPermissionChange};
use api::{fields, question};
use clap::Subcommand;
use terminal::say::{printable, say};
use terminal::table::{row, table};

use super::ServerOptions;
use super::list::{ListFilter, cells, list_objects};
use super::output::count;
use super::vhost::VhostOption;
use crate::failure::CommandFailure;

const RIGHTS: [&str; 6] = fields!(RightsRow: kind, name, configure, write, read, keys);

/// Set, delete or list the permissions of users of a running server
#[derive(Subcommand)]
pub enum PermissionVerb {
    /// Give a user access to a virtual host, and to the resources whose names match
    ///
    /// Each pattern is a regular expression that matches anywhere in a name; an empty one matches
    /// nothing. The default exchange is named amq.default.
    Set {
        user: String,
        /// Names that the user may declare and delete
        configure: String,
        /// Names that the user may publish to
        write: String,
        /// Names that the user may consume from
        read: String,
        #[command(flatten)]
        place: VhostOption,
    },
    /// Revoke a user's access to a virtual host; its connections stay open without permissions
    Delete {
        user: String,
        #[command(flatten)]
        place: VhostOption,
    },
    /// Show what a user may do with each queue, exchange and topic
    Show {
        user: String,
        /// Only objects whose name contains this text
        #[arg(long, value_name = "TEXT")]
        name: Option<String>,
        #[command(flatten)]
        place: VhostOption,
    },
    /// List permissions
    List(ListFilter),
    /// Restrict the routing keys that a user may use with a topic exchange
    ///
    /// JMS topics are routing keys of amq.topic. {username} and {vhost} in a pattern stand for the
    /// names of the user and the virtual host.
    SetTopic {
        user: String,
        exchange: String,
        /// Keys that the user may publish with
        write: String,
        /// Keys that the user may bind queues with
        read: String,
        #[command(flatten)]
        place: VhostOption,
    },
    /// Permit all routing keys again
    DeleteTopic {
        user: String,
        /// [default: all exchanges]
        exchange: Option<String>,
        #[command(flatten)]
        place: VhostOption,
    },
    /// List the restrictions of routing keys
    ListTopic(ListFilter),
}

pub fn change_permission(
    verb: PermissionVerb,
    server: &ServerOptions,
) -> Result<(), CommandFailure> {
    let change = match verb {
        PermissionVerb::List(filter) => return list_objects("permissions", &filter, server),
        PermissionVerb::ListTopic(filter) => {
            return list_objects("topic-permissions", &filter, server);
        }
        PermissionVerb::Show {
            user,
            name,
            place: VhostOption { vhost },
        } => return show_rights(vhost, user, name, server),
        PermissionVerb::Set {
            user,
            configure,
            write,
            read,
            place: VhostOption { vhost },
        } => ChangeRequest::SetPermission(PermissionChange {
            vhost,
            user,
            configure,
            write,
            read,
        }),
        PermissionVerb::Delete {
            user,
            place: VhostOption { vhost },
        } => ChangeRequest::DeletePermission { vhost, user },
        PermissionVerb::SetTopic {
            user,
            exchange,
            write,
            read,
            place: VhostOption { vhost },
        } => ChangeRequest::SetTopicPermission(TopicPermissionChange {
            vhost,
            user,
            exchange,
            write,
            read,
        }),
        PermissionVerb::DeleteTopic {
            user,
            exchange,
            place: VhostOption { vhost },
        } => ChangeRequest::DeleteTopicPermission {
            vhost,
            user,
            exchange,
        },
    };
    server.change(change)
}

fn show_rights(
    vhost: String,
    user: String,
    name: Option<String>,
    server: &ServerOptions,
) -> Result<(), CommandFailure> {
    let [shown_user, shown_vhost] = [&user, &vhost].map(|name| printable(name, &[]));
    let rights = server.ask_printing_rows(&question::rights(vhost, user, name))?;
    if server.is_json() {
        return Ok(());
    }
    if !rights.result.may_enter {
        say!(
            "user {shown_user} has no access to virtual host {shown_vhost}: `troika permission set` \
             grants it"
        );
        return Ok(());
    }
    let mut lines = vec![row(&RIGHTS)];
    lines.extend(
        rights
            .rows
            .iter()
            .map(|right| cells(&to_json(right), &RIGHTS)),
    );
    table(&lines);
    say!("{}", count(rights.rows.len() as u64, "object"));
    Ok(())
}
