//! Makes users of the accounts in RocketMQ's `plain_acl.yml`.
//!
//! RocketMQ writes each command into that file, so the last change wins, whether by command or by editor. Troika never
//! writes the file. A reserved parameter records what it said when it was last applied, and only a part that differs
//! from that record is applied again. That gives the same result.
//!
//! Invariants:
//! - An unchanged part of an account undoes no command, and an unchanged secret brings no deleted account back.
//! - An account that is removed from the files is deleted. If no file is found, none is.
//! - An account never takes over a user with a password, or one of the configuration.
//! - The record is written last, so an interrupted change is repeated.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use broker::id::NamespaceId;
use broker::topology::{
    AccessLayer, SigningSecret, Topology, TopologyChange, TopologyScope, UserOrigin,
};
use config::plain_acl::{FileAccount, PlainAclConfig};
use config::{ConfigError, ServerConfig, WhiteAddress};
use declarations::rocketmq::acl_account::{
    ACCOUNT_TAG, AccountEdit, WrittenRights, end_account, set_white_list, white_list,
};
use declarations::rocketmq::acl_entry::{entry_line, is_general};
use declarations::rocketmq::acl_subject::AclSubject;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::error::ServerError;
use crate::setup::apply_changes::ApplyChanges;
use crate::setup::note::SetupNote;
use crate::setup::vhosts;

pub(crate) const RECORD: &str = "\0users/accounts";
const APPLIED: SetupNote<AccountRecord> = SetupNote::new(RECORD);

/// What the files said when they were last applied.
#[derive(Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(default)]
struct AccountRecord {
    /// See [`PlainAclConfig::is_followed`].
    is_followed: bool,
    white_list: Vec<String>,
    accounts: BTreeMap<String, AppliedAccount>,
}

/// The digests of the parts of an account.
#[derive(Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(default)]
struct AppliedAccount {
    secret: u64,
    admin: u64,
    /// `None` if the address is blank, or does not apply.
    white: Option<u64>,
    rules: Vec<u64>,
    /// Of the user that the account alone makes. `None` if it belongs to the commands.
    whole: Option<u64>,
}

/// The changes that make users and the white list match the files.
#[derive(Default)]
pub(crate) struct AccountChanges {
    changes: Vec<(NamespaceId, TopologyChange)>,
    warnings: Vec<String>,
}

struct AccountPlan<'a> {
    names: TopologyScope<'a>,
    config: &'a ServerConfig,
    files: &'a PlainAclConfig,
    /// `None` if no file was ever applied.
    before: Option<&'a AccountRecord>,
    after: AccountRecord,
    /// The users that commands had made before the first file.
    kept: BTreeMap<String, AppliedAccount>,
    result: AccountChanges,
}

impl AccountChanges {
    /// The topology must have the virtual hosts of the configuration. The error names the line of an account.
    pub fn of(topology: &Topology, config: &ServerConfig) -> Result<AccountChanges, ServerError> {
        check_found(topology, &config.plain_acl)?;
        AccountChanges::with_files(topology, config, &config.plain_acl)
    }

    fn with_files(
        topology: &Topology,
        config: &ServerConfig,
        files: &PlainAclConfig,
    ) -> Result<AccountChanges, ServerError> {
        let before = APPLIED.read(topology);
        if before.is_none() && files.files.is_empty() {
            return Ok(AccountChanges::default());
        }
        let mut plan = AccountPlan {
            names: topology.scope(vhosts::find(topology, &config.listeners.remoting_vhost)),
            config,
            files,
            before: before.as_ref(),
            after: AccountRecord {
                is_followed: files.is_followed(),
                ..AccountRecord::default()
            },
            kept: BTreeMap::new(),
            result: AccountChanges::default(),
        };
        for account in &files.content.accounts {
            let failure = |why| format!("{}: account {:?}: {why}", account.place, account.name);
            plan.add(account)
                .map_err(failure)
                .map_err(ConfigError::Value)?;
        }
        plan.remove_absent().map_err(ConfigError::Value)?;
        plan.set_white_lists();
        let result = plan.finish();
        // One that the topology refuses must not leave the others applied.
        let Ok(tried) = ApplyChanges::apply(&mut topology.clone(), result.changes.clone());
        let tried = tried.into_iter().collect::<Result<(), _>>();
        tried.map(|()| result).map_err(ServerError::Refused)
    }

    /// Logs the warnings, and returns all changes.
    pub fn in_order(self) -> Vec<(NamespaceId, TopologyChange)> {
        for warning in &self.warnings {
            tracing::warn!("{warning}");
        }
        self.changes
    }
}

/// Whether the topology has accounts that end with their files.
pub(crate) fn are_followed(topology: &Topology) -> bool {
    let record = APPLIED.read(topology);
    record.is_some_and(|it| it.is_followed && !it.accounts.is_empty())
}

/// Refuses to delete all accounts because their files are missing.
pub(crate) fn check_found(topology: &Topology, files: &PlainAclConfig) -> Result<(), ConfigError> {
    if files.is_followed() && files.content.versions.is_empty() && are_followed(topology) {
        return Err(ConfigError::Value(format!(
            "the data has RocketMQ's accounts, but no file is at {}; bring it back, or write `accounts:` into it to \
             delete them",
            files.files.join(" or ")
        )));
    }
    Ok(())
}

/// The topology without what only the files have made. `None` if no file was ever applied.
pub(crate) fn without_files(topology: &Topology, config: &ServerConfig) -> Option<Topology> {
    topology.parameter(RECORD)?;
    let undone = AccountChanges::with_files(topology, config, &PlainAclConfig::default()).ok()?;
    let mut rest = topology.clone();
    let Ok(_) = ApplyChanges::apply(&mut rest, undone.changes);
    Some(rest)
}

impl AccountPlan<'_> {
    fn add(&mut self, account: &FileAccount) -> Result<(), String> {
        let (mut notes, name) = (Vec::new(), &account.name);
        let edit = if self.files.import_only {
            edit_of(&with_words_of_acl_2(account), &mut notes)?
        } else {
            edit_of(account, &mut notes)?
        };
        let mut fresh = AclSubject::missing(name);
        let blank = WhiteAddress::default();
        let white = match self.files.import_only {
            true => &blank,
            false => &account.white_address,
        };
        apply(&edit, Some(white), &mut fresh)?;
        let mut applied = AppliedAccount::of(&edit, white, &fresh);
        let known = AclSubject::find(self.names, name);
        let earlier = self.before.and_then(|it| it.accounts.get(name));
        if self.belongs_to_another(&known, name, earlier.is_some()) {
            self.warn(
                account,
                "is left out, because Troika has its own user of this name",
            );
            return Ok(());
        }
        let mut subject = known.clone();
        if self.files.import_only {
            applied.whole = None;
            if earlier.is_none() && known.user.is_none() {
                edit.apply_as_acl_2(&mut subject)?;
            }
        } else if let Some(earlier) = earlier.filter(|_| known.user.is_some()) {
            let white = Some(white).filter(|_| applied.white != earlier.white);
            let edit = applied.changed_since(earlier, edit);
            if known.secret().is_some() || edit.secret.is_some() {
                apply(&edit, white, &mut subject)?;
            }
        } else if earlier.is_some_and(|earlier| earlier.secret == applied.secret) {
            if earlier != Some(&applied) {
                let text =
                    "stays deleted, as a command has left it; a new secretKey creates it again";
                self.warn(account, text);
            }
        } else if self.before.is_none() && known.secret().is_some() {
            let text = "stays as commands have made it; only later changes of the file apply";
            self.warn(account, text);
            self.kept.insert(name.clone(), applied.clone());
            // This changes no part, but makes the user an account.
            applied.changed_since(&applied, edit).apply(&mut subject)?;
        } else {
            apply(&edit, Some(white), &mut subject)?;
        }
        if earlier != Some(&applied) {
            (notes.iter()).for_each(|note| self.warn(account, &format!("has a mistake: {note}")));
        }
        self.after.accounts.insert(name.clone(), applied);
        self.change(&known, subject)
    }

    /// A password that is set later does not end the file's say about its own account.
    fn belongs_to_another(&self, known: &AclSubject, name: &str, is_recorded: bool) -> bool {
        let has_password = known.user.iter().any(|it| !it.password_hash.is_empty());
        (has_password && !is_recorded) || self.is_configured(name)
    }

    fn is_configured(&self, name: &str) -> bool {
        let stored = self.names.topology().user(name);
        stored.is_some_and(|user| user.origin == UserOrigin::Configuration)
            || self.config.users.iter().any(|user| user.name == name)
    }

    /// Deletes the accounts that the files lack now. While no file is followed, those stay that a command has changed:
    /// RocketMQ would still have them in its file.
    fn remove_absent(&mut self) -> Result<(), String> {
        for (name, earlier) in self.before.into_iter().flat_map(|it| &it.accounts) {
            if self.after.accounts.contains_key(name) || self.is_configured(name) {
                continue;
            }
            let known = AclSubject::find(self.names, name);
            let is_unused = self.files.files.is_empty() && earlier.whole == Some(digest_of(&known));
            if !self.files.is_followed() && !is_unused {
                let whole = earlier.whole.filter(|_| !self.files.import_only);
                let released = AppliedAccount {
                    white: None,
                    whole,
                    ..earlier.clone()
                };
                self.after.accounts.insert(name.clone(), released);
                continue;
            }
            let mut subject = known.clone();
            subject.user.take_if(|user| user.password_hash.is_empty());
            if let Some(user) = &mut subject.user {
                user.signing_secret = None;
                end_account(user);
                WhiteAddress::default().set_in(&mut user.tags);
            }
            self.change(&known, subject)?;
        }
        Ok(())
    }

    /// An entry that the files have added or removed is added or removed. With ACL 1.0, all white lists end,
    /// and the remaining accounts get the checks of ACL 2.0.
    fn set_white_lists(&mut self) {
        let (topology, none) = (self.names.topology(), AccountRecord::default());
        let before = self.before.unwrap_or(&none);
        let now = Vec::from_iter(self.files.white_list().iter().map(ToString::to_string));
        let mut entries = Vec::from_iter(white_list(topology).map(str::to_owned));
        if before.is_followed && !self.after.is_followed {
            entries.clear();
            // They come first, because one of the other changes may delete the user.
            let cleared = topology.users().filter_map(|user| {
                let mut ended = (**user).clone();
                WhiteAddress::default().set_in(&mut ended.tags);
                end_account(&mut ended);
                (ended != **user).then_some((NamespaceId::DEFAULT, TopologyChange::SetUser(ended)))
            });
            self.result.changes.splice(..0, cleared);
        }
        entries.retain(|entry| now.contains(entry) || !before.white_list.contains(entry));
        for entry in &now {
            if !before.white_list.contains(entry) && !entries.contains(entry) {
                entries.push(entry.clone());
            }
        }
        let change = set_white_list(topology, &entries);
        let change = change.map(|change| (NamespaceId::DEFAULT, change));
        self.result.changes.extend(change);
        self.after.white_list = now;
    }

    fn finish(mut self) -> AccountChanges {
        let note = |record: &AccountRecord| (NamespaceId::DEFAULT, APPLIED.set(record));
        if self.before.is_none() {
            // After an interruption, the users that are half made must not count as those of commands.
            let first = AccountRecord {
                accounts: self.kept,
                ..AccountRecord::default()
            };
            self.result.changes.insert(0, note(&first));
        }
        if self.before != Some(&self.after) {
            self.result.changes.push(note(&self.after));
        }
        self.result
    }

    fn change(&mut self, known: &AclSubject, subject: AclSubject) -> Result<(), String> {
        let changes = known.changes_to(subject);
        let changes = changes.map_err(|reason| reason.text)?.into_iter();
        let namespace = self.names.namespace();
        let changes = changes.map(|change| (namespace, change));
        self.result.changes.extend(changes);
        Ok(())
    }

    fn warn(&mut self, account: &FileAccount, text: &str) {
        let warning = format!("{}: account {:?} {text}", account.place, account.name);
        self.result.warnings.push(warning);
    }
}

impl AppliedAccount {
    /// `fresh` is the user that the account alone makes.
    fn of(edit: &AccountEdit, white: &WhiteAddress, fresh: &AclSubject) -> AppliedAccount {
        let (name, secret) = (&*fresh.permission.user, edit.secret.as_ref());
        let parts = edit.parts.iter();
        let admin = [edit.is_admin == Some(true), edit.has_lists];
        AppliedAccount {
            secret: digest([name, secret.map_or("", SigningSecret::reveal)]),
            admin: u64::from(admin[0]) + u64::from(admin == [true; 2]),
            white: (!white.is_blank()).then(|| digest([white.to_string()])),
            rules: Vec::from_iter(parts.map(|it| digest(it.rules.iter().map(entry_line)))),
            whole: Some(digest_of(fresh)),
        }
    }

    /// The parts of this account's edit that differ from `earlier`.
    fn changed_since(&self, earlier: &AppliedAccount, mut edit: AccountEdit) -> AccountEdit {
        edit.secret.take_if(|_| self.secret == earlier.secret);
        edit.is_admin.take_if(|_| self.admin == earlier.admin);
        let mut places = 0..;
        edit.parts.retain(|_| {
            let at = places.next().unwrap_or_default();
            self.rules.get(at) != earlier.rules.get(at)
        });
        edit
    }
}

/// When RocketMQ moves an account to ACL 2.0, every word that it does not know allows everything. Only the two that
/// mean so allow something here, because a misspelt `DENY` must not open a topic.
fn with_words_of_acl_2(account: &FileAccount) -> FileAccount {
    let mut account = account.clone();
    let lists = account.topics.iter_mut().chain(&mut account.groups);
    let defaults = account
        .default_topic
        .iter_mut()
        .chain(&mut account.default_group);
    for text in lists.chain(defaults) {
        let start = text.find('=').map_or(0, |at| at + 1);
        if matches!(&*text[start..].trim().to_ascii_uppercase(), "ALL" | "ANY") {
            text.replace_range(start.., "PUB|SUB");
        }
    }
    account
}

fn edit_of(account: &FileAccount, notes: &mut Vec<String>) -> Result<AccountEdit, String> {
    let rights = WrittenRights {
        is_admin: account.is_admin,
        default_topic: account.default_topic.as_deref(),
        default_group: account.default_group.as_deref(),
        topics: &account.topics,
        groups: &account.groups,
    };
    Ok(AccountEdit {
        secret: Some(SigningSecret::new(&account.secret_key.0)),
        ..AccountEdit::of_rights(rights, notes).map_err(|reason| reason.text)?
    })
}

/// An entry of ACL 2.0 for all names would override the account's rules, so it ends with their change.
fn apply(
    edit: &AccountEdit,
    white: Option<&WhiteAddress>,
    subject: &mut AclSubject,
) -> Result<(), String> {
    if !edit.parts.is_empty() {
        let rules = &mut subject.permission.rules;
        rules.retain(|rule| rule.layer != AccessLayer::Custom || !is_general(rule));
    }
    edit.apply(subject)?;
    if let (Some(white), Some(user)) = (white, &mut subject.user) {
        white.set_in(&mut user.tags);
    }
    Ok(())
}

/// Of all that a command can change in a user. The order of tags and rules does not count.
fn digest_of(subject: &AclSubject) -> u64 {
    let Some(user) = &subject.user else {
        return 0;
    };
    let mut lines = Vec::from_iter(subject.permission.rules.iter().map(entry_line));
    // The records of 0.6.0 are without that tag.
    let tags = user.tags.iter().filter(|tag| ***tag != *ACCOUNT_TAG);
    lines.extend(tags.map(ToString::to_string));
    lines.sort();
    let secret = subject.secret().map_or("", SigningSecret::reveal);
    let state = if user.is_disabled { "disabled" } else { "" };
    let fields = [&*user.name, secret, &*user.password_hash, state].into_iter();
    digest(
        fields
            .chain(subject.patterns())
            .chain(lines.iter().map(String::as_str)),
    )
}

fn digest(texts: impl IntoIterator<Item = impl AsRef<str>>) -> u64 {
    let mut hash = Sha256::new();
    for text in texts {
        hash.update(text.as_ref());
        hash.update([0]);
    }
    let bytes: [u8; 32] = hash.finalize().into();
    u64::from_le_bytes(*bytes.first_chunk().expect("32 bytes"))
}
