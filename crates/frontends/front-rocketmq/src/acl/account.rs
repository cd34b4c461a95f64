//! The accounts of ACL 1.0. A permission such as `orders=PUB` says something about both sending and
//! consuming, so it is up to two rules: one allows `Pub`, the other denies `Sub`.

use std::collections::{HashMap, HashSet};

use broker::limits_met::RefusalReason;
use broker::topology::{
    ACCESS_RULES_MAX, AccessLayer, AccessRule, RuledKind, RuledOperation, SigningSecret, UserSpec,
};
use declarations::rocketmq::acl_decision::has_tag;
use declarations::rocketmq::acl_entry::{
    check_name, entry_line, entry_of, general_rule, is_general, quoted, starred_name,
    too_many_entries,
};
use remoting::body::PlainAccount;
use remoting::header::admin::CreateAccessConfig;

use super::changes::AclSubject;
use super::user::set_administrator;

/// Apache refuses shorter keys.
const KEY_CHARS_MIN: usize = 7;
const OPERATIONS: [RuledOperation; 2] = [RuledOperation::Publish, RuledOperation::Consume];

/// The parts of an account that a request names. Others stay as they are.
#[derive(Debug)]
pub struct AccountEdit {
    secret: SigningSecret,
    is_admin: bool,
    /// Each replaces the rules of a layer for a kind.
    parts: Vec<(AccessLayer, RuledKind, Vec<AccessRule>)>,
}

impl AccountEdit {
    pub fn of(header: &CreateAccessConfig<'_>) -> Result<AccountEdit, RefusalReason> {
        let secret = header.secret_key.as_deref().unwrap_or_default();
        let is_short = |key: &str| key.chars().count() < KEY_CHARS_MIN;
        if is_short(&header.access_key) || is_short(secret) {
            return Err(format!(
                "accessKey and secretKey need at least {KEY_CHARS_MIN} characters"
            )
            .into());
        }
        let white_list = header.white_remote_address.as_deref();
        if white_list.is_some_and(|list| !list.trim().is_empty()) {
            let text = "whiteRemoteAddress is not supported: see access.anonymous_networks";
            return Err(text.into());
        }
        let mut parts = Vec::new();
        for (kind, list, default) in [
            (
                RuledKind::Address,
                &header.topic_perms,
                &header.default_topic_perm,
            ),
            (
                RuledKind::Group,
                &header.group_perms,
                &header.default_group_perm,
            ),
        ] {
            if let Some(list) = list {
                parts.push((AccessLayer::Custom, kind, listed_rules(kind, list)?));
            }
            if let Some(word) = default.as_deref().filter(|word| !word.is_empty()) {
                let all = general_rule(AccessLayer::Default, Some(kind));
                parts.push((AccessLayer::Default, kind, rules_of(&all, word)?));
            }
        }
        Ok(AccountEdit {
            secret: SigningSecret::new(secret),
            is_admin: header.admin.unwrap_or(false),
            parts,
        })
    }

    pub fn apply(&self, subject: &mut AclSubject) -> Result<(), String> {
        use RuledOperation::{All, Create, Delete, Update};
        let created = UserSpec::created(&subject.permission.user);
        let user = subject.user.get_or_insert(created);
        user.signing_secret = Some(self.secret.clone());
        let rules = &mut subject.permission.rules;
        for (layer, kind, added) in &self.parts {
            rules.retain(|rule| (rule.layer, rule.kind) != (*layer, Some(*kind)));
            rules.extend(added.iter().cloned());
        }
        let mut custom = rules
            .iter()
            .filter(|rule| rule.layer == AccessLayer::Custom);
        let has_lists = custom.clone().next().is_some();
        if let Some(general) = custom.find(|rule| is_general(rule))
            && !self.parts.is_empty()
        {
            let line = entry_line(general);
            return Err(format!(
                "the entry \"{line}\" of ACL 2.0 would override this account: delete it first"
            ));
        }
        // As in Apache, an admin is subject to its permissions only if it has a list.
        let operations: &[RuledOperation] = match (self.is_admin, has_lists) {
            (false, _) => &[],
            (true, false) => &[All],
            (true, true) => &[Create, Update, Delete],
        };
        set_administrator(subject, operations);
        Ok(())
    }
}

/// If a name is listed twice, its last permission counts.
fn listed_rules(kind: RuledKind, list: &str) -> Result<Vec<AccessRule>, RefusalReason> {
    let (mut lists, mut names) = (Vec::new(), HashSet::new());
    for item in list.rsplit(',').filter(|item| !item.trim().is_empty()) {
        let wrong = || format!("{} is not NAME=PERMISSION", quoted(item));
        let (name, word) = item.split_once('=').ok_or_else(wrong)?;
        let name = name.trim();
        check_name(kind, name)?;
        if names.len() == ACCESS_RULES_MAX {
            return Err(too_many_entries());
        }
        let named = AccessRule {
            name: name.into(),
            is_prefix: false,
            ..general_rule(AccessLayer::Custom, Some(kind))
        };
        let rules = rules_of(&named, word)?;
        if names.insert(name) {
            lists.push(rules);
        }
    }
    Ok(lists.into_iter().rev().flatten().collect())
}

fn rules_of(resource: &AccessRule, word: &str) -> Result<Vec<AccessRule>, String> {
    let [publish, consume] = OPERATIONS;
    let (allowed, denied): (&[_], &[_]) = match word.trim() {
        "PUB" => (&[publish], &[consume]),
        "SUB" => (&[consume], &[publish]),
        "PUB|SUB" | "SUB|PUB" => (&OPERATIONS, &[]),
        "DENY" => (&[], &OPERATIONS),
        word => {
            let word = quoted(word);
            return Err(format!(
                "the permission {word} is not one of DENY, PUB, SUB, PUB|SUB"
            ));
        }
    };
    let both = [(allowed, true), (denied, false)].into_iter();
    let needed = both.filter(|(operations, _)| !operations.is_empty());
    let rules = needed.map(|(operations, allows)| AccessRule {
        operations: operations.to_vec(),
        allows,
        ..resource.clone()
    });
    Ok(rules.collect())
}

/// What the rules for one resource say about [`OPERATIONS`].
type PlainDecisions = [Option<bool>; 2];

fn word_of(decisions: PlainDecisions) -> &'static str {
    match decisions.map(|allows| allows.unwrap_or(false)) {
        [true, true] => "PUB|SUB",
        [true, false] => "PUB",
        [false, true] => "SUB",
        [false, false] => "DENY",
    }
}

/// `first`, and `second` where it says nothing.
fn either(first: PlainDecisions, second: PlainDecisions) -> PlainDecisions {
    [first[0].or(second[0]), first[1].or(second[1])]
}

/// The default and the list of a kind. What ACL 1.0 cannot express is listed in a form that no request
/// takes: a prefix with its star, a pattern between slashes, and source addresses after `@`.
fn permissions(subject: &AclSubject, kind: RuledKind) -> (Option<String>, Option<Vec<String>>) {
    let mut rules: Vec<_> = subject.permission.rules.iter().collect();
    rules.retain(|rule| rule.layer != AccessLayer::Administrator);
    rules.retain(|rule| rule.kind.is_none_or(|known| known == kind));
    let mut listed = Vec::<(String, PlainDecisions)>::new();
    let mut places = HashMap::new();
    for rule in &rules {
        let mut name = starred_name(rule);
        for source in entry_of(rule).source_ips.iter().flatten() {
            name = format!("{name}@{source}");
        }
        places
            .entry(name.clone())
            .or_insert_with(|| {
                listed.push((name.clone(), [None; 2]));
                (listed.len() - 1, Vec::new())
            })
            .1
            .push(*rule);
    }
    for (at, mut rules) in places.into_values() {
        rules.sort_by_key(|rule| (rule.layer, rule.kind.is_none(), rule.allows));
        listed[at].1 = OPERATIONS.map(|operation| {
            let names = |one: &RuledOperation| [operation, RuledOperation::All].contains(one);
            let found = rules.iter().find(|rule| rule.operations.iter().any(names));
            found.map(|rule| rule.allows)
        });
    }
    let [_, write, read] = subject.patterns();
    let of_patterns = |pattern| [write, read].map(|known| (known == pattern).then_some(true));
    let general = listed.iter().position(|(name, _)| name == "*");
    let general = general.map_or([None; 2], |at| listed.remove(at).1);
    let default = either(general, of_patterns(".*"));
    let mut patterns = vec![write, read];
    patterns.dedup();
    patterns.retain(|pattern| !["", "^$", ".*"].contains(pattern));
    listed.extend(patterns.into_iter().map(|pattern| {
        (
            format!("/{pattern}/"),
            either(general, of_patterns(pattern)),
        )
    }));
    let items = listed
        .iter()
        .map(|(name, decisions)| format!("{name}={}", word_of(either(*decisions, default))));
    (
        (default != [None; 2]).then(|| word_of(default).to_owned()),
        (!listed.is_empty()).then(|| items.collect()),
    )
}

/// `None` for a user who cannot sign requests.
pub fn account(subject: &AclSubject) -> Option<PlainAccount> {
    let user = subject.user.as_ref();
    let user = user.filter(|user| user.signing_secret.is_some())?;
    let (default_topic_perm, topic_perms) = permissions(subject, RuledKind::Address);
    let (default_group_perm, group_perms) = permissions(subject, RuledKind::Group);
    Some(PlainAccount {
        access_key: user.name.to_string(),
        admin: has_tag(user),
        default_group_perm,
        default_topic_perm,
        group_perms,
        topic_perms,
    })
}
