//! Starts and ends the network that lets ActiveMQ and this broker act as one. One shovel defines it for the server.
//!
//! It *shares* until a cutover *gathers*: then the durable subscriptions move here for good.

use std::thread::sleep;
use std::time::{Duration, Instant};

use api::bridge::{BridgeAction, BridgeKind, BridgeRow, BridgeState};
use api::question;
use api::request::ParameterValue;
use cli::ServerOptions;
use cli::failure::CommandFailure;
use cli::output::{count, shown_text};
use notations::migration::{MODE_KEY, NETWORK};
use serde_json::{Value, json};
use terminal::say::complain;

use super::inventory::BrokerInventory;
use super::jolokia::JolokiaClient;
use crate::plan::moves::Migration;
use crate::plan::survey::SourceSurvey;
use crate::shovels::{POLL, bridges};
use crate::source::Rehearsal;

/// The key of a move's detail which says that the migration has a network.
pub(super) const IS_JOINED: &str = "is_joined";
/// How long a start waits for the bridge, and an abort for the messages that it has to send.
const WAIT_MAX: Duration = Duration::from_secs(15);

fn definition(server: &ServerOptions, vhost: &str) -> Result<Option<Value>, CommandFailure> {
    let is_it =
        |it: &BridgeRow| (it.kind, &*it.vhost, &*it.name) == (BridgeKind::Shovel, vhost, NETWORK);
    Ok(bridges(server)?
        .into_iter()
        .find(is_it)
        .and_then(|it| it.definition))
}

fn change(action: BridgeAction, vhost: &str, server: &ServerOptions) -> Result<(), CommandFailure> {
    server.ask(&question::change(action.of(
        BridgeKind::Shovel,
        vhost,
        NETWORK,
    )))?;
    Ok(())
}

pub(super) fn vhost_of(migration: &Migration) -> &str {
    migration.moves.keys().next().map_or("", |it| &it.vhost)
}

fn bridge(server: &ServerOptions, vhost: &str) -> Result<Option<BridgeRow>, CommandFailure> {
    let mut rows = bridges(server)?.into_iter();
    Ok(rows.find(|it| it.kind == BridgeKind::Network && it.name == NETWORK && it.vhost == vhost))
}

/// Why nothing crosses now.
fn outage(server: &ServerOptions, vhost: &str) -> Result<Option<String>, CommandFailure> {
    Ok(match bridge(server, vhost)? {
        Some(row) if row.state == BridgeState::Running => None,
        Some(row) => Some(shown_text(
            row.reason.as_deref().unwrap_or(row.state.name()),
        )),
        None => Some("it has not started".to_owned()),
    })
}

/// What was published here, and has not reached the source's subscriptions.
fn unsent(server: &ServerOptions, vhost: &str) -> Result<Option<String>, CommandFailure> {
    if let Some(reason) = outage(server, vhost)? {
        return Ok(Some(format!("the bridge {NETWORK} does not run: {reason}")));
    }
    let links = bridge(server, vhost)?.into_iter().flat_map(|it| it.links);
    let messages: u64 = links.map(|it| it.backlog.unwrap_or(0)).sum();
    Ok((messages > 0).then(|| {
        format!(
            "{} of topics must reach the source",
            count(messages, "message")
        )
    }))
}

/// Returns the last reason of `obstacle` if it still has one after [`WAIT_MAX`].
fn wait(
    obstacle: impl Fn() -> Result<Option<String>, CommandFailure>,
) -> Result<Option<String>, CommandFailure> {
    let started = Instant::now();
    loop {
        let reason = obstacle()?;
        if reason.is_none() || started.elapsed() >= WAIT_MAX {
            return Ok(reason);
        }
        sleep(POLL / 10);
    }
}

/// A further start keeps the mode. A migration that an earlier release has started stays without a network.
pub(super) fn begin(survey: &SourceSurvey, server: &ServerOptions) -> Result<(), CommandFailure> {
    let mut joined = survey
        .moves
        .iter()
        .filter(|(_, it)| it.detail[IS_JOINED] == true);
    let Some((name, shovel)) = joined.find_map(|(name, it)| Some((name, it.shovel.as_ref().ok()?)))
    else {
        return Ok(());
    };
    let is_move = |it: &BridgeRow| {
        let detail = it.definition.as_ref().map(|it| &it["migration"]["detail"]);
        it.vhost == name.vhost && detail.is_some_and(|it| it[IS_JOINED] == true)
    };
    if !bridges(server)?.iter().any(is_move) {
        return Ok(());
    }
    let earlier = definition(server, &name.vhost)?;
    let network = json!({
        "src-protocol": "openwire",
        "src-uri": shovel["src-uri"],
        MODE_KEY: earlier.map_or("share".into(), |it| it[MODE_KEY].clone()),
        "dest-uri": shovel["dest-uri"],
        "internal": true,
        "migration": {},
    });
    change(
        BridgeAction::Set(ParameterValue(network)),
        &name.vhost,
        server,
    )?;
    match wait(|| outage(server, &name.vhost))? {
        None => Ok(()),
        Some(reason) => Err(format!(
            "the bridge {NETWORK} does not run: {reason}\nremove the cause and repeat `troika migrate start`, or abort"
        )
        .into()),
    }
}

/// Lets the network gather as soon as no moved subscription has a subscriber at the source, and the rehearsal passes.
/// Returns why a cutover must wait.
pub(super) fn gather(
    api: &JolokiaClient,
    migration: &Migration,
    rehearsal: Rehearsal<'_>,
    server: &ServerOptions,
) -> Result<Vec<String>, CommandFailure> {
    let Some(mut network) = definition(server, vhost_of(migration))? else {
        return Ok(Vec::new());
    };
    let mut obstacles = Vec::from_iter(unsent(server, vhost_of(migration))?);
    if network[MODE_KEY] == "gather" {
        return Ok(obstacles);
    }
    let subscribed = BrokerInventory::read(api)?.subscribed(api)?;
    let in_use = migration
        .moves
        .keys()
        .filter(|it| subscribed.contains(&it.name));
    obstacles.extend(in_use.map(|it| format!("{it}: its subscriber is at the source")));
    if obstacles.is_empty() {
        obstacles = rehearsal()?;
    }
    if obstacles.is_empty() {
        complain(format_args!(
            "the checks have passed, and the durable subscriptions move here for good; if this command \
             fails or is interrupted from now on, repeat it"
        ));
        network[MODE_KEY] = "gather".into();
        change(
            BridgeAction::Set(ParameterValue(network)),
            vhost_of(migration),
            server,
        )?;
        obstacles.push("the subscriptions are being moved".to_owned());
    }
    Ok(obstacles)
}

/// For an abort. Returns what the source's subscribers will miss.
pub(super) fn flush(
    migration: &Migration,
    server: &ServerOptions,
) -> Result<Option<String>, CommandFailure> {
    if definition(server, vhost_of(migration))?.is_none() {
        return Ok(None);
    }
    await_sent(server, vhost_of(migration))
}

/// Waits for the messages on their way to the source, and returns why some have not arrived.
pub(crate) fn await_sent(
    server: &ServerOptions,
    vhost: &str,
) -> Result<Option<String>, CommandFailure> {
    // The server measures the backlog four times a second.
    sleep(POLL);
    wait(|| unsent(server, vhost))
}

/// The source removes the bridge's consumers and temporary destinations when its connection ends.
pub(super) fn end(migration: &Migration, server: &ServerOptions) -> Result<(), CommandFailure> {
    match definition(server, vhost_of(migration))? {
        Some(_) => change(BridgeAction::ForceDelete, vhost_of(migration), server),
        None => Ok(()),
    }
}

/// For the status.
pub(super) fn troubles(server: &ServerOptions) -> Result<Vec<String>, CommandFailure> {
    let rows = bridges(server)?
        .into_iter()
        .filter(|it| it.name == NETWORK && it.state != BridgeState::Running);
    let lines = rows.map(|it| {
        let reason = shown_text(it.reason.as_deref().unwrap_or(it.state.name()));
        format!("messages do not cross {NETWORK}: {reason}")
    });
    Ok(lines.collect())
}
