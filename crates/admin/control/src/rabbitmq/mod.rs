//! RabbitMQ's administration: its names, texts and JSON for what the broker core does.
//!
//! - [`objects`], [`clients`]: queues, connections and others as rows of [`api::rabbitmq`], and
//!   [`lists`] of them. [`stats`]: their counters of messages.
//! - [`definitions`]: import and export of everything that is declared.
//! - [`policy`]: policies and their definitions. [`limits`]: those of virtual hosts.
//! - [`users`]: users and permissions. [`parameters`]: parameters.
//! - `replicas`: the members of a cluster as replicas and mirrors.
//! - [`tls`]: the TLS fields of connections.
//! - [`message`]: properties and bodies as JSON. [`arguments`]: field tables as JSON. [`pid`]: process ids.
//! - [`terms`]: values as RabbitMQ prints them in its error texts.

pub mod arguments;
pub mod binding_key;
pub mod clients;
pub mod definitions;
pub mod limits;
pub mod lists;
pub mod message;
pub mod objects;
pub mod parameters;
pub mod pid;
pub mod policy;
pub(crate) mod policy_keys;
mod replicas;
pub mod stats;
pub mod terms;
pub mod tls;
pub mod users;
pub mod without_effect;

use api::names::DEFAULT_VHOST;
use api::rabbitmq::RabbitEnvironment;
use config::{ListenerName, ServerConfig};

/// The settings that RabbitMQ has, too, with its names.
pub fn environment(config: &ServerConfig) -> RabbitEnvironment {
    let amqp = &config.amqp;
    let mechanisms = amqp.auth_mechanisms.iter().map(|one| one.name().to_owned());
    RabbitEnvironment {
        anonymous_login_user: amqp.anonymous_login_user.clone(),
        auth_mechanisms: mechanisms.collect(),
        channel_max: amqp.channel_max.into(),
        default_vhost: DEFAULT_VHOST.to_owned(),
        frame_max: amqp.frame_max.into(),
        handshake_timeout: amqp.handshake_timeout,
        heartbeat: amqp.heartbeat.into(),
        max_message_size: amqp.max_message_size,
        proxy_protocol: config
            .listeners
            .proxy_protocol
            .contains(&ListenerName::Amqp),
    }
}

#[cfg(test)]
mod tests {
    use broker::topology::Topology;

    use api::names::{DEFAULT_VHOST, EXCHANGE_TYPES};

    #[test]
    fn the_command_lines_know_the_names_of_the_broker() {
        assert_eq!(DEFAULT_VHOST, Topology::DEFAULT_NAMESPACE);
        assert!(declarations::rabbitmq::exchange_kind::exchange_type_names().eq(EXCHANGE_TYPES));
    }
}
