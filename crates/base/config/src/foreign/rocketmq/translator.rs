//! Our setting for each key of a file.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::ops::RangeInclusive;

use notations::properties::PropertyLine;
use toml::Value;

use super::access::AccessKeys;
use super::file::BrokerConfFile;
use super::promises::{ConfPromise, promise};
use super::unreadable::{NO_CHOICE, NO_NAME, NO_NUMBER};
use super::{
    RocketmqPart, SettingsAboveConf, elections, ignored, launch, replication, store, tls,
    unreadable,
};
use crate::foreign::KeyOutcome::{self, Changed, Omitted, Refused, Taken, WithoutEffect};
use crate::foreign::catalog::{USUAL, fulfilled};
use crate::foreign::java_options::JavaProperty;
use crate::foreign::{TranslatedKey, TranslatedSettings};
use crate::networks::Network;
use crate::rocketmq::{
    CHECK_INTERVAL_MS_MIN, CHECKS_MAX, DEFAULT_QUEUES_MAX, DURATION_MS_MAX, LITE_COUNT_MAX,
    MESSAGE_SIZE_MAX,
};
use crate::{DelayLevels, ListenerName, ReplicationRole, apache_retention};

pub(super) const ANONYMOUS: &str = "access.anonymous_networks";
pub(super) const BIND: &str = "listeners.bind_of";
const CLEANING: &str = "limits.disk_cleaning_percent";
const CLEANING_SWITCH: &str = "cleanFileForciblyEnable";
const CLEANING_RATIO: &str = "diskSpaceCleanForciblyRatio";
/// RocketMQ keeps the ratio within these, and its default is the highest.
const CLEANING_PERCENTS: RangeInclusive<i64> = 30..=85;
/// A report shows this much of an unknown key.
const SHOWN_CHARS_MAX: usize = 64;

const UNREPLICATED: &str = "a single node has no second copy. Masters and slaves need brokerRole, and neither \
    [cluster] nor standby; for a cluster, `troika import` with the files of all brokers prints the configuration";
const NO_ACTING_MASTER: &str = "no slave acts as the master by itself; `troika cluster take-over` promotes one, and \
    with enableControllerMode the brokers elect one";
const OPEN: &str = "RocketMQ clients on other machines need no credentials, because the file has no aclEnable=true; \
    [[users]] end that, unless access.anonymous_networks is set: remove it from an imported troika.toml";
const UNCLEANED: &str = "on a full disk Troika refuses sends, while RocketMQ by default deletes the oldest messages; \
    for that, set cleanFileForciblyEnable=true or limits.disk_cleaning_percent = 85";

struct BrokerConfTranslator<'a> {
    file: &'a BrokerConfFile,
    part: RocketmqPart,
    above: SettingsAboveConf,
    /// `None` for a broker that can have no slave.
    role: Option<ReplicationRole>,
    found: TranslatedSettings,
    tls: tls::RocketmqTls,
    /// Of the current line.
    place: String,
}

/// Keys depend on each other, so the file is translated again with the values that RocketMQ uses for unreadable ones.
pub(super) fn translate(
    mut file: BrokerConfFile,
    part: RocketmqPart,
    above: SettingsAboveConf,
) -> TranslatedSettings {
    let mut replaced = Vec::new();
    loop {
        let (mut found, count) = (translate_lines(&file, part, above), replaced.len());
        let is_slave = replication::role_of(&file) == Some(ReplicationRole::Slave);
        for (at, (line, key)) in file.lines.iter_mut().zip(&found.keys).enumerate() {
            // RocketMQ refuses a slave with the default id, too.
            if let Refused(why) = &key.outcome
                && !(is_slave && line.key == "brokerId")
                && let Some((value, how)) = unreadable::replacement(line, why)
            {
                replaced.push((at, format!("{why}; {how}")));
                line.value = value;
            }
        }
        if replaced.len() == count {
            for (at, how) in replaced {
                if !matches!(found.keys[at].outcome, Refused(_)) {
                    found.keys[at].outcome = Changed(how);
                }
            }
            return found;
        }
    }
}

/// The result has one key for each line.
fn translate_lines(
    file: &BrokerConfFile,
    part: RocketmqPart,
    above: SettingsAboveConf,
) -> TranslatedSettings {
    let of_tls = file
        .lines
        .iter()
        .filter(|line| tls::is_key(&line.key))
        .map(|line| {
            let (value, place) = (line.value.clone(), String::new());
            (line.key.clone(), JavaProperty { value, place })
        });
    let mut translator = BrokerConfTranslator {
        tls: tls::RocketmqTls::new(of_tls.collect()),
        role: replication::role_of(file)
            .filter(|_| part == RocketmqPart::Broker && !above.has_cluster_or_standby),
        file,
        part,
        above,
        found: TranslatedSettings::default(),
        place: String::new(),
    };
    for (at, line) in file.lines.iter().enumerate() {
        translator.place = format!("{}:{}", file.path.display(), line.number);
        let outcome = match file.lines[at + 1..].iter().rfind(|it| it.key == line.key) {
            Some(later) => WithoutEffect(format!("line {} sets it again", later.number)),
            None => translator
                .outcome(line)
                .unwrap_or_else(|why| refusal(why, &line.value)),
        };
        let key = line.key.chars().take(SHOWN_CHARS_MAX);
        translator.found.keys.push(TranslatedKey {
            place: translator.place.clone(),
            key: key.map(|c| if c.is_control() { '?' } else { c }).collect(),
            outcome,
        });
    }
    let mut found = translator.found;
    if part == RocketmqPart::Broker && file.value(CLEANING_SWITCH).is_none() {
        found.differences.push(UNCLEANED);
    }
    if translator.role == Some(ReplicationRole::SyncMaster) && !replication::asks_for_copy(file) {
        found.differences.push(replication::ALWAYS_WAITS);
    }
    if part == RocketmqPart::Broker && found.get(apache_retention::KEY).is_none() {
        let bytes = apache_retention::FILE_BYTES as i64;
        found.set(
            apache_retention::KEY,
            bytes.into(),
            &file.path.display().to_string(),
        );
    }
    let is_decided = above.has_users || above.has_anonymous.is_some() || above.has_trust;
    if part == RocketmqPart::Broker && !is_decided && !above.is_in_image {
        admit_network(&mut found);
    }
    if part == RocketmqPart::Broker && !above.has_bind {
        super::operation::bind_metrics(file, &mut found);
    }
    // A user that only the proxy asks for does not lock out the other clients.
    let has_users = above.proxy_needs_credentials && !found.users.is_empty();
    if !is_decided && has_users && found.get(ANONYMOUS).is_none() {
        let local = Vec::from_iter(Network::loopback().iter().map(Network::to_string));
        found.set(ANONYMOUS, local.into(), &file.path.display().to_string());
    }
    found
}

/// As in RocketMQ, all clients that reach the ports may use a broker without access control.
pub(super) fn admit_network(found: &mut TranslatedSettings) {
    let bind = found.settings.iter().find(|(key, ..)| *key == BIND);
    let Some((_, hosts, place)) = bind.cloned().filter(|_| found.get(ANONYMOUS).is_none()) else {
        return;
    };
    let host = hosts.get("remoting").and_then(Value::as_str);
    if !host.is_some_and(|host| address(host).is_some_and(|ip| ip.is_loopback())) {
        found.set(ANONYMOUS, vec!["0.0.0.0/0", "::/0"].into(), &place);
        found.warnings.push(format!("{place}: {OPEN}"));
    }
}

/// The value of [`BIND`]. The ports of other protocols stay where they are.
pub(super) fn bind_table(host: impl ToString) -> Value {
    let names = [
        ListenerName::Nameserver,
        ListenerName::Remoting,
        ListenerName::RemotingVip,
        ListenerName::Grpc,
    ]
    .into_iter();
    let entries = names.map(|name| (name.as_str().to_owned(), Value::from(host.to_string())));
    Value::Table(entries.collect())
}

fn refusal(why: String, value: &str) -> KeyOutcome {
    match value.contains('#') {
        true => Refused(format!("{why}; a comment needs a line of its own")),
        false => Refused(why),
    }
}

pub(super) fn choice(value: &str) -> Result<bool, String> {
    let parsed = value.to_ascii_lowercase().parse();
    parsed.map_err(|_| NO_CHOICE.into())
}

pub(super) fn number(value: &str, range: RangeInclusive<i64>) -> Result<i64, String> {
    let (min, max) = (*range.start(), *range.end());
    let parsed = value.parse().ok().filter(|number| range.contains(number));
    parsed.ok_or_else(|| match (min, max) {
        (i64::MIN, _) => NO_NUMBER.into(),
        (_, i64::MAX) => format!("{NO_NUMBER}, at least {min}"),
        _ => format!("{NO_NUMBER} from {min} to {max}"),
    })
}

/// Other names are not resolved.
pub(super) fn address(value: &str) -> Option<IpAddr> {
    match value.eq_ignore_ascii_case("localhost") {
        true => Some(Ipv4Addr::LOCALHOST.into()),
        false => value.trim_matches(['[', ']']).parse().ok(),
    }
}

/// Its last label begins with a letter, so that a mistyped IP address is none.
fn is_host_name(text: &str) -> bool {
    let last = text.rsplit('.').next().unwrap_or_default();
    last.starts_with(|c: char| c.is_ascii_alphabetic())
        && (text.chars()).all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}

impl BrokerConfTranslator<'_> {
    /// The error says what is wrong with the value, without quoting it.
    fn outcome(&mut self, line: &PropertyLine) -> Result<KeyOutcome, String> {
        let (key, value) = (line.key.as_str(), line.value.as_str());
        if let Some(role) = self.role {
            let (found, place) = (&mut self.found, &self.place);
            if let Some(outcome) =
                replication::outcome((key, value), (role, self.file), found, place)?
            {
                return Ok(outcome);
            }
        }
        let (found, place) = (&mut self.found, &self.place);
        let elected = match (self.part, elections::mode_of(self.file)) {
            (RocketmqPart::NameServer, _) => {
                elections::controller_outcome((key, value), self.file, found, place)?
            }
            (RocketmqPart::Broker, Some(mode)) if !self.above.has_nodes => {
                elections::outcome((key, value), (mode, self.file), found, place)?
            }
            (RocketmqPart::Broker, _) => None,
        };
        if let Some(outcome) = elected {
            return Ok(outcome);
        }
        if self.part == RocketmqPart::Broker
            && let Some(outcome) = self.access().outcome(key, value)?
        {
            return Ok(outcome);
        }
        if let Some(promise) = promise(key, value) {
            return Ok(match self.keep(promise?) {
                Refused(_) if key == "enableSlaveActingMaster" => Refused(NO_ACTING_MASTER.into()),
                outcome => outcome,
            });
        }
        if !ignored::is_known(key) {
            return Ok(unknown(key, value));
        }
        if value.is_empty() {
            return Ok(WithoutEffect("it is empty".into()));
        }
        match (key, self.part) {
            _ if tls::is_key(key) => Ok(self.tls.take(key, &self.place, &mut self.found)),
            ("configBlackList", _) => Ok(self.fix_settings(value)),
            ("enableAllTopicList", _) => Ok(self.take("rocketmq.all_topic_list", choice(value)?)),
            ("enableTopicList", _) => Ok(self.take("rocketmq.topic_list", choice(value)?)),
            ("bindAddress", _) => {
                let ip = address(value).ok_or("it must be an IP address")?;
                Ok(self.bind(ip))
            }
            ("orderMessageEnable", _) => Ok(self.take("rocketmq.order_messages", choice(value)?)),
            ("listenPort", RocketmqPart::NameServer) => {
                Ok(self.take("listeners.nameserver", number(value, 0..=65_535)?))
            }
            (_, RocketmqPart::NameServer) => Ok(ignored::outcome(key, value)),
            (_, RocketmqPart::Broker) => self.of_broker(key, value),
        }
    }

    fn of_broker(&mut self, key: &str, value: &str) -> Result<KeyOutcome, String> {
        let (found, place) = (&mut self.found, &self.place);
        if let Some(outcome) =
            super::operation::outcome((key, value), (self.file, self.above), found, place)
        {
            return Ok(outcome);
        }
        let within = |min: u64, max: u64| number(value, min as i64..=max as i64);
        let name = || match value.contains(char::is_whitespace) {
            true => Err(NO_NAME),
            false => Ok(value),
        };
        Ok(match key {
            "brokerName" => self.take("broker.name", name()?),
            "brokerClusterName" => self.take("broker.cluster", name()?),
            "brokerIP1" => self.advertise(name()?)?,
            "slaveReadEnable" => self.take("broker.slave_reads", choice(value)?),
            "accessMessageInMemoryMaxRatio" => {
                let percent = number(value, i64::MIN..=i64::MAX)?;
                self.take_nearest("broker.slave_reads_backlog_percent", percent, 0..=100)
            }
            "listenPort" => self.take("listeners.remoting", within(0, 65_535)?),
            "namesrvAddr" => self.take("rocketmq.name_servers", launch::name_servers(value)?),
            "storePathRootDir" => {
                let role = self.role.filter(|_| !self.above.is_in_image);
                self.take("data_dir", store::data_dir(value, self.file, role)?)
            }
            store::COMMIT_LOG_KEY if self.above.is_in_image => {
                let first = value.split(',').next().unwrap_or(value);
                self.found.add_store_folder(store::COMMIT_LOG_KEY, first)
            }
            "autoCreateTopicEnable" => self.take("rocketmq.auto_create_topics", choice(value)?),
            "autoCreateSubscriptionGroup" => {
                self.take("rocketmq.auto_create_groups", choice(value)?)
            }
            "defaultTopicQueueNums" => {
                self.take("rocketmq.default_queues", within(1, DEFAULT_QUEUES_MAX)?)
            }
            "transactionTimeOut" => self.take(
                "rocketmq.transaction_timeout_ms",
                within(0, DURATION_MS_MAX)?,
            ),
            "transactionCheckMax" => {
                self.take("rocketmq.transaction_check_max", within(1, CHECKS_MAX)?)
            }
            "priorityOrderAsc" => self.take("rocketmq.lowest_priority_first", !choice(value)?),
            "minLiteTTl" => self.take(
                "rocketmq.lite_topic_min_idle_ms",
                within(0, DURATION_MS_MAX)?,
            ),
            "maxLiteSubscriptionCount" => self.take(
                "rocketmq.max_lite_subscriptions",
                within(0, LITE_COUNT_MAX)?,
            ),
            "maxLmqConsumeQueueNum"
                if self.file.value("enableLmqQuota").map(choice) == Some(Ok(true)) =>
            {
                self.take("rocketmq.max_lite_topics", within(0, LITE_COUNT_MAX)?)
            }
            "enableLmqQuota"
                if choice(value)? && self.file.value("maxLmqConsumeQueueNum").is_none() =>
            {
                self.take("rocketmq.max_lite_topics", 20_000)
            }
            "transactionCheckInterval" => {
                let ms = within(CHECK_INTERVAL_MS_MIN, DURATION_MS_MAX)?;
                self.take("rocketmq.transaction_check_interval_ms", ms)
            }
            "messageDelayLevel" => {
                let levels = value.parse::<DelayLevels>().map_err(|_| {
                    "it must have 1 to 1024 delays such as 30s, 5m, 2h or 1d, with blanks between them"
                })?;
                self.take("rocketmq.delay_levels", levels.to_string())
            }
            "maxMessageSize" => {
                let bytes = number(value, 1..=i64::MAX)?;
                self.take_nearest(
                    "rocketmq.max_message_size",
                    bytes,
                    1..=MESSAGE_SIZE_MAX as i64,
                )
            }
            "timerMaxDelaySec" => {
                let ms = number(value, 0..=i64::MAX)?.saturating_mul(1000);
                self.take_nearest(
                    "rocketmq.timer_max_delay_ms",
                    ms,
                    0..=DURATION_MS_MAX as i64,
                )
            }
            // Our 0 is for ever.
            "fileReservedTime" => {
                self.take_nearest("retention.hours", within(0, i32::MAX as u64)?, 1..=i64::MAX)
            }
            "mappedFileSizeCommitLog" => {
                self.take(apache_retention::KEY, number(value, 1..=i64::MAX)?)
            }
            CLEANING_SWITCH if !choice(value)? => self.take(CLEANING, 0),
            CLEANING_SWITCH => match self.file.value(CLEANING_RATIO) {
                Some(_) => Taken(CLEANING.into()),
                None => self.take(CLEANING, *CLEANING_PERCENTS.end()),
            },
            CLEANING_RATIO if self.is_on(CLEANING_SWITCH) => {
                self.take_nearest(CLEANING, within(0, 100)?, CLEANING_PERCENTS)
            }
            CLEANING_RATIO => Omitted(format!(
                "a full disk refuses sends; to delete the oldest messages instead, set {CLEANING_SWITCH}=true"
            )),
            _ => ignored::outcome(key, value),
        })
    }

    fn take(&mut self, ours: &'static str, value: impl Into<Value>) -> KeyOutcome {
        self.found.set(ours, value.into(), &self.place);
        Taken(ours.into())
    }

    fn take_nearest(
        &mut self,
        ours: &'static str,
        number: i64,
        range: RangeInclusive<i64>,
    ) -> KeyOutcome {
        let nearest = number.clamp(*range.start(), *range.end());
        let taken = self.take(ours, nearest);
        match nearest == number {
            true => taken,
            false => Changed(format!("{ours} is {nearest}, the nearest possible value")),
        }
    }

    fn bind(&mut self, ip: IpAddr) -> KeyOutcome {
        match self.above.has_bind {
            true => WithoutEffect(
                "Troika's own listeners.bind or listeners.bind_of overrides it".into(),
            ),
            false => self.take(BIND, bind_table(ip)),
        }
    }

    /// An address for other machines also opens the ports to them. It need not be one of this machine.
    fn advertise(&mut self, host: &str) -> Result<KeyOutcome, String> {
        let ip = address(host);
        if ip.map_or(!is_host_name(host), |ip| ip.is_multicast()) {
            return Err("it must be an address that clients can connect to".into());
        }
        if self.file.value("bindAddress").is_none() {
            match ip {
                Some(IpAddr::V4(Ipv4Addr::LOCALHOST) | IpAddr::V6(Ipv6Addr::LOCALHOST)) => {}
                Some(ip) if ip.is_loopback() => drop(self.bind(ip)),
                Some(IpAddr::V6(_)) => drop(self.bind(Ipv6Addr::UNSPECIFIED.into())),
                Some(IpAddr::V4(_)) | None => drop(self.bind(Ipv4Addr::UNSPECIFIED.into())),
            }
        }
        // `localhost` is both a name and an address.
        let is_named = is_host_name(host) && !self.above.has_advertised_host;
        let named = is_named.then(|| self.take("broker.advertised_name", host));
        Ok(match ip {
            Some(ip) if ip.is_unspecified() => Changed(
                "routes contain the address at which this machine is reached; behind NAT, write its public IP address"
                    .into(),
            ),
            Some(ip) => self.take("broker.advertised_host", ip.to_string()),
            None => named.unwrap_or_else(|| {
                WithoutEffect("Troika's own broker.advertised_host overrides it".into())
            }),
        })
    }

    fn keep(&mut self, promise: ConfPromise) -> KeyOutcome {
        match promise {
            ConfPromise::Nothing => Taken("the default, which needs no setting".into()),
            ConfPromise::Replication if self.above.is_replicated => {
                fulfilled("the cluster confirms a message when a majority of its nodes has it")
            }
            ConfPromise::Replication => Refused(UNREPLICATED.into()),
            ConfPromise::Impossible(remedy) => Refused(remedy.into()),
            ConfPromise::Credentials => self.access().require_credentials(),
        }
    }

    fn access(&mut self) -> AccessKeys<'_> {
        AccessKeys {
            file: self.file,
            above: self.above,
            found: &mut self.found,
            place: &self.place,
        }
    }

    fn is_on(&self, switch: &str) -> bool {
        self.file
            .value(switch)
            .is_some_and(|value| choice(value) == Ok(true))
    }

    /// Tools can change none of the keys in RocketMQ's default list.
    fn fix_settings(&mut self, list: &str) -> KeyOutcome {
        let can_change = |name: &&str| {
            !["", "configBlackList", "rocketmqHome"].contains(name) && !name.ends_with("Path")
        };
        match Vec::from_iter(list.split(';').map(str::trim).filter(can_change)) {
            none if none.is_empty() => Taken(USUAL.into()),
            names => self.take("rocketmq.fixed_settings", names),
        }
    }
}

/// RocketMQ ignores such a key. It is refused if the operator most likely relies on it for a promise, or for security.
pub(super) fn unknown(key: &str, value: &str) -> KeyOutcome {
    // A Chinese keyboard has other signs for `=` and `:`.
    let (name, value) = match key.split_once(['＝', '：']) {
        Some((name, rest)) if !rest.is_empty() => (name, rest),
        Some((name, _)) => (name, value),
        None => (key, value),
    };
    let may_restrict = ignored::may_be_safeguard(name);
    let Some(meant) = ignored::suggestion(name) else {
        return match may_restrict {
            true => Refused(ignored::UNKNOWN_SAFEGUARD.into()),
            false => Omitted("RocketMQ has no such key".into()),
        };
    };
    let why = match meant == name {
        true => format!("write {meant}= with the sign of ASCII"),
        false => format!("RocketMQ has no such key; did you mean {meant}?"),
    };
    match promise(meant, value) {
        _ if tls::demands_more(meant, value) => Refused(why),
        Some(Ok(ConfPromise::Nothing)) => Omitted(why),
        _ if may_restrict || ignored::may_be_safeguard(meant) => Refused(why),
        Some(Ok(ConfPromise::Impossible(_))) | None => Omitted(why),
        Some(_) => Refused(why),
    }
}
