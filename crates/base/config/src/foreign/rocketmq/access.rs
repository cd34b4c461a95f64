//! The keys of RocketMQ's two ACLs.
//!
//! ACL 2.0 has one switch for signatures and one for rights, each with a list of exempt requests. ACL 1.0 checks both.
//!
//! Invariant: the file turns no check off for a server that has users of its own. They may be meant for other
//! protocols, and their operator has not chosen that. Nor does it for data that began without these switches: release
//! 0.5.0 checked everything, whatever they said.

use toml::{Table, Value};

use super::SettingsAboveConf;
use super::file::BrokerConfFile;
use super::lenient_json::credentials;
use super::translator::{ANONYMOUS, choice};
use crate::ServerConfig;
use crate::foreign::KeyOutcome::{self, Changed, Omitted, Refused, Taken};
use crate::foreign::catalog::fulfilled;
use crate::foreign::{TranslatedSettings, USER_ENTRY};
use crate::plain_acl::usual_files;

const ACL_1: &str = "aclEnable";
const AUTHENTICATION: &str = "authenticationEnabled";
const AUTHORIZATION: &str = "authorizationEnabled";
const FIRST_USER: &str = "initAuthenticationUser";
const USER_STORE: &str = "authenticationMetadataProvider";
pub(super) const APACHE_PACKAGE: &str = "org.apache.rocketmq.";
const FILES: &str = "plain_acl.files";
const CHECK_SIGNATURES: &str = "rocketmq.check_signatures";
const CHECK_RIGHTS: &str = "rocketmq.check_rights";
const SIGNATURE_EXEMPTIONS: &str = "rocketmq.signature_exempt_requests";
const RIGHTS_EXEMPTIONS: &str = "rocketmq.rights_exempt_requests";
/// The settings by which the file turns checks off.
pub(super) const RELAXING_KEYS: [&str; 4] = [
    CHECK_SIGNATURES,
    CHECK_RIGHTS,
    SIGNATURE_EXEMPTIONS,
    RIGHTS_EXEMPTIONS,
];
/// Each request is compared with all.
const EXEMPT_REQUESTS_MAX: usize = 256;
const UNPROVEN: &str = "as in RocketMQ, no signature is checked, so a client needs only the name of a user; \
    authenticationEnabled=true ends that";

/// Translates one line.
pub(super) struct AccessKeys<'a> {
    pub file: &'a BrokerConfFile,
    pub above: SettingsAboveConf,
    pub found: &'a mut TranslatedSettings,
    pub place: &'a str,
}

impl AccessKeys<'_> {
    /// `None` for any other key, and for one that asks for nothing. The error says what the value must be.
    pub fn outcome(&mut self, key: &str, value: &str) -> Result<Option<KeyOutcome>, String> {
        Ok(Some(match key {
            _ if value.is_empty() => return Ok(None),
            ACL_1 | AUTHENTICATION | AUTHORIZATION if choice(value)? => self.switch(key),
            "migrateAuthFromV1Enabled" if choice(value)? => self.import_accounts(),
            "migrateAuthFromV1Enabled" => Taken("the default, which needs no setting".into()),
            "authenticationWhitelist" => {
                self.exempt(value, AUTHENTICATION, SIGNATURE_EXEMPTIONS)?
            }
            "authorizationWhitelist" => self.exempt(value, AUTHORIZATION, RIGHTS_EXEMPTIONS)?,
            FIRST_USER => self.super_user(value, ["username", "password"])?,
            "innerClientAuthenticationCredentials" => self.user_of_brokers(value)?,
            USER_STORE if !self.is_on(AUTHENTICATION) && value.starts_with(APACHE_PACKAGE) => {
                self.leave_checks_to_proxy();
                fulfilled("the broker stores users, also if only a proxy asks for them")
            }
            "authenticationProvider" | USER_STORE | "authenticationStrategy" => {
                self.provider(value, AUTHENTICATION)
            }
            "authorizationProvider" | "authorizationMetadataProvider" | "authorizationStrategy" => {
                self.provider(value, AUTHORIZATION)
            }
            _ => return Ok(None),
        }))
    }

    pub fn require_credentials(&mut self) -> KeyOutcome {
        self.take(ANONYMOUS, Value::Array(Vec::new()));
        self.take("access.default_users", false);
        match self.above.has_anonymous {
            Some(true) => Changed(format!(
                "clients in Troika's own {ANONYMOUS} need no credentials"
            )),
            Some(false) | None => Taken("a demand for credentials".into()),
        }
    }

    /// One of the three switches is on.
    fn switch(&mut self, key: &str) -> KeyOutcome {
        let demand = self.require_credentials();
        let (other, unchecked) = match key {
            ACL_1 => {
                self.take(FILES, usual_files(&self.file.path));
                return demand;
            }
            AUTHENTICATION => (AUTHORIZATION, CHECK_RIGHTS),
            _ => (AUTHENTICATION, CHECK_SIGNATURES),
        };
        if self.is_on(other) || self.is_on(ACL_1) {
            return demand;
        }
        if self.above.has_users {
            return Changed(format!(
                "Troika has users of its own, so it acts as with {other}=true, unless {unchecked} is false"
            ));
        }
        self.take(unchecked, false);
        if unchecked == CHECK_SIGNATURES {
            let warning = format!("{}: {UNPROVEN}", self.place);
            self.found.warnings.push(warning);
        }
        demand
    }

    fn import_accounts(&mut self) -> KeyOutcome {
        if self.is_on(ACL_1) {
            return fulfilled("with aclEnable=true, the accounts are users already");
        }
        self.leave_checks_to_proxy();
        self.take(FILES, usual_files(&self.file.path));
        self.take("plain_acl.import_only", true)
    }

    /// The list may also name the calls of gRPC, which a broker never gets.
    fn exempt(
        &mut self,
        list: &str,
        switch: &str,
        ours: &'static str,
    ) -> Result<KeyOutcome, String> {
        let items = list.split(',').map(str::trim).filter(|it| !it.is_empty());
        let is_code = |item: &&str| item.parse::<u16>().is_ok_and(|it| it.to_string() == *item);
        let (codes, others): (Vec<&str>, Vec<&str>) = items.partition(is_code);
        if codes.len() > EXEMPT_REQUESTS_MAX {
            return Err(format!("it must have at most {EXEMPT_REQUESTS_MAX} codes"));
        }
        if !self.is_on(switch) {
            return Ok(Omitted(format!("as in RocketMQ, it needs {switch}=true")));
        }
        if self.is_on(ACL_1) {
            return Ok(Omitted(format!(
                "as in RocketMQ, {ACL_1}=true exempts no request"
            )));
        }
        if self.above.has_users {
            return Ok(Omitted(format!(
                "Troika has users of its own, so only {ours} exempts requests"
            )));
        }
        let taken = self.take(ours, codes);
        Ok(match others.len() {
            0 => taken,
            count => Changed(format!(
                "as in RocketMQ's broker, only numbers count, and {count} of its entries are none"
            )),
        })
    }

    /// `fields` name the user and its secret in the JSON text.
    fn super_user(&mut self, json: &str, fields: [&str; 2]) -> Result<KeyOutcome, String> {
        let [name, secret] = credentials(json, fields)?;
        self.leave_checks_to_proxy();
        let entry = [
            ("name", Value::from(name)),
            ("secret_key", Value::from(secret)),
            ("tags", Value::from(vec!["administrator"])),
            ("initial", Value::from(true)),
        ];
        let entry = entry.map(|(key, value)| (key.to_owned(), value));
        self.found.users.push(Table::from_iter(entry));
        Ok(Taken(USER_ENTRY.into()))
    }

    /// RocketMQ's brokers sign their requests to each other as this user. Ours prove its secret on their links.
    fn user_of_brokers(&mut self, json: &str) -> Result<KeyOutcome, String> {
        const FIELDS: [&str; 2] = ["accessKey", "secretKey"];
        let [name, _] = credentials(json, FIELDS)?;
        if self.demands_credentials() {
            self.take("replication.secret_user", name.as_str());
        }
        let first = self.file.value(FIRST_USER);
        let first = first.and_then(|it| credentials(it, ["username", "password"]).ok());
        if first.is_some_and(|[first, _]| first == name) {
            return Ok(Taken(USER_ENTRY.into()));
        }
        self.super_user(json, FIELDS)
    }

    /// A class that checks credentials or rights while `switch` is on.
    fn provider(&self, class: &str, switch: &str) -> KeyOutcome {
        match (self.is_on(switch), class.starts_with(APACHE_PACKAGE)) {
            (false, _) => Omitted(format!("as in RocketMQ, it needs {switch}=true")),
            (true, true) => fulfilled("Troika's users and their permissions decide about every request"),
            (true, false) => Refused(
                "Troika loads no Java class, and this one decides about access; give Troika's users the same rights \
                 with mqadmin createAcl, and remove the key"
                    .into(),
            ),
        }
    }

    /// A broker whose switches are all off has users only for a proxy. It checks what its own proxy asks for.
    fn leave_checks_to_proxy(&mut self) {
        if self.above.has_users || self.above.has_anonymous.is_some() || self.has_switch_on() {
            return;
        }
        if !self.above.proxy_needs_credentials {
            self.take(CHECK_SIGNATURES, false);
        }
        if !self.above.proxy_needs_permissions {
            self.take(CHECK_RIGHTS, false);
        }
    }

    /// Whether the broker does, or the proxy in its process.
    fn demands_credentials(&self) -> bool {
        self.has_switch_on() || self.above.proxy_needs_credentials
    }

    fn has_switch_on(&self) -> bool {
        let mut switches = [ACL_1, AUTHENTICATION, AUTHORIZATION].into_iter();
        switches.any(|it| self.is_on(it))
    }

    fn is_on(&self, switch: &str) -> bool {
        self.file
            .value(switch)
            .is_some_and(|it| choice(it) == Ok(true))
    }

    fn take(&mut self, ours: &'static str, value: impl Into<Value>) -> KeyOutcome {
        self.found.set(ours, value.into(), self.place);
        Taken(ours.into())
    }
}

impl ServerConfig {
    /// The settings by which `broker.conf` turns checks off, and that Troika's own settings do not have.
    pub fn checks_relaxed_by_file(&self) -> &[&'static str] {
        &self.foreign.relaxed_checks
    }

    /// Gives those settings their defaults again.
    pub fn restore_relaxed_checks(&mut self) {
        let is_relaxed = |key| self.foreign.relaxed_checks.contains(&key);
        let rocketmq = &mut self.rocketmq;
        rocketmq.check_signatures |= is_relaxed(CHECK_SIGNATURES);
        rocketmq.check_rights |= is_relaxed(CHECK_RIGHTS);
        if is_relaxed(SIGNATURE_EXEMPTIONS) {
            rocketmq.signature_exempt_requests.clear();
        }
        if is_relaxed(RIGHTS_EXEMPTIONS) {
            rocketmq.rights_exempt_requests.clear();
        }
    }
}
