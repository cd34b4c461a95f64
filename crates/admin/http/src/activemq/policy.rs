//! What `[jolokia]` permits. The tags and permissions of a user apply in addition.

use std::net::IpAddr;

use config::{JolokiaConfig, MbeanRuleConfig};

use super::mbeans::{JmxFailure, ObjectName, is_match};

pub(crate) struct JolokiaPolicy {
    config: JolokiaConfig,
    allowed: Vec<MbeanRule>,
    denied: Vec<MbeanRule>,
}

struct MbeanRule {
    /// `None` stands for every MBean.
    pattern: Option<ObjectName>,
    members: MbeanRuleConfig,
}

/// `None` permits everything.
fn is_listed(list: Option<&Vec<String>>, word: &str) -> bool {
    list.is_none_or(|list| list.iter().any(|it| it.eq_ignore_ascii_case(word)))
}

impl JolokiaPolicy {
    /// A rule with a malformed name allows nothing, and denies for every MBean.
    pub fn new(config: &JolokiaConfig) -> JolokiaPolicy {
        let rule = |rule: &MbeanRuleConfig| MbeanRule {
            pattern: ObjectName::parse(&rule.name).ok(),
            members: rule.clone(),
        };
        JolokiaPolicy {
            allowed: config
                .allow
                .iter()
                .map(rule)
                .filter(|it| it.pattern.is_some())
                .collect(),
            denied: config.deny.iter().map(rule).collect(),
            config: config.clone(),
        }
    }

    /// `origin` may be a whole URL.
    pub(super) fn check_client(
        &self,
        address: IpAddr,
        method: &str,
        origin: &str,
    ) -> Result<(), JmxFailure> {
        let JolokiaConfig {
            networks,
            methods,
            origins,
            ..
        } = &self.config;
        let site = origin
            .match_indices('/')
            .nth(2)
            .map_or(origin, |(at, _)| &origin[..at]);
        let has_site = |patterns: &Vec<String>| patterns.iter().any(|it| is_match(it, site));
        let why = if !networks
            .as_ref()
            .is_none_or(|all| all.iter().any(|it| it.contains(address)))
        {
            format!("No access from client {address} allowed")
        } else if !origins.as_ref().is_none_or(has_site) {
            format!("Origin {site} is not allowed to call this agent")
        } else if !is_listed(methods.as_ref(), method) {
            format!(
                "HTTP method {} is not allowed according to the policy",
                method.to_lowercase()
            )
        } else {
            return Ok(());
        };
        Err(JmxFailure::forbidden(why))
    }

    /// For the types of requests that name no member of an MBean.
    pub(super) fn check_command(&self, command: &str) -> Result<(), JmxFailure> {
        match is_listed(self.config.commands.as_ref(), command) {
            true => Ok(()),
            false => Err(JmxFailure::forbidden(format!(
                "Command type {command} not allowed due to policy used"
            ))),
        }
    }

    /// `mbean` is called only if a rule names the attribute.
    pub(super) fn may_read(&self, attribute: &str, mbean: impl Fn() -> ObjectName) -> bool {
        self.permits("read", attribute, |rule| &rule.attributes, mbean)
    }

    pub(super) fn may_execute(&self, operation: &str, mbean: impl Fn() -> ObjectName) -> bool {
        self.permits("exec", operation, |rule| &rule.operations, mbean)
    }

    fn permits(
        &self,
        command: &str,
        member: &str,
        patterns: fn(&MbeanRuleConfig) -> &Vec<String>,
        mbean: impl Fn() -> ObjectName,
    ) -> bool {
        let name = std::cell::LazyCell::new(mbean);
        let names_member = |it: &String| it == member || (it.contains('*') && is_match(it, member));
        let applies = |rule: &MbeanRule| {
            patterns(&rule.members).iter().any(names_member)
                && rule
                    .pattern
                    .as_ref()
                    .is_none_or(|pattern| pattern.matches(&name))
        };
        !self.denied.iter().any(applies)
            && (is_listed(self.config.commands.as_ref(), command)
                || self.allowed.iter().any(applies))
    }
}
