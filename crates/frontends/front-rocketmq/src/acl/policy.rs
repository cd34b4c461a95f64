//! The policies of ACL 2.0. Errors that Apache has, too, have its texts.

use std::collections::HashMap;

use broker::limits_met::RefusalReason;
use broker::topology::{ACCESS_RULES_MAX, AccessLayer, AccessRule, PermissionSpec, RuledOperation};
use declarations::rocketmq::acl_decision::has_tag;
use declarations::rocketmq::acl_entry::{
    entry_of, identity, layer_of, policy_type, rule_of, too_many_entries,
};
use declarations::rocketmq::acl_subject::AclSubject;
use remoting::body::{AclEntryInfo, AclInfo, AclPolicyInfo};

pub const SUBJECT_PREFIX: &str = "User:";
pub const NO_SUBJECT: &str = "The subject is not exist.";

/// The actions that the patterns for configure, write and read permit.
const ACTIONS_OF_PATTERNS: [&[&str]; 3] =
    [&["Create", "Update", "Delete"], &["Pub"], &["Sub", "Get"]];

#[derive(Debug)]
pub enum PolicyEdit {
    /// Each replaces the entries of its type for its resource.
    Merge(Vec<AccessRule>),
    /// The entries with the type and the resource of this rule.
    Delete(AccessRule),
    DeleteAll,
}

impl PolicyEdit {
    pub fn merge(acl: &AclInfo) -> Result<PolicyEdit, RefusalReason> {
        let mut rules = Vec::new();
        for policy in &acl.policies {
            let layer = layer_of(policy.policy_type.as_deref())?;
            if rules.len() + policy.entries.len() > ACCESS_RULES_MAX {
                return Err(too_many_entries());
            }
            for entry in &policy.entries {
                rules.push(rule_of(layer, entry)?);
            }
        }
        match rules.is_empty() {
            true => Err("The policies is empty.".into()),
            false => Ok(PolicyEdit::Merge(rules)),
        }
    }

    pub fn apply(&self, subject: &mut AclSubject, may_be_repeated: bool) -> Result<(), String> {
        let name = subject.permission.user.clone();
        let is_administrator = match (&subject.user, self) {
            (Some(user), _) => has_tag(user),
            (None, PolicyEdit::Merge(_)) => {
                return Err(format!(
                    "The subject of {SUBJECT_PREFIX}{name} is not exist."
                ));
            }
            (None, PolicyEdit::Delete(_) | PolicyEdit::DeleteAll) => {
                return Err(NO_SUBJECT.to_owned());
            }
        };
        let is_deletion = !matches!(self, PolicyEdit::Merge(_));
        if is_deletion && !may_be_repeated && acl(subject, "").is_none() {
            return Err("The acl is not exist.".to_owned());
        }
        let of_patterns = pattern_entries(subject);
        let rules = &mut subject.permission.rules;
        match self {
            PolicyEdit::Merge(added) => {
                // In Apache, no entry means no right. Here the patterns would decide.
                let has_patterns = !of_patterns.is_empty();
                let kept = has_patterns.then(|| unnamed_denials(rules, added));
                *rules = merged(rules, &[added.clone(), kept.unwrap_or_default()].concat());
            }
            PolicyEdit::Delete(named) => {
                let (count, resource) = (rules.len(), entry_of(named).resource);
                rules.retain(|rule| identity(rule) != identity(named));
                if rules.len() == count && of_patterns.iter().any(|one| one.resource == resource) {
                    return Err(kept_patterns(&name));
                }
            }
            PolicyEdit::DeleteAll => {
                let count = rules.len();
                rules.retain(|rule| rule.layer == AccessLayer::Administrator);
                // In Apache, a super user loses nothing with its entries.
                if !is_administrator {
                    subject.permission = PermissionSpec::new(name);
                } else if rules.len() == count && !may_be_repeated {
                    return Err(kept_patterns(&name));
                }
            }
        }
        Ok(())
    }
}

fn kept_patterns(user: &str) -> String {
    format!("this is the permission of user \"{user}\": change it with `troika permission`")
}

/// What the entries that `added` replaces deny, and `added` does not name.
fn unnamed_denials(known: &[AccessRule], added: &[AccessRule]) -> Vec<AccessRule> {
    use RuledOperation::{Consume, Inspect, Update};
    let mut named = HashMap::<_, Vec<RuledOperation>>::new();
    for rule in added {
        let operations = named.entry(identity(rule)).or_default();
        operations.extend(RuledOperation::each_of(&rule.operations));
        // A consumer also reads and sets offsets.
        if rule.allows && rule.operations.contains(&Consume) {
            operations.extend([Inspect, Update]);
        }
    }
    let rest = |rule: &AccessRule| {
        let named = named.get(&identity(rule))?;
        let mut operations = RuledOperation::each_of(&rule.operations);
        operations.retain(|it| !named.contains(it));
        (!operations.is_empty()).then(|| AccessRule {
            operations,
            ..rule.clone()
        })
    };
    known
        .iter()
        .filter(|rule| !rule.allows)
        .filter_map(rest)
        .collect()
}

/// An entry keeps its place when it is replaced.
fn merged(known: &[AccessRule], added: &[AccessRule]) -> Vec<AccessRule> {
    let mut replacements = HashMap::<_, Vec<&AccessRule>>::new();
    for rule in added {
        replacements.entry(identity(rule)).or_default().push(rule);
    }
    let mut rules = Vec::new();
    for rule in known.iter().chain(added) {
        match replacements.get_mut(&identity(rule)) {
            Some(replacing) => rules.extend(replacing.drain(..).cloned()),
            None => rules.push(rule.clone()),
        }
    }
    rules
}

/// The patterns of a permission as entries. One that does not match all names is shown between slashes.
fn pattern_entries(subject: &AclSubject) -> Vec<AclEntryInfo> {
    let mut entries: Vec<AclEntryInfo> = Vec::new();
    for (pattern, actions) in subject.patterns().into_iter().zip(ACTIONS_OF_PATTERNS) {
        let resource = match pattern {
            "" | "^$" => continue,
            ".*" => "*".to_owned(),
            pattern => format!("/{pattern}/"),
        };
        let actions = actions.iter().map(|action| (*action).to_owned());
        match entries.iter_mut().find(|one| one.resource == resource) {
            Some(entry) => entry.actions.extend(actions),
            None => entries.push(AclEntryInfo {
                actions: actions.collect(),
                decision: "Allow".to_owned(),
                resource,
                source_ips: None,
            }),
        }
    }
    entries
}

/// The entries whose resource contains `filter`; `None` if there are none.
pub fn acl(subject: &AclSubject, filter: &str) -> Option<AclInfo> {
    let mut policies = Vec::new();
    for layer in [AccessLayer::Custom, AccessLayer::Default] {
        let rules = subject.permission.rules.iter();
        let rules = rules.filter(|rule| rule.layer == layer);
        let mut entries: Vec<_> = rules.map(entry_of).collect();
        if layer == AccessLayer::Default {
            entries.extend(pattern_entries(subject));
        }
        entries.retain(|entry| entry.resource.contains(filter));
        if !entries.is_empty() {
            policies.push(AclPolicyInfo {
                entries,
                policy_type: Some(policy_type(layer).to_owned()),
            });
        }
    }
    (!policies.is_empty()).then(|| AclInfo {
        policies,
        subject: Some(format!("{SUBJECT_PREFIX}{}", subject.permission.user)),
    })
}
