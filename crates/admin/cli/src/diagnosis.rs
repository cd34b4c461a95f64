//! `troika` without a command: whether a server is running and healthy, and what to do if not.

use std::time::{SystemTime, UNIX_EPOCH};

use api::answer::{Diagnosis, Finding, FindingCode};
use api::question;
use terminal::say::say;

use super::ServerOptions;
use super::cluster::role_line;
use super::messages::at;
use super::output::{argument, count, shown_text};
use crate::failure::CommandFailure;

pub fn diagnose(server: &ServerOptions) -> Result<(), CommandFailure> {
    let status = server.ask(&question::status())?.result;
    let diagnosis = server.ask_printing_result(&question::diagnose())?;
    if server.is_json() {
        return Ok(());
    }
    let version = shown_text(&status.version);
    if status.lacks_totals {
        say!("Troika {version} is running");
    } else {
        say!(
            "Troika {version} is running with {} and {}",
            count(status.connections as u64, "connection"),
            count(status.queues as u64, "queue")
        );
    }
    if let Some(cluster) = &status.cluster {
        say!("{}", role_line(cluster));
    }
    print_last_alarms(&diagnosis);
    print_limits_met(&diagnosis);
    print_findings(&diagnosis);
    for user in &diagnosis.default_passwords {
        let (shown, word) = (shown_text(user), argument(user));
        say!(
            "warning: user {shown} has its default password; `troika user password {word}` changes it"
        );
    }
    say!("`troika --help` lists all commands");
    Ok(())
}

/// Prints what is wrong, each with the next command to type.
pub fn print_findings(diagnosis: &Diagnosis) {
    if let Some(trust) = &diagnosis.trust {
        say!("{}", shown_text(trust));
    }
    if diagnosis.findings.is_empty() {
        return say!("the server is healthy");
    }
    for finding in &diagnosis.findings {
        let time = match (finding.since_ms.flatten(), finding.oldest_ms.flatten()) {
            (None, Some(oldest)) => format!(", oldest message: {}", age(oldest)),
            (None, None) => String::new(),
            (since, _) => format!(", since {}", at(since)),
        };
        say!("- {}{time}", shown_text(&finding.text));
        for remedy in finding.remedies.iter().flatten() {
            say!("  {}", remedy.advice());
        }
        for step in &finding.next_steps {
            say!("  {}", step.text());
        }
        if let Some(remedy) = remedy(finding.code) {
            say!("  {remedy}");
        }
        if let Some(command) = advice(finding) {
            say!("  {command}");
        }
    }
    let others = diagnosis.more_findings as u64;
    if others > 0 {
        say!(
            "- and {}: `troika list queues --sort=-ready`",
            count(others, "more queue")
        );
    }
}

pub fn print_last_alarms(diagnosis: &Diagnosis) {
    for alarm in &diagnosis.last_alarms {
        let node = alarm
            .node
            .iter()
            .map(|it| format!(" at {}", shown_text(it)));
        let (resource, node) = (alarm.resource.name(), String::from_iter(node));
        let began = at(Some(alarm.began_ms));
        match alarm.ended_ms {
            Some(_) => say!(
                "{resource} alarm{node}: from {began} to {}",
                at(alarm.ended_ms)
            ),
            None => say!("{resource} alarm{node}: since {began}"),
        }
    }
}

/// They do not make the server unhealthy.
pub fn print_limits_met(diagnosis: &Diagnosis) {
    for met in &diagnosis.limits_met {
        let mut line = format!(
            "limit met: {}, {}, last {} ago",
            met.limit,
            count(met.times, "time"),
            age(met.last_ms)
        );
        for (word, name) in [
            ("by user", &met.user),
            ("in vhost", &met.vhost),
            ("at", &met.subject),
        ] {
            line.extend(name.iter().map(|name| format!(" {word} {name}")));
        }
        if !met.nodes.is_empty() {
            line += &format!(" on {}", met.nodes.join(", "));
        }
        match &met.raised_by {
            Some(key) => say!("{}; {} raises it", shown_text(&line), shown_text(key)),
            None => say!("{}; it is fixed", shown_text(&line)),
        }
    }
    for node in &diagnosis.limits_unknown {
        let (name, why) = (shown_text(&node.name), node.reason.text());
        say!("the limits that were met on {name} are unknown: it {why}");
    }
}

/// How long ago something happened, in its largest unit.
fn age(since_ms: u64) -> String {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let now = now.unwrap_or_default().as_secs();
    let seconds = now.saturating_sub(since_ms / 1000);
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        7200..172_800 => format!("{} h", seconds / 3600),
        _ => format!("{} days", seconds / 86_400),
    }
}

/// What to do about a fault of an application.
fn remedy(code: FindingCode) -> Option<&'static str> {
    Some(match code {
        FindingCode::UnroutableDropped => {
            "correct the publisher's routing key, or add the queue or binding that is missing"
        }
        FindingCode::JobsPaused => {
            "give the sender its permission again, or remove the job with `troika scheduled cancel`"
        }
        FindingCode::RedeliveryLoop => {
            "let the consumer reject it without requeueing, or stop the consumer and remove the message with \
             `troika queue move` or `troika queue purge`, and --id"
        }
        FindingCode::DeadLetterLoop => {
            "send the dead letters to another queue, or let the consumer give up by the count in x-death"
        }
        FindingCode::UnreadRemoved => {
            "raise the retention, free the disk if it is short of space, or delete the groups and stored offsets \
             that nobody uses"
        }
        _ => return None,
    })
}

/// `options` is empty, or begins with a space. A name that begins with a hyphen must not be taken for an option.
fn command_line(verb: &str, names: &[&str], options: &str) -> String {
    let words = Vec::from_iter(names.iter().map(|name| argument(name))).join(" ");
    if names.iter().any(|name| name.starts_with('-')) {
        format!("troika {verb}{options} -- {words}")
    } else {
        format!("troika {verb} {words}{options}")
    }
}

/// The next command to type.
fn advice(finding: &Finding) -> Option<String> {
    let vhost = match finding.vhost.as_deref() {
        None | Some("/") => String::new(),
        Some(vhost) => format!(" --vhost {}", argument(vhost)),
    };
    let [queue, group] =
        [&finding.queue, &finding.group].map(|name| name.as_deref().unwrap_or_default());
    let about = |verb: &str, names: &[&str]| command_line(verb, names, &vhost);
    Some(match finding.code {
        FindingCode::DiskAlarm
        | FindingCode::DiskNearlyFull
        | FindingCode::PublishersSlowed
        | FindingCode::UnreadRemoved
        | FindingCode::VhostFull => "troika disk".to_owned(),
        FindingCode::CertificateBroken | FindingCode::CertificateExpires => {
            "troika list certificates".to_owned()
        }
        FindingCode::MemoryAlarm | FindingCode::BacklogBlocks => "troika memory".to_owned(),
        FindingCode::Suspended => "troika rabbitmqctl resume_listeners".to_owned(),
        FindingCode::FrontendPanic => "troika log".to_owned(),
        FindingCode::PortTaken => "ss -ltnp".to_owned(),
        FindingCode::NoConsumer | FindingCode::NoSelectorMatches => about("queue peek", &[queue]),
        FindingCode::UnroutableDropped => {
            match (finding.exchange.as_deref()?, &finding.routing_key) {
                ("", _) => format!("troika list queues{vhost}"),
                (exchange, Some(key)) => about("explain", &[exchange, key]),
                (exchange, None) => about("exchange show", &[exchange]),
            }
        }
        FindingCode::DeadLetterLoop => command_line("tail", &[queue], &format!(" -n 3{vhost}")),
        FindingCode::DeadLetters => about("dead-letters peek", &[queue]),
        FindingCode::NothingAcknowledged
        | FindingCode::NeverAcknowledged
        | FindingCode::SlowConsumers
        | FindingCode::DeliveryRateReached
        | FindingCode::RedeliveryLoop
        | FindingCode::FullDrops
        | FindingCode::FullRefuses
        | FindingCode::DeadLettersLost
        | FindingCode::DeadLettersWait
        | FindingCode::DeadLettersNotDurable
        | FindingCode::NoDeadLetterBinding
        | FindingCode::NoDeadLetterTarget => about("queue show", &[queue]),
        FindingCode::GroupWithoutMembers | FindingCode::GroupFallsBehind => {
            about("group show", &[group])
        }
        FindingCode::NoLeader
        | FindingCode::ClusterAtRisk
        | FindingCode::MemberAbsent
        | FindingCode::MemberLags
        | FindingCode::MemberAlarm => "troika cluster status".to_owned(),
        FindingCode::BridgeFails => "troika bridge list".to_owned(),
        FindingCode::LoginBackendDown | FindingCode::LoginBackendSlow => {
            "troika user check NAME".to_owned()
        }
        FindingCode::DamageReported => "troika damage show".to_owned(),
        FindingCode::TableNearlyFull => "troika table list".to_owned(),
        FindingCode::Paused if finding.group.is_some() => about("group resume", &[group]),
        FindingCode::Paused => about("queue resume", &[queue]),
        FindingCode::JobsPaused => "troika scheduled list".to_owned(),
        FindingCode::DataOnNoVolume | FindingCode::DataUnused | FindingCode::LogDamaged => {
            return None;
        }
        FindingCode::Held | FindingCode::ShortCookie | FindingCode::DiskStalled => return None,
        FindingCode::NameServerFault | FindingCode::RestoreUnfinished | FindingCode::Other => {
            return None;
        }
    })
}
