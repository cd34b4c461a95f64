//! Holds a broker's boot lines back until a name server lists it.
//!
//! A name server may start later, so the broker waits for one that it cannot reach. But if all of them refuse its
//! address, only their operator can help, and the start fails. A member of a cluster keeps running: the others need it.
//!
//! A thread asks the control socket, which also answers for the leader of a cluster. A slave is listed only when it
//! has a copy, and its master may be started later. So its boot line waits only briefly. That of a held broker
//! does not wait.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use api::answer::{BrokerListing, Diagnosis, FindingCode};
use api::client::ControlClient;
use api::question;
use config::{ListenerName, ServerConfig};
use troika::broker_search::namesakes;

use super::log_files::LogCopy;
use crate::serve;

/// A start fails when all name servers have refused the broker for this long.
const REFUSED_TIME_MAX: Duration = Duration::from_secs(3);
const SLAVE_WAIT_MAX: Duration = Duration::from_secs(5);
/// The pause between two questions doubles from the first to the second.
const PAUSES: [Duration; 2] = [Duration::from_millis(10), Duration::from_millis(250)];

/// Runs the server, and calls `boot` with its addresses when clients can find it.
pub(super) fn serve_and_boot(
    config: &ServerConfig,
    copy: &Arc<LogCopy>,
    boot: impl Fn(&ServerConfig, &[(ListenerName, SocketAddr)]) + Copy + Send + 'static,
) -> Result<(), String> {
    let failure = Arc::new(OnceLock::new());
    let (parts, log) = (troika::server_parts(), Arc::clone(&copy.log));
    serve::serve_with_log(config, parts, log, &|addresses, server| {
        let copy = Arc::clone(copy);
        let boot = move |config: &ServerConfig, addresses: &[(ListenerName, SocketAddr)]| {
            copy.start();
            boot(config, addresses)
        };
        if config.rocketmq.name_servers.is_empty() {
            return boot(config, addresses);
        }
        let (config, addresses) = (config.clone(), addresses.to_vec());
        let failure = Arc::clone(&failure);
        let wait = move || match wait_until_listed(&config) {
            Ok(()) => boot(&config, &addresses),
            Err(why) => {
                failure.get_or_init(|| why);
                server.stop();
            }
        };
        if let Err(error) = thread::Builder::new().name("listing".into()).spawn(wait) {
            tracing::warn!("the boot line will not be printed: {error}");
        }
    })?;
    failure.get().cloned().map_or(Ok(()), Err)
}

fn wait_until_listed(config: &ServerConfig) -> Result<(), String> {
    if config.replication.is_slave() {
        wait_as_slave(config);
        return Ok(());
    }
    let began = Instant::now();
    let (mut pause, mut refused_since, mut logged) = (PAUSES[0], None, String::new());
    loop {
        thread::sleep(pause);
        pause = PAUSES[1].min(2 * pause);
        let Some(diagnosis) = diagnose(&config.data_dir.0) else {
            continue;
        };
        if diagnosis
            .findings
            .iter()
            .any(|it| it.code == FindingCode::Held)
        {
            return Ok(());
        }
        let faults = diagnosis
            .findings
            .iter()
            .filter(|it| it.code == FindingCode::NameServerFault);
        let faults = Vec::from_iter(faults.map(|it| &*it.text));
        match diagnosis.listing {
            Some(BrokerListing::Listed) => return Ok(()),
            // The other brokers of its group may be started only after this line.
            None if config.cluster.iter().any(|it| it.group.is_some())
                && began.elapsed() >= SLAVE_WAIT_MAX =>
            {
                return Ok(());
            }
            Some(BrokerListing::Refused) if config.cluster.is_none() => {
                if refused_since.get_or_insert_with(Instant::now).elapsed() >= REFUSED_TIME_MAX {
                    return Err(faults.join("\n"));
                }
            }
            Some(BrokerListing::Refused | BrokerListing::Unlisted) | None => refused_since = None,
        }
        // The log has the fault of each name server already. The last finding sums them up.
        if let Some(summary) = faults.last().filter(|it| **it != logged) {
            tracing::warn!("{summary}");
            logged = (*summary).to_owned();
        }
    }
}

fn wait_as_slave(config: &ServerConfig) {
    let (end, id) = (
        Instant::now() + SLAVE_WAIT_MAX,
        config.replication.file_id(),
    );
    let is_own = |(listed, at): &(i64, SocketAddr)| {
        at.port() == config.listeners.remoting && [0, id.into()].contains(listed)
    };
    while Instant::now() < end && !namesakes(config).0.iter().any(is_own) {
        thread::sleep(PAUSES[1]);
    }
}

/// `None` while the server does not answer.
fn diagnose(data_dir: &Path) -> Option<Diagnosis> {
    let mut client = ControlClient::connect(data_dir).ok()?;
    Some(client.ask(&question::diagnose()).ok()?.result)
}
