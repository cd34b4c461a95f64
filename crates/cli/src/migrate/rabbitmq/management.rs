//! RabbitMQ's management API. It is only read.

use std::collections::BTreeMap;
use std::io::BufReader;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use ureq::Agent;

use crate::failure::CommandFailure;
use crate::migrate::source::MoveName;
use crate::migrate::url::SourceAccess;
use crate::output::shown_text;
use crate::remote::{basic_authorization, http_agent};

const ANSWER_BYTES_MAX: u64 = 256 << 20;

/// The numbers are samples, and are absent for a few seconds after the declaration.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct SampledQueue {
    pub vhost: String,
    pub name: String,
    #[serde(rename = "type")]
    pub kind: String,
    pub exclusive: bool,
    pub auto_delete: bool,
    pub arguments: Value,
    /// Ready or unacknowledged.
    pub messages: Option<u64>,
    /// Dead letters that wait for their target.
    pub messages_dlx: Option<u64>,
    pub messages_delayed: Option<u64>,
    pub message_bytes: Option<u64>,
    pub consumers: Option<u64>,
    pub message_stats: SampledCounters,
}

impl SampledQueue {
    pub fn is_stream(&self) -> bool {
        self.kind == "stream"
    }
}

/// They begin anew when the source restarts.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct SampledCounters {
    pub publish: u64,
    pub ack: u64,
    pub publish_details: SampledRate,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct SampledRate {
    /// Per second.
    pub rate: f64,
}

pub(super) type SampledQueues = BTreeMap<MoveName, SampledQueue>;

#[derive(Deserialize)]
pub(super) struct SourceOverview {
    pub rabbitmq_version: String,
    #[serde(default)]
    pub listeners: Vec<SourceListener>,
}

#[derive(Deserialize)]
pub(super) struct SourceListener {
    pub protocol: String,
    pub port: u16,
}

#[derive(Deserialize)]
pub(super) struct SampledExchange {
    pub vhost: String,
    pub name: String,
    #[serde(default)]
    pub messages_delayed: u64,
}

pub(super) struct SourceManagement {
    pub access: SourceAccess,
    agent: Agent,
}

impl SourceManagement {
    pub fn new(access: SourceAccess) -> Result<SourceManagement, CommandFailure> {
        let agent = http_agent(access.ca.as_deref())?;
        Ok(SourceManagement { access, agent })
    }

    pub fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, CommandFailure> {
        let (url, place) = (&self.access.url, self.access.url.place());
        let request = self.agent.get(format!("{place}/api/{path}"));
        let authorization = basic_authorization(&url.user, self.access.password()?);
        let response = request.header("authorization", authorization).call();
        let response = response.map_err(|error| CommandFailure {
            text: format!("no management API answers at {place}: {error}"),
            exit_code: CommandFailure::UNREACHABLE,
        })?;
        let reason = match response.status().as_u16() {
            200 => {
                let body = response.into_body().into_with_config();
                let body = BufReader::new(body.limit(ANSWER_BYTES_MAX).reader());
                match serde_json::from_reader(body) {
                    Ok(answer) => return Ok(answer),
                    Err(error) => format!("the answer to /api/{path} cannot be read: {error}"),
                }
            }
            401 | 403 => "the password is wrong, or the user is no administrator".to_owned(),
            404 => "this is not RabbitMQ's management API".to_owned(),
            status => format!("/api/{path} has answered with status {status}"),
        };
        Err(format!("{url}: {}", shown_text(&reason)).into())
    }

    pub fn queues(&self) -> Result<SampledQueues, CommandFailure> {
        // Without the option, a source that collects no statistics gives no lengths.
        let queues: Vec<SampledQueue> = self.get("queues?enable_queue_totals=true")?;
        let named = queues.into_iter().map(|queue| {
            let (vhost, name) = (queue.vhost.clone(), queue.name.clone());
            (MoveName { vhost, name }, queue)
        });
        Ok(named.collect())
    }
}
