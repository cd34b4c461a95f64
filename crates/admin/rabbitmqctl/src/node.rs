//! Commands that ask whether the node runs, and what it is.

use std::thread;
use std::time::{Duration, Instant};

use serde::Serialize;

use super::call::Call;
use super::failure::CtlError;
use super::options::{SwitchKind, switch};
use super::output::Answer;
use super::runtime::unit;
use super::status::{cluster_status, status};
use super::verbs::{CtlVerb, verb};

pub(super) static VERBS: [CtlVerb; 5] = [
    verb("ping", "[--timeout <timeout>]", |call| {
        call.status()?;
        Ok(Answer::Text("Ping succeeded".to_owned()))
    })
    .banner_from(|call| {
        let timeout = call.options.number("timeout").unwrap_or(60) * 1000;
        format!(
            "Asking whether {} answers, for at most {timeout} ms ...",
            call.node()
        )
    }),
    verb("version", "", |_| {
        let version = config::RABBITMQ_VERSION;
        Ok(Answer::report(version, &CtlVersion { version }))
    }),
    verb("await_startup", "[--timeout <timeout>]", await_startup),
    verb("status", "[--unit <unit>] [--timeout <timeout>]", status)
        .switches(&[switch("unit", SwitchKind::Text)])
        .checked(|call| unit(call).map(drop))
        .banner("Status of node {node} ..."),
    verb("cluster_status", "[--timeout <timeout>]", cluster_status)
        .banner("Cluster status of node {node} ..."),
];

/// How often the server is asked.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// For a node that looks for its cluster. A script may start the other nodes only when this command has returned.
const FORMATION_WAIT: Duration = Duration::from_secs(5);
const STARTUP_MAX_S: i64 = 300;

fn await_startup(call: &Call) -> Result<Answer, CtlError> {
    let seconds = call.options.number("timeout").unwrap_or(STARTUP_MAX_S);
    let limit = Instant::now() + Duration::from_secs(seconds.try_into().unwrap_or(0));
    let mut answered = None;
    loop {
        match call.anew().status() {
            Ok(status)
                if status.cluster.iter().any(|it| it.progress.is_some())
                    && answered.get_or_insert_with(Instant::now).elapsed() < FORMATION_WAIT
                    && Instant::now() < limit =>
            {
                thread::sleep(RETRY_INTERVAL);
            }
            Ok(_) => return Ok(Answer::Done),
            Err(error) if Instant::now() >= limit => return Err(error),
            Err(_) => thread::sleep(RETRY_INTERVAL),
        }
    }
}

#[derive(Serialize)]
struct CtlVersion {
    version: &'static str,
}
