//! Access rules in the words of ACL 2.0: as entries of a policy, and as lines for operators.

use std::net::IpAddr;

use broker::limits_met::{Limit, RefusalReason};
use broker::topology::{
    ACCESS_RULES_MAX, AccessLayer, AccessRule, RuledKind, RuledOperation, SourceNetwork,
};
use remoting::body::AclEntryInfo;

use crate::rocketmq::topic;

const NAME_BYTES_MAX: usize = 255;
/// The networks of one entry.
const SOURCES_MAX: usize = 64;
/// Characters of a refused word that an error repeats.
const QUOTED_MAX: usize = 300;

const LAYERS: [(&str, AccessLayer); 3] = [
    ("Custom", AccessLayer::Custom),
    ("Default", AccessLayer::Default),
    ("Super", AccessLayer::Administrator),
];
const KINDS: [(&str, RuledKind); 2] = [("Topic", RuledKind::Address), ("Group", RuledKind::Group)];
const DECISIONS: [(&str, bool); 2] = [("Allow", true), ("Deny", false)];
const ACTIONS: [(&str, RuledOperation); 8] = [
    ("All", RuledOperation::All),
    ("Pub", RuledOperation::Publish),
    ("Sub", RuledOperation::Consume),
    ("Create", RuledOperation::Create),
    ("Update", RuledOperation::Update),
    ("Delete", RuledOperation::Delete),
    ("Get", RuledOperation::Inspect),
    ("List", RuledOperation::List),
];

pub fn quoted(word: &str) -> String {
    format!("{:?}", word.chars().take(QUOTED_MAX).collect::<String>())
}

/// Looks a word up, in any case. `what` names it in the error.
pub fn value_of<T: Copy>(what: &str, table: &[(&str, T)], word: &str) -> Result<T, String> {
    let is_word = |(name, _): &&(&str, T)| name.eq_ignore_ascii_case(word.trim());
    let found = table.iter().find(is_word).map(|(_, value)| *value);
    found.ok_or_else(|| {
        let names: Vec<_> = table.iter().map(|(name, _)| *name).collect();
        let (word, names) = (quoted(word), names.join(", "));
        format!("the {what} {word} is not one of {names}")
    })
}

pub fn word_of<T: PartialEq>(table: &[(&'static str, T)], value: &T) -> &'static str {
    let found = table.iter().find(|(_, known)| known == value);
    found.map_or("", |(name, _)| name)
}

/// The type of a policy; without one it is `Custom`.
pub fn layer_of(policy_type: Option<&str>) -> Result<AccessLayer, String> {
    value_of("policy type", &LAYERS[..2], policy_type.unwrap_or("Custom"))
}

pub fn policy_type(layer: AccessLayer) -> &'static str {
    word_of(&LAYERS, &layer)
}

/// A rule that allows no operation yet, for all names of a kind.
pub fn general_rule(layer: AccessLayer, kind: Option<RuledKind>) -> AccessRule {
    AccessRule {
        layer,
        kind,
        name: "".into(),
        is_prefix: true,
        operations: Vec::new(),
        sources: Vec::new(),
        allows: true,
    }
}

pub fn is_general(rule: &AccessRule) -> bool {
    rule.is_prefix && rule.name.is_empty()
}

/// Refuses a name or prefix that would never match: a denial with it would protect nothing.
pub fn check_name(kind: RuledKind, name: &str) -> Result<(), RefusalReason> {
    check_spelling(name)?;
    if kind == RuledKind::Address && name.starts_with(topic::RETRY_PREFIX) {
        let shown = quoted(name);
        return Err(
            format!("{shown} is a retry topic: it has the permissions of its group").into(),
        );
    }
    Ok(())
}

fn check_spelling(name: &str) -> Result<(), RefusalReason> {
    let shown = quoted(name);
    if name.is_empty() || name.len() > NAME_BYTES_MAX || !topic::is_legal(name) {
        let text = format!(
            "{shown} is no name of a topic or group: it has 1 to {NAME_BYTES_MAX} letters, digits \
             and any of % | - _"
        );
        let limit = (name.len() > NAME_BYTES_MAX).then_some(Limit::NAME);
        return Err(RefusalReason { text, limit });
    }
    Ok(())
}

/// A rule for a resource that allows no operation yet.
pub fn rule_for(layer: AccessLayer, resource: &str) -> Result<AccessRule, RefusalReason> {
    let resource = resource.trim();
    if resource == "*" {
        return Ok(general_rule(layer, None));
    }
    let (kind, name) = resource.split_once(':').unwrap_or((resource, ""));
    if kind.eq_ignore_ascii_case("Cluster") {
        let text = "entries for Cluster are not supported: its requests need a user of type Super";
        return Err(text.into());
    }
    let kind = value_of("resource type", &KINDS, kind)?;
    let prefix = name.strip_suffix('*');
    if name != "*" {
        check_spelling(prefix.unwrap_or(name))?;
    }
    Ok(AccessRule {
        name: prefix.unwrap_or(name).into(),
        is_prefix: prefix.is_some(),
        ..general_rule(layer, Some(kind))
    })
}

pub fn too_many_entries() -> RefusalReason {
    let text = format!("a user has at most {ACCESS_RULES_MAX} entries");
    Limit::fixed("ACL entries of a user").reason(text)
}

/// What tells an entry from others.
pub fn identity(rule: &AccessRule) -> (AccessLayer, Option<RuledKind>, &str, bool) {
    (rule.layer, rule.kind, &rule.name, rule.is_prefix)
}

pub fn rule_of(layer: AccessLayer, entry: &AclEntryInfo) -> Result<AccessRule, RefusalReason> {
    let mut rule = rule_for(layer, &entry.resource)?;
    rule.allows = value_of("decision", &DECISIONS, &entry.decision)?;
    // Scripts allow a group's retry topic beside the group. As in Apache, the group's entry decides.
    if let Some(kind) = rule.kind.filter(|_| !rule.allows && !is_general(&rule)) {
        check_name(kind, &rule.name)?;
    }
    for action in &entry.actions {
        let operation = value_of("action", &ACTIONS, action)?;
        if !rule.operations.contains(&operation) {
            rule.operations.push(operation);
        }
    }
    if rule.operations.is_empty() {
        return Err("The actions is empty.".into());
    }
    if !rule.allows && rule.operations.contains(&RuledOperation::List) {
        return Err("List cannot be denied: any right for a name shows it in lists".into());
    }
    let sources = entry.source_ips.as_deref().unwrap_or_default();
    if sources.len() > SOURCES_MAX {
        let text = format!("an entry has at most {SOURCES_MAX} source addresses");
        return Err(Limit::fixed("source addresses of an ACL entry").reason(text));
    }
    for source in sources {
        let invalid = || format!("The source ip is invalid. {}", quoted(source));
        rule.sources.push(network_of(source).ok_or_else(invalid)?);
    }
    Ok(rule)
}

fn network_of(text: &str) -> Option<SourceNetwork> {
    let (address, bits) = match text.trim().split_once('/') {
        Some((address, bits)) => (address, Some(bits.parse().ok()?)),
        None => (text.trim(), None),
    };
    let address: IpAddr = address.parse().ok()?;
    let width = if address.is_ipv4() { 32 } else { 128 };
    (bits <= Some(width)).then_some(SourceNetwork { address, bits })
}

/// The name of a rule, with a star if it is a prefix.
pub fn starred_name(rule: &AccessRule) -> String {
    format!("{}{}", rule.name, if rule.is_prefix { "*" } else { "" })
}

pub fn entry_of(rule: &AccessRule) -> AclEntryInfo {
    let actions = rule.operations.iter();
    let sources = rule.sources.iter().map(|source| match source.bits {
        Some(bits) => format!("{}/{bits}", source.address),
        None => source.address.to_string(),
    });
    AclEntryInfo {
        actions: actions.map(|one| word_of(&ACTIONS, one).into()).collect(),
        decision: word_of(&DECISIONS, &rule.allows).to_owned(),
        resource: match &rule.kind {
            Some(kind) => format!("{}:{}", word_of(&KINDS, kind), starred_name(rule)),
            None => "*".to_owned(),
        },
        source_ips: (!rule.sources.is_empty()).then(|| sources.collect()),
    }
}

/// A rule for operators, such as `Custom Topic:orders* Pub,Sub Allow 10.0.0.0/8`.
pub fn entry_line(rule: &AccessRule) -> String {
    let entry = entry_of(rule);
    let words = [
        policy_type(rule.layer),
        &entry.resource,
        &entry.actions.join(","),
        &entry.decision,
        &entry.source_ips.unwrap_or_default().join(","),
    ];
    words.join(" ").trim_end().to_owned()
}

/// The inverse of [`entry_line`].
pub fn entry_of_line(line: &str) -> Result<AccessRule, String> {
    let list = |text: &str| text.split(',').map(str::to_owned).collect::<Vec<_>>();
    let words: Vec<_> = line.split_whitespace().take(6).collect();
    let (layer, resource, actions, decision, sources) = match words[..] {
        [layer, resource, actions, decision] => (layer, resource, actions, decision, None),
        [layer, resource, actions, decision, sources] => {
            (layer, resource, actions, decision, Some(sources))
        }
        _ => {
            let line = quoted(line);
            return Err(format!(
                "{line} is not TYPE RESOURCE ACTIONS DECISION [SOURCES]"
            ));
        }
    };
    let entry = AclEntryInfo {
        actions: list(actions),
        decision: decision.to_owned(),
        resource: resource.to_owned(),
        source_ips: sources.map(list),
    };
    rule_of(value_of("policy type", &LAYERS, layer)?, &entry).map_err(|it| it.text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_comes_back_and_no_change_of_it_panics() {
        for line in [
            "Custom Topic:a|b-%* Sub,Pub Allow 10.0.0.0/8,::1,2001:db8::/32",
            "Default Group:* Get Deny",
            "Super * All Allow",
        ] {
            assert_eq!(entry_line(&entry_of_line(line).unwrap()), line);
            for at in 0..line.len() {
                for inserted in ["", " ", "*", ":", "/", ",", "订", "999"] {
                    let changed = format!("{}{inserted}{}", &line[..at], &line[at + 1..]);
                    if let Ok(rule) = entry_of_line(&changed) {
                        assert_eq!(entry_of_line(&entry_line(&rule)), Ok(rule), "{changed}");
                    }
                }
            }
        }
    }

    #[test]
    fn networks_contain_addresses_of_their_family() {
        for (network, address, is_inside) in [
            ("10.1.2.3", "10.1.2.3", true),
            ("10.1.2.3", "10.1.2.4", false),
            ("10.1.2.3/16", "::ffff:10.1.9.9", true),
            ("10.1.0.0/16", "10.0.255.255", false),
            ("0.0.0.0/0", "192.0.2.1", true),
            ("0.0.0.0/0", "::1", false),
            ("::/0", "2001:db8::1", true),
            ("::/0", "192.0.2.1", false),
            ("::ffff:10.0.0.0/104", "10.9.9.9", true),
            ("2001:db8::/32", "2001:db9::1", false),
        ] {
            let found = network_of(network).unwrap();
            let found = found.contains(address.parse().unwrap());
            assert_eq!(found, is_inside, "{address} in {network}");
        }
        for wrong in ["", "10.0.0.*", "10.0.0.0/33", "::/129", "host"] {
            assert_eq!(network_of(wrong), None, "{wrong}");
        }
    }
}
