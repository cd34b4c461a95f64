//! `auth_ldap.*`, as `[logins.ldap]`.

use std::str::FromStr;

use super::{
    ConfLine, ConfTranslator, KeyOutcome, KeyResult, as_it_is, clear_text, ignored, is_on, nothing,
    number, omitted,
};
use crate::foreign::reasons::UNNOTICED;
use crate::logins::ldap::{
    CONNECTIONS_MAX, LdapQuery, LdapServer, LdapTemplate, SearchFilter, TagQueries,
};
use crate::logins::{BackendKind, LoginsConfig, TIMEOUT_MS_MAX};

const SERVERS: &str = "logins.ldap.servers";
const USER_DN: &str = "logins.ldap.user_dn";
const USER_BIND: &str = "logins.ldap.user_bind";
const QUERY_AS: &str = "logins.ldap.query_as";
const VHOST_QUERY: &str = "logins.ldap.vhost_query";

/// RabbitMQ's defaults.
const PORT: &str = "389";
const NAME_ALONE: &str = "${username}";
const ALLOWS_ALL: &str = "{constant, true}";

const NO_LOOKUP: &str = "as in RabbitMQ, it applies only with auth_ldap.dn_lookup_attribute";

impl<'a> ConfTranslator<'a> {
    /// `None` also for `none`.
    fn ldap_value(&self, name: &str) -> Option<&'a str> {
        let value = self.value(&format!("auth_ldap.{name}"));
        value.map(unquoted).filter(|it| *it != "none")
    }

    /// `name` follows `auth_ldap.`.
    pub(super) fn take_ldap(&mut self, name: &str, line: &ConfLine) -> KeyResult {
        if !self.uses_backend(BackendKind::Ldap) {
            return Self::unused_backend(BackendKind::Ldap);
        }
        self.set_ldap_defaults(line)?;
        let value = unquoted(&line.value);
        let (first, rest) = name.split_once('.').unwrap_or((name, ""));
        let has_tls =
            ["auth_ldap.use_ssl", "auth_ldap.use_starttls"].map(|it| self.is_set_to_on(it));
        let searches = self.ldap_value("dn_lookup_attribute").is_some();
        match (first, rest) {
            ("servers", "") => nothing(value, "there is no server"),
            ("servers", _) => self.take_ldap_server(value, line),
            ("port", "") => number(value).map(|_| KeyOutcome::Taken(SERVERS.into())),
            ("use_ssl", "") => is_on(value).map(|_| KeyOutcome::Taken(SERVERS.into())),
            ("use_starttls", "") => self.set("logins.ldap.start_tls", is_on(value)?, line),
            ("ssl_options", "") => nothing(value, "it sets no option"),
            ("ssl_options" | "ssl_hostname_verification", _) if !has_tls.contains(&true) => {
                as_it_is("as in RabbitMQ, it applies only with use_ssl or use_starttls")
            }
            ("ssl_options", _) => self.take_login_tls(BackendKind::Ldap, rest, line),
            ("ssl_hostname_verification", "") => {
                self.take_login_tls(BackendKind::Ldap, "hostname_verification", line)
            }
            ("connection_pool_size", "") => {
                let range = (1, CONNECTIONS_MAX as u64);
                self.set_within("logins.ldap.connections", number(value)?, range, line)
            }
            ("timeout", "") => self.take_ldap_timeout(value, line),
            ("idle_timeout", "") if value == "infinity" => {
                self.set("logins.ldap.idle_ms", i64::MAX, line)
            }
            ("idle_timeout", "") => self.set("logins.ldap.idle_ms", number(value)?, line),
            ("log", "") if value == "false" => as_it_is("the log has only why a login fails"),
            ("log", "") => omitted(&format!(
                "{UNNOTICED}`troika user check` shows the steps of a login"
            )),
            ("anon_auth", "") => as_it_is("only dn_lookup_bind and other_bind can be anonymous"),
            ("user_dn_pattern", "") => self.set_parsed::<LdapTemplate>(USER_DN, value, line),
            ("user_bind_pattern", "") if value == "none" || self.searches_before_bind() => {
                as_it_is("as in RabbitMQ, a user binds with its DN")
            }
            ("user_bind_pattern", "") => self.set_parsed::<LdapTemplate>(USER_BIND, value, line),
            ("dn_lookup_attribute", "") if !searches => {
                as_it_is("the pattern gives the DN of a user")
            }
            ("dn_lookup_attribute", "") => self.take_lookup(value, line),
            ("dn_lookup_base" | "group_lookup_base", "") if value == "none" => {
                as_it_is("there is no such base")
            }
            ("dn_lookup_base", "") if searches => self.set("logins.ldap.user_base", value, line),
            ("dn_lookup_base", "") if self.ldap_value("group_lookup_base").is_some() => {
                as_it_is(NO_LOOKUP)
            }
            ("dn_lookup_base" | "group_lookup_base", "") => {
                self.set("logins.ldap.group_base", value, line)
            }
            ("dn_lookup_bind", _) if !searches => as_it_is(NO_LOOKUP),
            ("dn_lookup_bind", _) => self.take_account(
                ["logins.ldap.search_dn", "logins.ldap.search_password"],
                name,
                line,
            ),
            ("other_bind", _) => self.take_account(
                ["logins.ldap.query_dn", "logins.ldap.query_password"],
                name,
                line,
            ),
            ("queries", "vhost_access") => self.set_parsed::<LdapQuery>(VHOST_QUERY, value, line),
            ("queries", "resource_access") => {
                self.set_parsed::<LdapQuery>("logins.ldap.resource_query", value, line)
            }
            ("queries", "topic_access") => {
                self.set_parsed::<LdapQuery>("logins.ldap.topic_query", value, line)
            }
            ("queries", "tags") => {
                self.set_parsed::<TagQueries>("logins.ldap.tag_queries", value, line)
            }
            _ => Ok(ignored::unknown()),
        }
    }

    /// Comes before the first line, so that the lines replace them.
    fn set_ldap_defaults(&mut self, line: &ConfLine) -> Result<(), String> {
        if self.translation.get(QUERY_AS).is_some() {
            return Ok(());
        }
        let account = match self.ldap_value("other_bind") {
            Some("anon") => "anonymous",
            None if self.has_keys("auth_ldap.other_bind.") => "service",
            Some(_) | None => "user",
        };
        self.set(QUERY_AS, account, line)?;
        self.set(USER_DN, NAME_ALONE, line)?;
        self.set(VHOST_QUERY, ALLOWS_ALL, line).map(drop)
    }

    fn set_parsed<T: FromStr<Err = String>>(
        &mut self,
        ours: &'static str,
        value: &str,
        line: &ConfLine,
    ) -> KeyResult {
        value.parse::<T>()?;
        self.set(ours, value, line)
    }

    /// As in RabbitMQ, the port is 389 also with TLS.
    fn take_ldap_server(&mut self, host: &str, line: &ConfLine) -> KeyResult {
        let scheme = if self.is_set_to_on("auth_ldap.use_ssl") {
            "ldaps"
        } else {
            "ldap"
        };
        let port = self.ldap_value("port").unwrap_or(PORT);
        let url = match host.contains(':') {
            true => format!("{scheme}://[{host}]:{port}"),
            false => format!("{scheme}://{host}:{port}"),
        };
        let parsed = url.parse::<LdapServer>();
        parsed
            .map_err(|_| "it must be the name or address of a host, and auth_ldap.port a port")?;
        self.add(SERVERS, &url, line)
    }

    /// A login must have the time to try a second server.
    fn take_ldap_timeout(&mut self, value: &str, line: &ConfLine) -> KeyResult {
        let ours = "logins.ldap.timeout_ms";
        if value == "infinity" {
            return Ok(KeyOutcome::Changed(format!(
                "a request has the limit of {ours}"
            )));
        }
        let ms = number(value)?.min(TIMEOUT_MS_MAX as i64 / 3);
        if 3 * ms as u64 > LoginsConfig::default().timeout_ms {
            self.set("logins.timeout_ms", 3 * ms, line)?;
        }
        self.set_within(ours, number(value)?, (1, TIMEOUT_MS_MAX / 3), line)
    }

    fn searches_before_bind(&self) -> bool {
        let has_account = match self.ldap_value("dn_lookup_bind") {
            Some(kind) => kind == "anon",
            None => self.has_keys("auth_ldap.dn_lookup_bind."),
        };
        has_account && self.ldap_value("dn_lookup_attribute").is_some()
    }

    /// The attribute is compared with the pattern of the DN.
    fn take_lookup(&mut self, attribute: &str, line: &ConfLine) -> KeyResult {
        self.ldap_value("dn_lookup_base")
            .ok_or("it needs auth_ldap.dn_lookup_base")?;
        let pattern = self.ldap_value("user_dn_pattern").unwrap_or(NAME_ALONE);
        if !self.searches_before_bind() && self.ldap_value("user_bind_pattern").is_none() {
            self.set(USER_BIND, pattern, line)?;
        }
        let signs = [("\\", "\\5c"), ("*", "\\2a"), ("(", "\\28"), (")", "\\29")];
        let value = signs.iter().fold(pattern.to_owned(), |text, (sign, code)| {
            text.replace(sign, code)
        });
        self.set_parsed::<SearchFilter>(
            "logins.ldap.user_filter",
            &format!("({attribute}={value})"),
            line,
        )
    }

    /// `name` is `dn_lookup_bind` or `other_bind`, or one of their two keys.
    fn take_account(
        &mut self,
        [dn, password]: [&'static str; 2],
        name: &str,
        line: &ConfLine,
    ) -> KeyResult {
        let value = unquoted(&line.value);
        match name.split_once('.') {
            None if ["as_user", "anon"].contains(&value) => as_it_is("it says who searches"),
            None => Err("it must be as_user or anon".into()),
            Some((kind, _)) if self.ldap_value(kind).is_some() => {
                as_it_is(&format!("as in RabbitMQ, auth_ldap.{kind} overrides it"))
            }
            Some((_, "user_dn")) => self.set(dn, value, line),
            Some((_, "password")) => self.set(password, clear_text(&line.value)?, line),
            Some(_) => Ok(ignored::unknown()),
        }
    }
}

fn unquoted(value: &str) -> &str {
    let inner = value.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
    inner.unwrap_or(value)
}
