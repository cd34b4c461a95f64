//! The accounts of ACL 1.0. A permission such as `orders=PUB` says something about both sending and
//! consuming, so it is up to two rules: one allows `Pub`, the other denies `Sub`.
//!
//! A request with a word or a name that can have no effect is refused. An account that RocketMQ has accepted, in a file
//! or at the source of a migration, gets the effect that it has there, and a note.
//!
//! The user of an account has the tag [`ACCOUNT_TAG`], because ACL 1.0 checks fewer requests than ACL 2.0.

use std::collections::HashSet;

use broker::limits_met::RefusalReason;
use broker::topology::{
    ACCESS_RULES_MAX, AccessLayer, AccessRule, RuledKind, RuledOperation, SigningSecret, Topology,
    TopologyChange, UserOrigin, UserSpec,
};
use remoting::header::admin::CreateAccessConfig;

use super::acl_decision::has_tag;
use super::acl_entry::{
    check_name, entry_line, general_rule, is_general, quoted, too_many_entries,
};
use super::acl_subject::AclSubject;
use super::topic::RETRY_PREFIX;

/// A reserved parameter: the entries of the global white list, one on each line.
pub const WHITE_LIST: &str = "\0rocketmq-acl/white-list";
pub const ACCOUNT_TAG: &str = "acl-account";
pub const OPERATIONS: [RuledOperation; 2] = [RuledOperation::Publish, RuledOperation::Consume];
/// Apache refuses shorter keys.
const KEY_CHARS_MIN: usize = 7;
const DENY: &str = "DENY";

/// A change of an account. The parts that it lacks stay as they are.
#[derive(Clone, Debug)]
pub struct AccountEdit {
    pub secret: Option<SigningSecret>,
    pub is_admin: Option<bool>,
    /// The account has a list, even if no entry of it has become a rule.
    pub has_lists: bool,
    pub parts: Vec<AccountPart>,
}

/// A default or a list. It replaces the rules of its layer for its kind.
#[derive(Clone, Debug)]
pub struct AccountPart {
    layer: AccessLayer,
    kind: RuledKind,
    pub rules: Vec<AccessRule>,
}

/// The rights of an account, as RocketMQ has them.
#[derive(Clone, Copy)]
pub struct WrittenRights<'a> {
    pub is_admin: bool,
    pub default_topic: Option<&'a str>,
    pub default_group: Option<&'a str>,
    /// Each is `NAME=PERMISSION`.
    pub topics: &'a [String],
    pub groups: &'a [String],
}

impl AccountEdit {
    /// Without a secret, the account must exist. The dashboard sends back what it has read, and reads none.
    pub fn of_request(header: &CreateAccessConfig<'_>) -> Result<AccountEdit, RefusalReason> {
        let secret = header.secret_key.as_deref().filter(|it| !it.is_empty());
        let is_short = |key: &str| key.chars().count() < KEY_CHARS_MIN;
        if is_short(&header.access_key) || secret.is_some_and(is_short) {
            return Err(short_keys().into());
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
                parts.push(AccountPart::listed(kind, requested_entries(kind, list)?)?);
            }
            if let Some(word) = default.as_deref().filter(|word| !word.is_empty()) {
                parts.push(AccountPart::general(kind, word)?);
            }
        }
        Ok(AccountEdit {
            secret: secret.map(SigningSecret::new),
            is_admin: Some(header.admin.unwrap_or(false)),
            has_lists: false,
            parts,
        })
    }

    /// The edit has all four parts, and no secret. As in RocketMQ, a missing default and an unknown word deny.
    pub fn of_rights<'a>(
        rights: WrittenRights<'a>,
        notes: &mut Vec<String>,
    ) -> Result<AccountEdit, RefusalReason> {
        let (mut topics, mut groups) = (Vec::new(), Vec::new());
        let of_groups = rights.groups.iter().map(|it| (RuledKind::Group, it));
        let of_topics = rights.topics.iter().map(|it| (RuledKind::Address, it));
        for (kind, entry) in of_groups.chain(of_topics) {
            let (name, word) = split_entry(entry)?;
            // RocketMQ knows a group only by its retry topic.
            let (kind, name) = match name.strip_prefix(RETRY_PREFIX) {
                Some(group) if kind == RuledKind::Address => (RuledKind::Group, group),
                Some(_) | None => (kind, name),
            };
            match (check_name(kind, name), kind) {
                (Err(why), _) => notes.push(format!("an entry has no effect: {}", why.text)),
                (Ok(()), RuledKind::Address) => topics.push((name, known_word(word, notes))),
                (Ok(()), RuledKind::Group) => groups.push((name, known_word(word, notes))),
            }
        }
        let mut general = |kind, word: Option<&'a str>| {
            let word = word.filter(|it| !it.is_empty()).unwrap_or(DENY);
            AccountPart::general(kind, known_word(word, notes))
        };
        Ok(AccountEdit {
            secret: None,
            is_admin: Some(rights.is_admin),
            has_lists: !rights.topics.is_empty() || !rights.groups.is_empty(),
            parts: vec![
                AccountPart::listed(RuledKind::Address, topics)?,
                general(RuledKind::Address, rights.default_topic)?,
                AccountPart::listed(RuledKind::Group, groups)?,
                general(RuledKind::Group, rights.default_group)?,
            ],
        })
    }

    pub fn apply(&self, subject: &mut AclSubject) -> Result<(), String> {
        use RuledOperation::{All, Create, Delete, Update};
        let created = UserSpec::created(&subject.permission.user);
        let user = subject.user.get_or_insert(created);
        let secret = self.secret.clone().or(user.signing_secret.take());
        user.signing_secret = Some(secret.ok_or_else(short_keys)?);
        // One of Troika's own users only gets the entries.
        let is_own = user.origin == UserOrigin::Configuration || !user.password_hash.is_empty();
        if !is_own && !is_account(user) {
            user.tags.push(ACCOUNT_TAG.into());
        }
        if self.is_admin.is_none() && self.parts.is_empty() {
            return Ok(());
        }
        let is_admin = self.is_admin.unwrap_or(has_tag(user));
        let rules = &mut subject.permission.rules;
        for part in &self.parts {
            rules.retain(|rule| (rule.layer, rule.kind) != (part.layer, Some(part.kind)));
            rules.extend(part.rules.iter().cloned());
        }
        let mut custom = rules
            .iter()
            .filter(|rule| rule.layer == AccessLayer::Custom);
        let has_lists = self.has_lists || custom.clone().next().is_some();
        if let Some(general) = custom.find(|rule| is_general(rule))
            && !self.parts.is_empty()
        {
            let line = entry_line(general);
            return Err(format!(
                "the entry \"{line}\" of ACL 2.0 would override this account: delete it first"
            ));
        }
        // As in Apache, an admin is subject to its permissions only if it has a list.
        subject.set_administrator(match (is_admin, has_lists) {
            (false, _) => &[],
            (true, false) => &[All],
            (true, true) => &[Create, Update, Delete],
        });
        Ok(())
    }

    /// The rules of a new account with these rights.
    pub fn rules(mut self) -> Result<Vec<AccessRule>, String> {
        let mut subject = AclSubject::missing("");
        self.secret = Some(SigningSecret::new(""));
        self.apply(&mut subject)?;
        Ok(subject.permission.rules)
    }

    /// Like [`AccountEdit::apply`], with the meaning that RocketMQ gives an account when it moves it to ACL 2.0: an
    /// admin has all rights, `PUB` does not deny consuming, and `DENY` denies every action.
    pub fn apply_as_acl_2(&self, subject: &mut AclSubject) -> Result<(), String> {
        self.apply(subject)?;
        subject.user.iter_mut().for_each(end_account);
        let rules = &mut subject.permission.rules;
        rules.retain(|rule| rule.allows || rule.operations == OPERATIONS);
        for rule in rules.iter_mut().filter(|rule| !rule.allows) {
            rule.operations = vec![RuledOperation::All];
        }
        if self.is_admin == Some(true) {
            subject.set_administrator(&[RuledOperation::All]);
        }
        Ok(())
    }
}

impl AccountPart {
    fn general(kind: RuledKind, word: &str) -> Result<AccountPart, String> {
        let layer = AccessLayer::Default;
        let rules = rules_of(&general_rule(layer, Some(kind)), word)?;
        Ok(AccountPart { layer, kind, rules })
    }

    /// `entries` are names with their words. If a name is listed twice, its last word counts.
    fn listed(kind: RuledKind, entries: Vec<(&str, &str)>) -> Result<AccountPart, RefusalReason> {
        let (layer, mut lists, mut names) = (AccessLayer::Custom, Vec::new(), HashSet::new());
        for (name, word) in entries.into_iter().rev() {
            if names.len() == ACCESS_RULES_MAX {
                return Err(too_many_entries());
            }
            let named = AccessRule {
                name: name.into(),
                is_prefix: false,
                ..general_rule(layer, Some(kind))
            };
            let rules = rules_of(&named, word)?;
            if names.insert(name) {
                lists.push(rules);
            }
        }
        let rules = lists.into_iter().rev().flatten().collect();
        Ok(AccountPart { layer, kind, rules })
    }
}

pub fn is_account(user: &UserSpec) -> bool {
    user.tags.iter().any(|tag| **tag == *ACCOUNT_TAG)
}

/// The user gets the checks of ACL 2.0 from now on.
pub fn end_account(user: &mut UserSpec) {
    user.tags.retain(|tag| **tag != *ACCOUNT_TAG);
}

/// The entries of the global white list.
pub fn white_list(topology: &Topology) -> impl Iterator<Item = &str> {
    topology
        .parameter(WHITE_LIST)
        .into_iter()
        .flat_map(|it| it.lines())
}

/// `None` if the global white list has these entries already.
pub fn set_white_list(topology: &Topology, entries: &[String]) -> Option<TopologyChange> {
    let name = WHITE_LIST.into();
    if white_list(topology).eq(entries) {
        return None;
    }
    Some(match entries {
        [] => TopologyChange::DeleteParameter { name },
        _ => TopologyChange::SetParameter {
            name,
            value: entries.join("\n").into(),
        },
    })
}

fn short_keys() -> String {
    format!("accessKey and secretKey need at least {KEY_CHARS_MIN} characters")
}

fn split_entry(entry: &str) -> Result<(&str, &str), String> {
    let wrong = || format!("{} is not NAME=PERMISSION", quoted(entry));
    let (name, word) = entry.split_once('=').ok_or_else(wrong)?;
    Ok((name.trim(), word))
}

fn requested_entries(kind: RuledKind, list: &str) -> Result<Vec<(&str, &str)>, RefusalReason> {
    let mut entries = Vec::new();
    for entry in list.split(',').filter(|entry| !entry.trim().is_empty()) {
        let (name, word) = split_entry(entry)?;
        check_name(kind, name)?;
        if entries.len() == ACCESS_RULES_MAX {
            return Err(too_many_entries());
        }
        entries.push((name, word));
    }
    Ok(entries)
}

fn known_word<'w>(word: &'w str, notes: &mut Vec<String>) -> &'w str {
    if decisions_of(word).is_ok() {
        return word;
    }
    // In a file, the line of a secret can slip into this one.
    let shown = word.split([' ', ':']).next().unwrap_or_default();
    notes.push(format!(
        "as in RocketMQ, a permission that begins with {} means DENY; the words are DENY, PUB, SUB and PUB|SUB",
        quoted(shown)
    ));
    DENY
}

/// Whether a word allows each of [`OPERATIONS`].
fn decisions_of(word: &str) -> Result<[bool; 2], String> {
    match word.trim() {
        "PUB" => Ok([true, false]),
        "SUB" => Ok([false, true]),
        "PUB|SUB" | "SUB|PUB" => Ok([true, true]),
        DENY => Ok([false, false]),
        word => Err(format!(
            "the permission {} is not one of DENY, PUB, SUB, PUB|SUB",
            quoted(word)
        )),
    }
}

fn rules_of(resource: &AccessRule, word: &str) -> Result<Vec<AccessRule>, String> {
    let decisions = decisions_of(word)?;
    let rules = [true, false].map(|allows| {
        let decided = OPERATIONS.into_iter().zip(decisions);
        AccessRule {
            operations: Vec::from_iter(decided.filter(|it| it.1 == allows).map(|it| it.0)),
            allows,
            ..resource.clone()
        }
    });
    Ok(Vec::from_iter(
        rules.into_iter().filter(|rule| !rule.operations.is_empty()),
    ))
}
