//! `troika queue`, `exchange`, `topic` and `connection`: look at an object of a running server, or
//! change it.

use std::collections::BTreeMap;

use api::answer::ConnectionRow;
use api::names::EXCHANGE_TYPES;
use api::object_request::{NewExchange, TopicDeclaration};
use api::question;
use api::request::{ChangeRequest, ListRequest, ListedObjects, ShownObject};
use clap::builder::PossibleValuesParser;
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use terminal::say::say;

use super::ServerOptions;
use super::consent::ConsentOption;
use super::dead_letters::{PaceOptions, Transfer};
use super::explain::header;
use super::list::{ListFilter, list_objects};
use super::messages::{PeekOptions, SelectionOptions, peek, purge};
use super::output::{OutputFormat, count, named, print_json};
use super::replay::{self, ReplayOptions};
use super::show::{ShowOptions, show};
use super::vhost::VhostOption;
use crate::failure::CommandFailure;

/// Show or change a queue of a running server
#[derive(Subcommand)]
pub enum QueueVerb {
    /// Show all fields, bindings and consumers
    Show(ShowOptions),
    /// List queues
    List(ListFilter),
    /// Create a durable queue
    #[command(alias = "create")]
    Declare {
        /// The name of the queue
        name: String,
        /// An AMQP argument, such as x-queue-type=quorum or x-max-length=1000
        #[arg(long = "argument", value_name = "NAME=VALUE", value_parser = header)]
        arguments: Vec<(String, Value)>,
        #[command(flatten)]
        place: VhostOption,
    },
    /// Delete a queue with its messages
    Delete {
        name: String,
        /// Refuse if the queue has consumers
        #[arg(long)]
        if_unused: bool,
        /// Refuse if messages wait in the queue; those that consumers hold do not count
        #[arg(long)]
        if_empty: bool,
        #[command(flatten)]
        consent: ConsentOption,
        #[command(flatten)]
        place: VhostOption,
    },
    /// Show messages without consuming them
    Peek(PeekOptions),
    /// Remove messages that no consumer holds: all, or those that match
    Purge {
        name: String,
        #[command(flatten)]
        selection: SelectionOptions,
        #[command(flatten)]
        consent: ConsentOption,
        #[command(flatten)]
        place: VhostOption,
    },
    /// Move messages that no consumer holds to the end of another queue: all, or those that match
    Move {
        from: String,
        to: String,
        #[command(flatten)]
        selection: SelectionOptions,
        #[command(flatten)]
        pace: PaceOptions,
        #[command(flatten)]
        place: VhostOption,
    },
    /// Hold back the deliveries of a queue, a stream or a subscription; producers go on
    Pause(PausedObject),
    /// Let the deliveries of a paused queue go on
    Resume(PausedObject),
    /// Store copies of settled messages again. The queue needs the policy key `history`
    Replay(ReplayOptions),
    /// List the replays that run, and the last ones that have ended
    Replays {
        /// Only in this virtual host [default: all]
        #[arg(long, value_name = "NAME")]
        vhost: Option<String>,
    },
    /// Stop a replay. The copies that it has stored stay
    CancelReplay {
        /// The number of the replay, as `troika queue replays` shows it
        number: u64,
    },
}

#[derive(Args)]
pub struct PausedObject {
    name: String,
    #[command(flatten)]
    place: VhostOption,
}

impl PausedObject {
    fn queue(self, paused: bool) -> ChangeRequest {
        let (vhost, name) = (self.place.vhost, self.name);
        ChangeRequest::PauseQueue {
            vhost,
            name,
            paused,
        }
    }

    pub(super) fn group(self, paused: bool) -> ChangeRequest {
        let (vhost, name) = (self.place.vhost, self.name);
        ChangeRequest::PauseGroup {
            vhost,
            name,
            paused,
        }
    }
}

/// Show or change an exchange of a running server
#[derive(Subcommand)]
pub enum ExchangeVerb {
    /// Show all fields and bindings
    Show(ShowOptions),
    /// List exchanges
    List(ListFilter),
    /// Create a durable exchange
    #[command(alias = "create")]
    Declare(ExchangeOptions),
    /// Delete an exchange with its bindings
    Delete {
        name: String,
        /// Refuse if the exchange has bindings to queues or other exchanges
        #[arg(long)]
        if_unused: bool,
        /// Delete an x-delayed-message exchange even if it holds messages. They are lost, unless it
        /// is declared again before they are due
        #[arg(long)]
        discard_delayed: bool,
        #[command(flatten)]
        place: VhostOption,
    },
}

#[derive(Args)]
pub struct ExchangeOptions {
    name: String,
    /// The exchange type
    #[arg(long = "type", value_name = "TYPE", value_parser = PossibleValuesParser::new(EXCHANGE_TYPES))]
    kind: String,
    /// Delete it when its last binding is removed
    #[arg(long)]
    auto_delete: bool,
    /// Accept messages from other exchanges only, not from clients
    #[arg(long)]
    internal: bool,
    /// Send messages that match no binding to this exchange
    #[arg(long, value_name = "EXCHANGE")]
    alternate: Option<String>,
    /// An AMQP argument, such as x-delayed-type=direct
    #[arg(long = "argument", value_name = "NAME=VALUE", value_parser = header)]
    arguments: Vec<(String, Value)>,
    #[command(flatten)]
    place: VhostOption,
}

/// Show or change a topic of a running server
#[derive(Subcommand)]
pub enum TopicVerb {
    /// Show all fields, queues, bindings and the lag of each group
    Show(ShowOptions),
    /// List topics
    List(ListFilter),
    /// Create a RocketMQ topic, or change its number of queues
    #[command(alias = "create")]
    Declare {
        name: String,
        /// Number of queues; more of them let more consumers of a group work at the same time [default:
        /// unchanged, or 8]
        #[arg(long)]
        queues: Option<u32>,
        /// Remove queues even if they hold messages; consumers will not receive those
        #[arg(long)]
        hide_messages: bool,
        #[command(flatten)]
        place: VhostOption,
    },
    /// Delete a RocketMQ topic with its messages
    Delete {
        name: String,
        /// Refuse if the topic has bindings, or connected consumers
        #[arg(long)]
        if_unused: bool,
        #[command(flatten)]
        consent: ConsentOption,
        #[command(flatten)]
        place: VhostOption,
    },
}

/// Show or close a connection of a running server
#[derive(Subcommand)]
pub enum ConnectionVerb {
    /// Show all fields, channels and consumers
    Show(ShowOptions),
    /// List connections
    List(ListFilter),
    /// Close a connection, or all connections of a user; most clients reconnect
    Close {
        /// The id in `troika list connections`
        #[arg(required_unless_present = "user")]
        id: Option<String>,
        /// Close all connections of this user
        #[arg(long, value_name = "NAME", conflicts_with = "id")]
        user: Option<String>,
        /// The reason, which is sent to the client and written to the server's log
        #[arg(long, default_value = "closed by the operator")]
        reason: String,
    },
}

pub fn change_queue(verb: QueueVerb, server: &ServerOptions) -> Result<(), CommandFailure> {
    match verb {
        QueueVerb::Show(options) => show(ShownObject::Queue, options, server),
        QueueVerb::List(filter) => list_objects("queues", &filter, server),
        QueueVerb::Declare {
            name,
            arguments,
            place: VhostOption { vhost },
        } => server.change(ChangeRequest::DeclareQueue {
            vhost,
            name,
            arguments: arguments.into_iter().collect(),
        }),
        QueueVerb::Delete {
            name,
            if_unused,
            if_empty,
            consent,
            place: VhostOption { vhost },
        } => {
            consent.require_for_queue(server, "Delete", &vhost, &name)?;
            let deletion = ChangeRequest::DeleteQueue {
                vhost,
                name,
                if_unused,
                if_empty,
            };
            server.change_messages("deleted", deletion)
        }
        QueueVerb::Peek(options) => peek(options, server),
        QueueVerb::Pause(object) => server.change(object.queue(true)),
        QueueVerb::Resume(object) => server.change(object.queue(false)),
        QueueVerb::Replay(options) => replay::replay(&options, server),
        QueueVerb::Replays { vhost } => replay::list(vhost, server),
        QueueVerb::CancelReplay { number } => replay::cancel(number, server),
        QueueVerb::Purge {
            name,
            selection,
            consent,
            place,
        } => purge(name, &selection, &consent, place, server),
        QueueVerb::Move {
            from,
            to,
            selection,
            pace,
            place: VhostOption { vhost },
        } => {
            let messages = selection.messages(vhost, from);
            let transfer = Transfer {
                server,
                pace: &pace,
            };
            let totals = transfer.run("moved", messages, |messages| {
                question::move_messages(messages, to.clone())
            })?;
            totals.finish("moved", server.format())
        }
    }
}

pub fn change_exchange(verb: ExchangeVerb, server: &ServerOptions) -> Result<(), CommandFailure> {
    match verb {
        ExchangeVerb::Show(options) => show(ShownObject::Exchange, options, server),
        ExchangeVerb::List(filter) => list_objects("exchanges", &filter, server),
        ExchangeVerb::Declare(options) => {
            let alternate = options.alternate.map(Value::from);
            let alternate = alternate.map(|name| ("alternate-exchange".to_owned(), name));
            let declaration = NewExchange {
                vhost: options.place.vhost,
                name: options.name,
                kind: options.kind,
                auto_delete: options.auto_delete,
                internal: options.internal,
                arguments: options.arguments.into_iter().chain(alternate).collect(),
            };
            let change = ChangeRequest::DeclareExchange(declaration);
            server.change(change)
        }
        ExchangeVerb::Delete {
            name,
            if_unused,
            discard_delayed,
            place: VhostOption { vhost },
        } => {
            let change = ChangeRequest::DeleteExchange {
                vhost,
                name,
                if_unused,
                discard_delayed,
            };
            match discard_delayed {
                true => server.change_messages("discarded", change),
                false => server.change(change),
            }
        }
    }
}

pub fn change_topic(verb: TopicVerb, server: &ServerOptions) -> Result<(), CommandFailure> {
    match verb {
        TopicVerb::Show(options) => show(ShownObject::Topic, options, server),
        TopicVerb::List(filter) => list_objects("topics", &filter, server),
        TopicVerb::Declare {
            name,
            queues,
            hide_messages,
            place: VhostOption { vhost },
        } => server.change(ChangeRequest::DeclareTopic(TopicDeclaration {
            vhost,
            name,
            queues,
            hide_messages,
        })),
        TopicVerb::Delete {
            name,
            if_unused,
            consent,
            place: VhostOption { vhost },
        } => {
            consent.require(server, || {
                let shown = server.ask(&question::show_topic(vhost.clone(), name.clone()))?;
                let messages = count(shown.result.topic.messages.unwrap_or(0), "message");
                let topic = named("topic", &name, &vhost);
                Ok(format!("Delete {topic}, which has {messages}?"))
            })?;
            server.change(ChangeRequest::DeleteTopic {
                vhost,
                name,
                if_unused,
            })
        }
    }
}

pub fn change_connection(
    verb: ConnectionVerb,
    server: &ServerOptions,
) -> Result<(), CommandFailure> {
    match verb {
        ConnectionVerb::Show(options) => show(ShownObject::Connection, options, server),
        ConnectionVerb::List(filter) => list_objects("connections", &filter, server),
        ConnectionVerb::Close {
            id: Some(id),
            reason,
            ..
        } => server.change(ChangeRequest::CloseConnection { id, reason }),
        ConnectionVerb::Close {
            id: None,
            user,
            reason,
        } => close_all(&user.unwrap_or_default(), &reason, server),
    }
}

fn close_all(user: &str, reason: &str, server: &ServerOptions) -> Result<(), CommandFailure> {
    let closed = close_each(
        || connections_of(user, server),
        |id| {
            let (id, reason) = (id.to_owned(), reason.to_owned());
            server
                .result_of(ChangeRequest::CloseConnection { id, reason })
                .map(drop)
        },
    )?;
    let ClosedConnections { count, failure } = closed;
    match server.format() {
        OutputFormat::Json => print_json(&json!({ "user": user, "closed": count })),
        OutputFormat::Table | OutputFormat::Wide => say!("closed connections: {count}"),
    }
    failure.map_or(Ok(()), Err)
}

struct ClosedConnections {
    count: u64,
    /// Why one of the others is still open.
    failure: Option<CommandFailure>,
}

/// Closes what `list` returns. A refusal means nothing if the connection has ended meanwhile.
fn close_each(
    list: impl Fn() -> Result<Vec<String>, CommandFailure>,
    close: impl Fn(&str) -> Result<(), CommandFailure>,
) -> Result<ClosedConnections, CommandFailure> {
    let mut count = 0;
    let mut refused = BTreeMap::new();
    for id in list()? {
        match close(&id) {
            Ok(()) => count += 1,
            Err(failure) if failure.exit_code == CommandFailure::UNREACHABLE => {
                return Err(failure);
            }
            Err(failure) => {
                refused.insert(id, failure);
            }
        }
    }
    let open = match refused.is_empty() {
        true => Vec::new(),
        false => list()?,
    };
    let failure = open.iter().find_map(|id| refused.remove(id));
    Ok(ClosedConnections { count, failure })
}

/// Their ids.
fn connections_of(user: &str, server: &ServerOptions) -> Result<Vec<String>, CommandFailure> {
    let connections = server.ask(&question::list::<ConnectionRow>(ListRequest {
        name: Some(user.to_owned()),
        ..ListRequest::all(ListedObjects::Connections)
    }))?;
    let own = connections.rows.into_iter().filter(|one| one.user == user);
    Ok(own.map(|one| one.id).collect())
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    #[test]
    fn only_connections_that_are_gone_count_as_closed() {
        let closed = |refused: &'static str, stays: bool| {
            let open = RefCell::new(vec!["a".to_owned(), "b".to_owned()]);
            let close = |id: &str| {
                if id != refused || !stays {
                    open.borrow_mut().retain(|other| other != id);
                }
                match id == refused {
                    true => Err(CommandFailure::from("refused".to_owned())),
                    false => Ok(()),
                }
            };
            let closed = close_each(|| Ok(open.borrow().clone()), close);
            let ClosedConnections { count, failure } = closed.ok().unwrap();
            (count, failure.map(|failure| failure.text))
        };
        assert_eq!(closed("", false), (2, None));
        assert_eq!(closed("a", true), (1, Some("refused".to_owned())));
        assert_eq!(closed("a", false), (1, None), "it had ended by itself");
    }
}
