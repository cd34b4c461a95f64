//! `troika mqtt`: sessions, subscriptions and retained messages.

use api::json::to_json;
use api::mqtt::{DeletedMqttObject, MQTT_SCHEME, MqttDeletion, ShownMqttSession};
use api::request::ChangeRequest;
use clap::{Args, Subcommand};
use terminal::say::say;

use super::ServerOptions;
use super::list::{self, ListFilter, list_objects};
use super::messages::print_message;
use super::output::shown;
use crate::failure::CommandFailure;

/// List, show or delete MQTT's sessions, subscriptions and retained messages
#[derive(Subcommand)]
pub enum MqttVerb {
    #[command(subcommand)]
    Session(MqttSessionVerb),
    #[command(subcommand)]
    Subscription(MqttSubscriptionVerb),
    #[command(subcommand)]
    Retained(RetainedVerb),
}

/// List, show or delete sessions
#[derive(Subcommand)]
pub enum MqttSessionVerb {
    /// List the sessions that have an expiry or a subscription
    List(ListFilter),
    /// Show a session with its subscriptions
    Show {
        client_id: String,
        #[command(flatten)]
        place: MqttPlace,
    },
    /// Delete a session with its subscriptions and messages, and disconnect its client
    Delete {
        client_id: String,
        #[command(flatten)]
        place: MqttPlace,
    },
}

/// List or delete subscriptions
#[derive(Subcommand)]
pub enum MqttSubscriptionVerb {
    /// List subscriptions
    List(ListFilter),
    /// Delete a subscription, and disconnect its client
    Delete {
        client_id: String,
        /// As in the list
        filter: String,
        #[command(flatten)]
        place: MqttPlace,
    },
}

/// List, show or delete retained messages
#[derive(Subcommand)]
pub enum RetainedVerb {
    /// List the topics that have a retained message
    List(ListFilter),
    /// Show the retained message of a topic
    Show {
        topic: String,
        /// Truncate the body to this size
        #[arg(long, value_name = "BYTES", default_value_t = 1024)]
        body_bytes: usize,
        #[command(flatten)]
        place: MqttPlace,
    },
    /// Delete retained messages; subscribers get no message about it
    Delete {
        /// A topic, or a filter with + and #
        filter: String,
        #[command(flatten)]
        place: MqttPlace,
    },
}

#[derive(Args)]
pub struct MqttPlace {
    /// The virtual host of the object [default: mqtt.vhost]
    #[arg(long, value_name = "NAME")]
    vhost: Option<String>,
}

impl MqttPlace {
    fn vhost(&self, server: &ServerOptions) -> Result<String, CommandFailure> {
        mqtt_vhost(self.vhost.clone(), server)
    }

    fn deletion(
        &self,
        object: DeletedMqttObject,
        server: &ServerOptions,
    ) -> Result<ChangeRequest, CommandFailure> {
        let vhost = self.vhost(server)?;
        Ok(ChangeRequest::DeleteMqtt(MqttDeletion { vhost, object }))
    }
}

/// Where a message is sent.
#[derive(Args)]
pub struct DestinationVhost {
    /// The virtual host of the destination [default: /, or mqtt.vhost for mqtt://TOPIC]
    #[arg(long, value_name = "NAME")]
    vhost: Option<String>,
}

impl DestinationVhost {
    pub(super) fn of(
        self,
        destination: &str,
        server: &ServerOptions,
    ) -> Result<String, CommandFailure> {
        match destination.starts_with(MQTT_SCHEME) {
            true => mqtt_vhost(self.vhost, server),
            false => Ok(self.vhost.unwrap_or_else(|| "/".to_owned())),
        }
    }
}

/// The chosen virtual host, or else that of the server's MQTT clients.
pub(super) fn mqtt_vhost(
    chosen: Option<String>,
    server: &ServerOptions,
) -> Result<String, CommandFailure> {
    chosen.map_or_else(|| Ok(server.ask(&api::mqtt::usual_vhost())?.result), Ok)
}

pub fn mqtt(verb: MqttVerb, server: &ServerOptions) -> Result<(), CommandFailure> {
    match verb {
        MqttVerb::Session(verb) => session(verb, server),
        MqttVerb::Subscription(verb) => subscription(verb, server),
        MqttVerb::Retained(verb) => retained(verb, server),
    }
}

fn session(verb: MqttSessionVerb, server: &ServerOptions) -> Result<(), CommandFailure> {
    match verb {
        MqttSessionVerb::List(filter) => list_objects("mqtt-sessions", &filter, server),
        MqttSessionVerb::Show { client_id, place } => {
            let question = api::mqtt::show_session(place.vhost(server)?, client_id);
            let found = server.ask_printing_result(&question)?;
            if !server.is_json() {
                print_session(&found);
            }
            Ok(())
        }
        MqttSessionVerb::Delete { client_id, place } => {
            let deletion = place.deletion(DeletedMqttObject::Session { client_id }, server)?;
            server.change_messages("deleted", deletion)
        }
    }
}

fn subscription(verb: MqttSubscriptionVerb, server: &ServerOptions) -> Result<(), CommandFailure> {
    match verb {
        MqttSubscriptionVerb::List(filter) => list_objects("mqtt-subscriptions", &filter, server),
        MqttSubscriptionVerb::Delete {
            client_id,
            filter,
            place,
        } => {
            let deletion = place.deletion(
                DeletedMqttObject::Subscription { client_id, filter },
                server,
            )?;
            server.change(deletion)
        }
    }
}

fn retained(verb: RetainedVerb, server: &ServerOptions) -> Result<(), CommandFailure> {
    match verb {
        RetainedVerb::List(filter) => list_objects("retained-messages", &filter, server),
        RetainedVerb::Show {
            topic,
            body_bytes,
            place,
        } => {
            let question = api::mqtt::show_retained(place.vhost(server)?, topic, body_bytes);
            let message = server.ask_printing_result(&question)?;
            if !server.is_json() {
                print_message(&message, server.format());
            }
            Ok(())
        }
        RetainedVerb::Delete { filter, place } => {
            let deletion = place.deletion(DeletedMqttObject::Retained { filter }, server)?;
            server.change_messages("deleted", deletion)
        }
    }
}

fn print_session(found: &ShownMqttSession) {
    for (field, value) in to_json(&found.session).as_object().into_iter().flatten() {
        say!("{}: {}", field.replace('_', " "), shown(value));
    }
    // The first column is the client id.
    let columns = &list::columns("mqtt-subscriptions")[1..];
    list::print_below(columns, &found.subscriptions);
}
