//! The state of a server in one file, to find a fault. It has no messages and no passwords, but names
//! and addresses. Without a leader, it has no queues and no connections.

use std::time::SystemTime;

use serde::Serialize;
use serde_json::Value;

use crate::answer::{
    AuditRow, CertificateRow, ConnectionRow, Diagnosis, Finding, QueueRow, ServerStatus,
    SettingRow, VhostRow,
};
use crate::client::ControlClientError;
use crate::field;
use crate::question::{self, Question, TypedAnswer};
use crate::request::{ControlRequest, ListRequest, ListedObjects};

/// Queues of each virtual host, and connections.
const REPORTED_MAX: usize = 100;

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ServerReport {
    /// In the format of RFC 3339.
    pub created: String,
    pub status: ServerStatus,
    pub diagnosis: Diagnosis,
    pub settings: Vec<SettingRow>,
    pub certificates: Vec<CertificateRow>,
    pub queues: Vec<LongestQueues>,
    /// The first ones.
    pub connections: Vec<ConnectionRow>,
    pub changes: Vec<AuditRow>,
    pub log: Vec<String>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LongestQueues {
    pub vhost: String,
    pub longest: Vec<QueueRow>,
}

/// Returns the rows and the result of a request.
type CallServer<'a, E> = &'a dyn Fn(&ControlRequest) -> Result<(Vec<Value>, Value), E>;

/// `call` asks the server: for the HTTP API, or for a command.
pub fn create_report<E: From<ControlClientError>>(
    call: CallServer<'_, E>,
) -> Result<ServerReport, E> {
    let first = |what| ListRequest {
        limit: Some(REPORTED_MAX),
        ..ListRequest::all(what)
    };
    let status = ask(call, question::status())?.result;
    let cluster = status.cluster.as_ref();
    let (mut vhosts, mut queues, mut connections) = (Vec::new(), Vec::new(), Vec::new());
    if cluster.is_none_or(|cluster| cluster.outage().is_none()) {
        vhosts = ask(call, question::all::<VhostRow>())?.rows;
        connections = ask(call, question::list(first(ListedObjects::Connections)))?.rows;
    }
    for vhost in vhosts {
        let longest = question::list(ListRequest {
            vhost: Some(vhost.name.clone()),
            sort: Some(format!("-{}", field!(QueueRow, ready))),
            ..first(ListedObjects::Queues)
        });
        queues.push(LongestQueues {
            vhost: vhost.name,
            longest: ask(call, longest)?.rows,
        });
    }
    let log = ask(call, question::read_log(0))?.rows;
    let mut diagnosis = ask(call, question::diagnose())?.result;
    diagnosis.findings.iter_mut().for_each(Finding::remove_body);
    Ok(ServerReport {
        created: humantime::format_rfc3339_seconds(SystemTime::now()).to_string(),
        status,
        diagnosis,
        settings: ask(call, question::all())?.rows,
        certificates: ask(call, question::all())?.rows,
        queues,
        connections,
        changes: ask(call, question::read_audit())?.rows,
        log: log.into_iter().map(|row| row.line).collect(),
    })
}

fn ask<Row, Done, E: From<ControlClientError>>(
    call: CallServer<'_, E>,
    question: Question<Row, Done>,
) -> Result<TypedAnswer<Row, Done>, E> {
    let (rows, result) = call(&question.request)?;
    Ok(question.read(rows, result)?)
}
