//! What joins the brokers after a migration has lost its last queue, and with it its record.

use std::collections::BTreeSet;

use api::bridge::{BridgeAction, BridgeKind, BridgeRow};
use api::question;
use clap::ValueEnum;
use cli::ServerOptions;
use cli::failure::CommandFailure;
use cli::output::{argument, print_json};
use notations::migration::NETWORK;
use serde_json::json;
use terminal::say::{complain, say};

use crate::activemq::await_sent;
use crate::plan::consent::Objections;
use crate::plan::moves::{Migration, MigrationKey};
use crate::replies;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Remainder {
    /// The bridges for replies, with the name here of the key's virtual host.
    Replies(MigrationKey, Option<String>),
    /// The network with ActiveMQ in this virtual host. It does not know the URL of the start.
    Network(String),
}

impl Remainder {
    pub fn among(rows: Vec<BridgeRow>) -> Vec<Remainder> {
        let found = rows.iter().filter_map(|row| {
            if row.kind == BridgeKind::Shovel && row.name == NETWORK {
                return Some(Remainder::Network(row.vhost.clone()));
            }
            let key = replies::key_of(row)?;
            let vhost = key.vhost.as_ref().map(|_| row.vhost.clone());
            Some(Remainder::Replies(key, vhost))
        });
        let mut found = BTreeSet::from_iter(found);
        for migration in Migration::among(rows) {
            found.retain(|it| !it.belongs_to(&migration));
        }
        Vec::from_iter(found)
    }

    fn belongs_to(&self, migration: &Migration) -> bool {
        match self {
            Remainder::Replies(key, _) => *key == migration.key,
            Remainder::Network(vhost) => {
                migration.key.kind() == "activemq" && migration.vhosts().contains(vhost.as_str())
            }
        }
    }

    /// Whether a verb's URL, without its user, and its `--vhost` can mean it.
    pub fn matches(&self, place: Option<&str>, vhost: Option<&str>) -> bool {
        match self {
            Remainder::Replies(key, here) => {
                place.is_none_or(|it| it == key.place)
                    && (vhost.is_none() || [key.vhost.as_deref(), here.as_deref()].contains(&vhost))
            }
            Remainder::Network(here) => {
                place.is_none_or(|it| it.starts_with("activemq"))
                    && vhost.is_none_or(|it| it == here.as_str())
            }
        }
    }

    /// As the operator names it to a verb.
    pub fn name(&self) -> String {
        match self {
            Remainder::Replies(key, here) => {
                let (place, vhost) = (key.place.clone(), here.clone());
                MigrationKey { place, vhost }.to_string()
            }
            Remainder::Network(here) => format!("--vhost {}", argument(here)),
        }
    }

    /// Fails if messages have not reached the source, unless `risk` is accepted.
    pub fn end<Risk: ValueEnum + PartialEq>(
        &self,
        risk: Risk,
        accepted: &[Risk],
        server: &ServerOptions,
    ) -> Result<(), CommandFailure> {
        match self {
            Remainder::Replies(key, _) => {
                replies::flush(key, risk, accepted, server)?;
                replies::end(key, server)?;
            }
            Remainder::Network(vhost) => {
                let unsent = Vec::from_iter(await_sent(server, vhost)?);
                let mut objections = Objections::new(accepted);
                objections.add(
                    risk,
                    "subscribers at the source would miss messages",
                    &unsent,
                );
                objections.refuse("the migration goes on")?;
                let change = BridgeAction::ForceDelete.of(BridgeKind::Shovel, vhost, NETWORK);
                server.ask(&question::change(change))?;
            }
        }
        complain(format_args!(
            "warning: the migration had no queue left, so nothing was moved, and the source was not checked"
        ));
        if server.is_json() {
            print_json(&json!({ "moved": 0 }));
        } else {
            say!("the migration has ended");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_verb_means_only_the_remainder_that_it_names() {
        let key = MigrationKey::new("http://mover@old:15672", Some("/"));
        let bridges = Remainder::Replies(key, Some("blue".to_owned()));
        let network = Remainder::Network("jms".to_owned());
        for (place, vhost, expected) in [
            (None, None, [true, true]),
            (Some("http://old:15672"), Some("/"), [true, false]),
            (None, Some("blue"), [true, false]),
            (Some("http://other:15672"), None, [false, false]),
            (Some("activemq://old:8161"), None, [false, true]),
            (None, Some("jms"), [false, true]),
        ] {
            let found = [&bridges, &network].map(|it| it.matches(place, vhost));
            assert_eq!(found, expected, "{place:?} {vhost:?}");
        }
    }
}
