//! ActiveMQ as the source of a migration: each queue and each durable subscription is moved into its namesake.
//!
//! The server creates them as their JMS clients would, so nothing is imported. Users, rights and policies come from
//! `activemq.xml`.
//!
//! - `jolokia`: the HTTP API. `inventory`: what the broker holds. `place`: the OpenWire port.
//! - `topics`: what a mirror copies. `losses`: what the counters say about messages that no consumer has got.
//! - `network`: what lets both brokers act as one until the cutover.
//! - `leftovers`: what stays. `forwards`: what must not be moved back. `mqtt`: the subscriptions of its sessions.
//! - `back`: what returns after a cutover.
//!
//! Caveat: a queue or subscription without an MBean is not seen.

mod back;
mod clients;
mod forwards;
mod inventory;
mod jolokia;
mod leftovers;
mod losses;
mod mqtt;
mod network;
mod place;
mod topics;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::thread::sleep;

use api::answer::SettingRow;
use api::question;
use cli::ServerOptions;
use cli::failure::CommandFailure;
use cli::output::count;
use serde_json::{Value, json};

use crate::plan::check::CountCheck;
use crate::plan::consent::QueueRisk;
use crate::plan::gauge::{SourceGauge, SourceMeasure};
use crate::plan::leftover::Leftover;
use crate::plan::moves::{Migration, QueueMove, local_uri};
use crate::plan::name::MoveName;
use crate::plan::selection::QueueSelections;
use crate::plan::survey::{SourceSurvey, SurveyedMove};
use crate::plan::way_back::ReturnPlan;
use crate::shovels::POLL;
use crate::source::ReturnRequest;
use crate::source::url::SourceAccess;
use crate::source::{MigrationSource, Rehearsal, SurveyRequest, mirror};
use crate::verdict::clients::{ClientDetail, SourceClients};
use inventory::{BrokerInventory, HeldDestination, subscription_queue};
use jolokia::JolokiaClient;
use network::IS_JOINED;
use place::OpenwirePlace;

pub(crate) use network::await_sent;

/// The counters are current. A producer must merely have paused for this long.
const IDLE_S: u64 = 5;
const VHOST_SETTING: &str = "listeners.openwire_vhost";
const NOT_CARRIED_OVER: &str = "not carried over: users and policies, which activemq.file provides; \
                                open and prepared transactions, and the owners of message groups";
const NO_ADVISORIES: &str = "the source tells nobody of its consumers, so they get nothing that is sent here: \
                             set advisorySupport=\"true\" in its activemq.xml";
const NOT_JOINED: &str = "messages only move here: temporary destinations and non-durable subscribers \
                          get nothing from the other broker";

pub(super) struct ActivemqSource {
    api: JolokiaClient,
    awaits_scheduled: Cell<bool>,
}

impl ActivemqSource {
    pub fn new(access: SourceAccess) -> Result<ActivemqSource, CommandFailure> {
        let api = JolokiaClient::new(access)?;
        Ok(ActivemqSource {
            api,
            awaits_scheduled: Cell::new(false),
        })
    }

    /// A queue that is moved into itself never drains.
    fn openwire_place(
        &self,
        broker: &BrokerInventory,
        request: &SurveyRequest<'_>,
    ) -> Result<OpenwirePlace, CommandFailure> {
        let earlier = request.earlier.and_then(|it| it.moves.values().next());
        let earlier = earlier.and_then(|it| it.definition["src-uri"].as_str());
        let place = match request.from {
            Some(uri) => OpenwirePlace::given(uri)?,
            None => {
                OpenwirePlace::found(earlier, &self.api.access.url, &broker.transport_connectors)?
            }
        };
        let is_own_port = |port| request.own.listeners.iter().any(|it| it.port == port);
        if broker.broker_id.ends_with(&request.own.node) {
            Err(self.api.failure("it is this broker"))
        } else if place.local_port().is_some_and(is_own_port) {
            let text = "its OpenWire port is a port of this broker: give the source's with --from";
            Err(self.api.failure(text))
        } else {
            Ok(place)
        }
    }
}

impl MigrationSource for ActivemqSource {
    fn survey(&self, request: &SurveyRequest<'_>) -> Result<SourceSurvey, CommandFailure> {
        let broker = BrokerInventory::read(&self.api)?;
        if !broker.statistics_enabled {
            let text = "it counts no messages: set enableStatistics=\"true\"";
            return Err(self.api.failure(text));
        }
        let place = self.openwire_place(&broker, request)?;
        let (uri, vhost) = (
            place.exposed_uri(&self.api.access)?,
            jms_vhost(request.server)?,
        );
        let own_place = self.api.access.into.clone().filter(|it| *it != vhost);
        let vhost = own_place.clone().unwrap_or(vhost);
        let mut survey = SourceSurvey {
            product: format!("ActiveMQ {}", broker.broker_version),
            definitions: json!({ "queues": [] }),
            ..SourceSurvey::default()
        };
        if let Some(vhost) = &own_place {
            survey.definitions["vhosts"] = json!([{ "name": vhost }]);
            survey.remarks.push(format!(
                "the clients need users that work in virtual host \"{vhost}\": run `troika user add NAME --home VHOST` \
                 and `troika permission set` for each"
            ));
        }
        if request.is_mirror {
            for topic in broker.topics(&self.api)? {
                let (vhost, name) = (vhost.clone(), topic.name);
                let topic = MoveName { vhost, name };
                let surveyed = topics::surveyed(&topic, &uri, request);
                survey.moves.insert(topic, surveyed);
            }
            survey.remarks.push(topics::NOT_COPIED.to_owned());
            return Ok(survey);
        }
        // Attributes are read one by one. A delivery between two of them must not look like a purge later.
        let before = broker.destinations(&self.api, false)?;
        let held = broker.destinations(&self.api, true)?;
        let of_mqtt = mqtt_remarks(&broker, &held, request.server)?;
        let is_joined = match request.earlier {
            Some(earlier) => is_joined(earlier),
            None => !broker.is_troika(),
        };
        let moves = held.into_iter().map(|(name, mut it)| {
            it.gauge.dequeues = before.get(&name).and_then(|it| it.gauge.dequeues);
            let vhost = vhost.clone();
            let name = MoveName { vhost, name };
            let surveyed = SurveyedMove {
                gauge: it.gauge,
                shovel: shovel(&name, &it, &uri),
                problem: None,
                detail: json!({ "has_selector": it.has_selector, IS_JOINED: is_joined }),
            };
            (name, surveyed)
        });
        let scheduled = broker.scheduled(&self.api)?;
        let mut remarks = std::mem::take(&mut survey.remarks);
        remarks.push(NOT_CARRIED_OVER.to_owned());
        if !is_joined {
            remarks.push(NOT_JOINED.to_owned());
        } else if !broker.has_advisories() {
            remarks.push(NO_ADVISORIES.to_owned());
        }
        remarks.extend(of_mqtt);
        remarks.extend(left_schedules(scheduled.repeating));
        if scheduled.once > 0 {
            let due = count(scheduled.once, "scheduled message");
            remarks.push(format!("moved when due: {due}"));
        }
        Ok(SourceSurvey {
            moves: moves.collect(),
            remarks,
            ..survey
        })
    }

    fn clients(&self, detail: ClientDetail) -> Result<SourceClients, CommandFailure> {
        clients::read(&self.api, detail)
    }

    fn prepare(&self, survey: &SourceSurvey, server: &ServerOptions) -> Result<(), CommandFailure> {
        network::begin(survey, server)
    }

    fn consumed_queues(&self, migration: &Migration) -> Result<Vec<MoveName>, CommandFailure> {
        let (selections, mut consumed) = (QueueSelections::of(migration)?, Vec::new());
        if is_joined(migration) {
            for name in clients::consumed_queues(&self.api)? {
                let vhost = network::vhost_of(migration).to_owned();
                let queue = MoveName { vhost, name };
                if selections.contain(&queue)? {
                    consumed.push(queue);
                }
            }
        }
        Ok(consumed)
    }

    fn follow_delayed(&self) {
        self.awaits_scheduled.set(true);
    }

    fn gather(
        &self,
        migration: &Migration,
        rehearsal: Rehearsal<'_>,
        server: &ServerOptions,
    ) -> Result<Vec<String>, CommandFailure> {
        // A measure counts the scheduled messages only when the source has drained.
        let rehearsal = || {
            if self.awaits_scheduled.get()
                && let due @ 1.. = BrokerInventory::read(&self.api)?.scheduled(&self.api)?.once
            {
                let due = count(due, "scheduled message");
                return Ok(vec![format!("the source has {due}")]);
            }
            rehearsal()
        };
        network::gather(&self.api, migration, &rehearsal, server)
    }

    fn troubles(&self, server: &ServerOptions) -> Result<Vec<String>, CommandFailure> {
        network::troubles(server)
    }

    fn hand_over(
        &self,
        migration: &Migration,
        server: &ServerOptions,
    ) -> Result<(), CommandFailure> {
        network::end(migration, server)
    }

    fn unsent(
        &self,
        migration: &Migration,
        server: &ServerOptions,
    ) -> Result<Option<String>, CommandFailure> {
        network::flush(migration, server)
    }

    fn abandon(&self, migration: &Migration, server: &ServerOptions) -> Result<(), CommandFailure> {
        network::end(migration, server)
    }

    fn measure(
        &self,
        migration: &Migration,
        _: &ServerOptions,
    ) -> Result<SourceMeasure, CommandFailure> {
        let broker = BrokerInventory::read(&self.api)?;
        let mut held = broker.destinations(&self.api, false)?;
        let of_added = |added: &str| subscription_queue(added, added);
        let moves = migration.moves.iter();
        let read = Vec::from_iter(
            moves.map(|(name, it)| it.added().map_or_else(|| name.name.clone(), of_added)),
        );
        // The MBean of a subscription is replaced whenever a link connects or leaves.
        if read.iter().any(|name| !held.contains_key(name)) {
            sleep(POLL / 5);
            held.extend(BrokerInventory::read(&self.api)?.destinations(&self.api, false)?);
        }
        let is_drained = read
            .iter()
            .all(|name| (held.get(name)).is_none_or(|it| it.gauge.backlog == Some(0)));
        let mut delayed = Vec::new();
        // The list of all jobs is expensive for the source.
        if is_drained && let due @ 1.. = broker.scheduled(&self.api)?.once {
            let due = count(due, "scheduled message");
            delayed.push(format!("the source has {due}"));
        }
        let vhost = migration.moves.keys().next().map_or("", |it| &it.vhost);
        let is_joined = is_joined(migration);
        let gauges = held.into_iter().map(|(name, mut it)| {
            // The network creates the queues of consumers here, and has moved the messages of an empty one.
            it.gauge.is_movable &= !is_joined || it.topic.is_some() || it.gauge.backlog != Some(0);
            let vhost = vhost.to_owned();
            (MoveName { vhost, name }, it.gauge)
        });
        Ok(SourceMeasure {
            delayed,
            ..mirror::measure(migration, gauges.collect(), of_added)
        })
    }

    fn lag_s(&self) -> u64 {
        IDLE_S
    }

    fn check(&self, it: &QueueMove, gauge: Option<&SourceGauge>) -> CountCheck {
        let mut baseline = it.record.baseline;
        // After a restart, the backlog includes the messages that the selector does not match.
        if it.record.detail["has_selector"] == true {
            baseline.backlog = 0;
        }
        let mut losses = gauge.and_then(|now| losses::losses(it.moved, baseline, now));
        // The network is a further consumer at the source. A subscription has no counter of losses.
        if it.record.detail[IS_JOINED] == true {
            baseline.consumers += 1;
            losses = losses.or(it.definition["src-topic"].is_string().then_some(0));
        }
        CountCheck::of(it.moved, baseline, gauge).with_losses(losses)
    }

    fn leftovers(&self, _: &Migration) -> Result<Vec<Leftover>, CommandFailure> {
        leftovers::read(&self.api)
    }

    fn home_vhost(&self, server: &ServerOptions) -> Result<Option<String>, CommandFailure> {
        jms_vhost(server).map(Some)
    }

    fn plan_return(&self, request: &ReturnRequest<'_>) -> Result<ReturnPlan, CommandFailure> {
        let broker = BrokerInventory::read(&self.api)?;
        let uri = self
            .openwire_place(&broker, &request.reach)?
            .exposed_uri(&self.api.access)?;
        let held = broker.destinations(&self.api, false)?;
        Ok(ReturnPlan {
            product: format!("ActiveMQ {}", broker.broker_version),
            ..back::plan(request.queues, &held, |queue| {
                shovel(queue, &HeldDestination::default(), &uri)
            })
        })
    }

    fn return_risks(
        &self,
        queues: &BTreeMap<&MoveName, &Value>,
        server: &ServerOptions,
    ) -> Result<Vec<QueueRisk>, CommandFailure> {
        forwards::risks(queues.keys().copied(), server)
    }

    fn remove_mirror(
        &self,
        migration: &Migration,
        server: &ServerOptions,
    ) -> Result<(), CommandFailure> {
        topics::unsubscribe(migration, server)
    }
}

fn is_joined(migration: &Migration) -> bool {
    (migration.moves.values()).any(|it| it.record.detail[IS_JOINED] == true)
}

fn mqtt_remarks(
    broker: &BrokerInventory,
    held: &BTreeMap<String, HeldDestination>,
    server: &ServerOptions,
) -> Result<Vec<String>, CommandFailure> {
    let has_sessions = held.values().any(|it| it.session.is_some());
    let mut connectors = broker.transport_connectors.values();
    let mut remarks = Vec::new();
    if has_sessions || connectors.any(|uri| uri.starts_with("mqtt")) {
        remarks
            .extend([crate::source::mqtt::NOT_CARRIED_OVER, mqtt::NOT_STORED].map(str::to_owned));
    }
    if has_sessions {
        remarks.extend(crate::source::mqtt::dots_remark(server, false)?);
    }
    if held.keys().any(|name| mqtt::is_of_virtual_topic(name)) {
        remarks.push(mqtt::VIRTUAL_TOPICS.to_owned());
    }
    Ok(remarks)
}

fn left_schedules(repeating: u64) -> Option<String> {
    let schedules = count(repeating, "repeating schedule");
    (repeating > 0).then(|| format!("not carried over: {schedules}; send them to Troika again"))
}

fn jms_vhost(server: &ServerOptions) -> Result<String, CommandFailure> {
    let settings = server.ask(&question::all::<SettingRow>())?.rows;
    let found = settings.iter().find(|it| it.key == VHOST_SETTING);
    let vhost = found.and_then(|it| it.value.as_str()).map(str::to_owned);
    Ok(vhost.ok_or_else(|| format!("the server does not report {VHOST_SETTING}"))?)
}

fn shovel(queue: &MoveName, it: &HeldDestination, source_uri: &str) -> Result<Value, String> {
    if let Some(reason) = it.reason_to_leave {
        return Err(reason.to_owned());
    }
    let (kind, name) = match &it.topic {
        Some(topic) => ("src-topic", topic),
        None => ("src-queue", &queue.name),
    };
    let mut shovel = json!({
        "src-protocol": "openwire",
        "src-uri": source_uri,
        kind: name,
        "dest-uri": local_uri(&queue.vhost),
        "dest-queue": queue.name,
    });
    if let Some(session) = &it.session {
        shovel["dest-queue"] = session.queue.as_str().into();
        shovel["src-consumer-name"] = session.subscription.as_str().into();
    }
    Ok(shovel)
}
