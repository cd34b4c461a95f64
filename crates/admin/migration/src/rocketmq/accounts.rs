//! The accounts of ACL 1.0 and the users of ACL 2.0, as users and permissions in the definitions.
//!
//! A user is taken over with its SecretKey and its rights, or not at all. A user of this server is never changed. All
//! that stays behind counts as skipped, unless the user exists here.
//!
//! Caveat: the global white list is only named. It would open this server to clients without credentials.

use std::collections::{BTreeMap, BTreeSet};

use api::answer::UserRow;
use api::definitions::{self, DefinitionOutcome};
use api::question;
use cli::ServerOptions;
use cli::failure::CommandFailure;
use cli::output::shown_text;
use config::WhiteAddress;
use remoting::RequestCode;
use remoting::body::{AclInfo, AclUserInfo, PlainAccount, PlainAccounts, from_slice};
use remoting::json::Json;
use serde_json::{Value, json};

use super::client::{RemotingPeer, no_fields};
use super::masters::ListedBrokers;
use crate::plan::survey::SourceSurvey;

const ADMINISTRATOR: &str = "administrator";
/// Gives a user the checks of ACL 1.0.
const ACCOUNT_TAG: &str = "acl-account";
const SUPER_ENTRY: &str = "Super * All Allow";
const HIDDEN: &str = "not carried over, because the source hides their SecretKey";
const UNENFORCED: &str = "the source's accounts bind only clients that need credentials here; clients of this machine \
                          and of TROIKA_TRUST may need none, unless access.anonymous_networks = []";
/// A remark names at most this many users.
const NAMED_MAX: usize = 50;

/// The objects for one user in the definitions. The permission lacks its virtual host.
#[derive(Clone, PartialEq)]
struct DefinedUser {
    user: Value,
    permission: Value,
}

/// What the masters have told so far.
#[derive(Default)]
struct SourceAccounts {
    users: BTreeMap<String, DefinedUser>,
    /// The users about which a remark says this.
    remarks: BTreeMap<String, BTreeSet<String>>,
    white_list: BTreeSet<String>,
}

/// Adds the accounts of the masters with these names. `vhost` is where RocketMQ's clients work.
pub(super) fn add_to<'a>(
    survey: &mut SourceSurvey,
    (brokers, names): (&ListedBrokers, impl Iterator<Item = &'a String>),
    vhost: &str,
    server: &ServerOptions,
) -> Result<(), CommandFailure> {
    let mut accounts = SourceAccounts::default();
    for name in names {
        if let Err(why) = accounts.read(&mut brokers.connect(name)?, brokers.has_keys()) {
            let why = why.lines().next().unwrap_or_default();
            survey.skipped.push(shown_text(&format!(
                "not carried over: the accounts of broker \"{name}\"; name its plain_acl.yml in plain_acl.files, or \
                 create them with mqadmin ({why})"
            )));
        }
    }
    let has_users = !accounts.users.is_empty();
    let own: Vec<UserRow> = server.ask(&question::all())?.rows;
    let mut existing = BTreeSet::from_iter(own.into_iter().map(|it| it.name));
    existing.retain(|name| accounts.forget(name));
    survey.remarks.extend(naming(
        "these users exist here, and stay as they are",
        &existing,
    ));
    if has_users {
        let preview = server.ask(&definitions::preview(None, accounts.definitions(vhost)))?;
        for note in preview.rows {
            if note.outcome == DefinitionOutcome::Refused {
                let remark = format!("not carried over ({})", note.reason);
                accounts.leave(&note.name, &remark);
            }
        }
        let definitions = accounts.definitions(vhost);
        for category in ["users", "permissions"] {
            survey.definitions[category] = definitions[category].clone();
        }
        survey.remarks.push(UNENFORCED.to_owned());
    }
    survey.skipped.extend(accounts.remarks());
    Ok(())
}

impl SourceAccounts {
    /// A broker of 4.x without ACL never answers these requests, so its settings decide which are made.
    fn read(&mut self, master: &mut RemotingPeer, has_keys: bool) -> Result<(), String> {
        let settings = master.settings()?;
        let value = |key: &str| settings.get(key).map_or("", String::as_str);
        let is_on = |key| value(key).eq_ignore_ascii_case("true");
        if is_on("authenticationEnabled") || !value("authenticationMetadataProvider").is_empty() {
            let users: Vec<AclUserInfo> = list(master, RequestCode::AuthListUser)?;
            let has_acls =
                is_on("authorizationEnabled") || !value("authorizationMetadataProvider").is_empty();
            let acls: Vec<AclInfo> = match has_acls {
                true => list(master, RequestCode::AuthListAcl)?,
                false => Vec::new(),
            };
            let acls = BTreeMap::from_iter(acls.iter().map(|acl| (acl.subject.as_deref(), acl)));
            for user in users {
                let subject = format!("User:{}", user.username.as_deref().unwrap_or_default());
                self.add_user(user, acls.get(&Some(&*subject)).copied());
            }
        } else if has_keys && value("aclEnable").is_empty() {
            // Another Troika has users without these settings, and hides their secrets. Apache 5 fails here.
            let users = list::<AclUserInfo>(master, RequestCode::AuthListUser).unwrap_or_default();
            for name in users.into_iter().filter_map(|it| it.username) {
                self.note(&name, HIDDEN);
            }
        }
        if is_on("aclEnable") {
            let plain: PlainAccounts =
                master.body(RequestCode::GetBrokerClusterAclConfig, &no_fields())?;
            self.white_list.extend(plain.global_white_addrs);
            (plain.plain_access_configs.into_iter()).for_each(|it| self.add_account(it));
        }
        Ok(())
    }

    fn add_account(&mut self, account: PlainAccount) {
        let mut tags = Vec::from_iter(account.admin.then(|| ADMINISTRATOR.into()));
        tags.push(ACCOUNT_TAG.into());
        let white = account.white_remote_address.unwrap_or_default();
        match white.parse::<WhiteAddress>() {
            Ok(white) => white.set_in(&mut tags),
            Err(_) => self.note(
                &account.access_key,
                "not carried over: the whiteRemoteAddress of these users",
            ),
        }
        let tags = Vec::from_iter(tags.iter().map(ToString::to_string));
        let rights = json!({ "rocketmq_account": {
            "admin": account.admin,
            "defaultTopicPerm": account.default_topic_perm,
            "defaultGroupPerm": account.default_group_perm,
            "topicPerms": account.topic_perms.unwrap_or_default(),
            "groupPerms": account.group_perms.unwrap_or_default(),
        }});
        self.add(
            account.access_key,
            account.secret_key,
            json!({ "tags": tags }),
            rights,
        );
    }

    fn add_user(&mut self, user: AclUserInfo, acl: Option<&AclInfo>) {
        let is = |field: &Option<String>, word| {
            field
                .as_deref()
                .is_some_and(|it| it.eq_ignore_ascii_case(word))
        };
        let (name, is_super) = (
            user.username.unwrap_or_default(),
            is(&user.user_type, "Super"),
        );
        let mut lines = Vec::from_iter(is_super.then(|| SUPER_ENTRY.to_owned()));
        for policy in acl.iter().flat_map(|acl| &acl.policies) {
            for entry in &policy.entries {
                if entry.resource.starts_with("Cluster:") {
                    self.note(
                        &name,
                        "not carried over: the entries for Cluster of these users",
                    );
                    continue;
                }
                let sources = entry.source_ips.as_deref().unwrap_or_default().join(",");
                let (kind, actions) = (
                    policy.policy_type.as_deref().unwrap_or("Custom"),
                    entry.actions.join(","),
                );
                lines.push(format!(
                    "{kind} {} {actions} {} {sources}",
                    entry.resource, entry.decision
                ));
            }
        }
        let tags = Vec::from_iter(is_super.then_some(ADMINISTRATOR));
        let fields = json!({ "tags": tags, "disabled": is(&user.user_status, "disable") });
        self.add(
            name,
            user.password,
            fields,
            json!({ "rocketmq_acl": lines }),
        );
    }

    /// Each user has the values of the first master that knows it.
    fn add(
        &mut self,
        name: String,
        secret: Option<String>,
        mut user: Value,
        mut permission: Value,
    ) {
        let Some(secret) = secret.filter(|it| !it.is_empty()) else {
            return self.note(&name, HIDDEN);
        };
        (user["name"], user["secret_key"]) = (json!(name), json!(secret));
        permission["user"] = json!(name);
        for pattern in ["configure", "write", "read"] {
            permission[pattern] = json!("");
        }
        let defined = DefinedUser { user, permission };
        if *self.users.entry(name.clone()).or_insert(defined.clone()) != defined {
            self.note(
                &name,
                "these users differ among the brokers, and get the values of the first",
            );
        }
    }

    /// Returns whether the source has this user.
    fn forget(&mut self, name: &str) -> bool {
        let is_defined = self.users.remove(name).is_some();
        let remarks = self.remarks.values_mut();
        remarks.fold(is_defined, |is_known, names| names.remove(name) || is_known)
    }

    fn leave(&mut self, name: &str, remark: &str) {
        if self.users.remove(name).is_some() {
            self.note(name, remark);
        }
    }

    fn note(&mut self, name: &str, remark: &str) {
        self.remarks
            .entry(remark.into())
            .or_default()
            .insert(name.into());
    }

    fn definitions(&self, vhost: &str) -> Value {
        let permissions = self.users.values().map(|it| {
            let mut permission = it.permission.clone();
            permission["vhost"] = json!(vhost);
            permission
        });
        let users = Vec::from_iter(self.users.values().map(|it| &it.user));
        json!({ "users": users, "permissions": Vec::from_iter(permissions) })
    }

    fn remarks(&self) -> Vec<String> {
        let remarks = self.remarks.iter();
        let mut remarks = Vec::from_iter(remarks.flat_map(|(remark, names)| naming(remark, names)));
        let white_list = Vec::from_iter(self.white_list.iter().map(String::as_str)).join(",");
        if !white_list.is_empty() {
            remarks.push(format!(
                "not carried over: the global white list; `mqadmin updateGlobalWhiteAddr -g '{white_list}'` sets it"
            ));
        }
        remarks
    }
}

/// The lines that say this about these users.
fn naming(remark: &str, names: &BTreeSet<String>) -> Vec<String> {
    let names = Vec::from_iter(names.iter().map(String::as_str));
    let line = |names: &[&str]| format!("{remark}: {}", names.join(", "));
    names.chunks(NAMED_MAX).map(line).collect()
}

/// An empty list has no body.
fn list<T: Json>(master: &mut RemotingPeer, code: RequestCode) -> Result<Vec<T>, String> {
    master.call(code, &no_fields(), |response| match response.body {
        [] => Some(Vec::new()),
        body => from_slice(body).ok(),
    })
}
