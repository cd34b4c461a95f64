//! Who may log in, and with which passwords.

use super::{
    ConfLine, ConfTranslator, GUEST, KeyOutcome, KeyResult, as_it_is, ignored, is_on, number,
};
use crate::foreign::rabbitmq::{BITNAMI_ACCESS, WEB_ACCESS};
use crate::password_rule::check_pattern;

const BY_LENGTH: &str = "rabbit_credential_validator_min_password_length";
const BY_PATTERN: &str = "rabbit_credential_validator_password_regexp";
/// RabbitMQ's default.
const LENGTH_MIN: i64 = 5;

impl ConfTranslator<'_> {
    pub(super) fn take_loopback_users(&mut self, user: Option<&str>, line: &ConfLine) -> KeyResult {
        match user {
            None if line.value == "none" => self.add("access.remote_users", GUEST, line),
            None => Err("write loopback_users.NAME = true, or none".into()),
            Some(user) => match is_on(&line.value) {
                Ok(true) if line.place == BITNAMI_ACCESS => self.add("access.loopback_users", user, line).map(|_| {
                    KeyOutcome::Changed(format!(
                        "as in Bitnami's newer images, this user logs in from this machine only, in all protocols; \
                         set {WEB_ACCESS}=true to admit it from others"
                    ))
                }),
                Ok(true) => self.add("access.loopback_users", user, line),
                Ok(false) => self.add("access.remote_users", user, line),
                Err(_) => self.add("access.remote_users", user, line).map(|_| {
                    KeyOutcome::Changed(
                        "as in RabbitMQ, it counts as false, so the user can log in from other machines".into(),
                    )
                }),
            },
        }
    }

    pub(super) fn take_password_hashing(&mut self, line: &ConfLine) -> KeyResult {
        match line.value.strip_prefix("rabbit_password_hashing_") {
            Some(name @ ("sha256" | "sha512" | "md5")) => {
                self.set("access.password_hashing", name, line)
            }
            Some("pbkdf2_sha256") => self.set("access.password_hashing", "pbkdf2", line),
            _ => Ok(KeyOutcome::Changed(
                "Troika runs no module of Erlang, and stores new passwords as Argon2id".into(),
            )),
        }
    }

    pub(super) fn take_password_rule(&mut self, name: &str, line: &ConfLine) -> KeyResult {
        let backend = self.value("credential_validator.validation_backend");
        match (name, backend) {
            ("validation_backend" | "min_length", Some(BY_LENGTH)) => {
                let length = self.value("credential_validator.min_length");
                self.set("access.password_min_length", length.map_or(Ok(LENGTH_MIN), number)?, line)
            }
            ("validation_backend" | "regexp", Some(BY_PATTERN)) => {
                let pattern = self.value("credential_validator.regexp");
                let pattern = pattern.ok_or("it needs credential_validator.regexp")?;
                check_pattern(pattern).map_err(|why| format!("credential_validator.regexp {why}"))?;
                self.set("access.password_pattern", pattern, line)
            }
            ("validation_backend", Some("rabbit_credential_validator_accept_everything")) => {
                as_it_is("there is no rule for passwords")
            }
            ("validation_backend", _) => Err(
                "Troika runs no module of Erlang; remove the key, and set access.password_min_length or \
                 access.password_pattern"
                    .into(),
            ),
            ("min_length" | "regexp", _) => Ok(KeyOutcome::Changed(
                "as in RabbitMQ, it applies only with its credential_validator.validation_backend".into(),
            )),
            _ => Ok(ignored::outcome(&line.key)),
        }
    }

    /// RabbitMQ logs such clients in with a name and a password. Only that of the default user is known here.
    pub(super) fn admits_anonymous(&self) -> bool {
        let or_guest = |key| self.value(key).unwrap_or(GUEST);
        let user = or_guest("anonymous_login_user");
        let is_known = user == or_guest("default_user") && !self.loads_users();
        user != "none"
            && (!is_known || or_guest("anonymous_login_pass") == or_guest("default_pass"))
    }

    pub(super) fn refuse_anonymous(&mut self, line: &ConfLine) -> KeyOutcome {
        const OURS: &str = "access.anonymous_networks";
        self.translation.append(OURS, [].into_iter(), &line.place);
        self.translation.refuses_anonymous_login = true;
        KeyOutcome::Taken(format!("no ANONYMOUS among the mechanisms, and no {OURS}"))
    }

    /// Only RabbitMQ 4 has `anonymous_login_user`, and there `ANONYMOUS` is among the default mechanisms.
    fn implies_anonymous(&self) -> bool {
        self.has_keys("anonymous_login_user") && !self.has_keys("auth_mechanisms")
    }

    /// Must be called after all lines.
    pub(super) fn add_anonymous_mechanism(&mut self) {
        let line = self.lines.get("anonymous_login_user").copied();
        let Some(line) = line.filter(|_| self.implies_anonymous() && self.admits_anonymous())
        else {
            return;
        };
        for name in ["PLAIN", "AMQPLAIN", "ANONYMOUS"] {
            let taken = self.take_mechanism(&ConfLine::new(&line.place, "auth_mechanisms", name));
            taken.expect("these are mechanisms");
        }
    }

    /// The plugin of RabbitMQ 3.
    pub(super) fn take_amqp10_plugin(name: &str, value: &str) -> KeyResult {
        match (name, value) {
            ("default_user", "none") => as_it_is("AMQP 1.0 clients must use SASL"),
            ("default_user", _) => {
                super::omitted("as in RabbitMQ 4, clients must use SASL; set anonymous_login_user")
            }
            ("protocol_strict_mode", _) => {
                super::without_effect("Troika always checks the protocol")
            }
            _ => Ok(ignored::unknown()),
        }
    }

    pub(super) fn take_anonymous_password(&self) -> KeyResult {
        let is_listed = self
            .values("auth_mechanisms.")
            .any(|name| name == "ANONYMOUS");
        match (is_listed || self.implies_anonymous()) && self.admits_anonymous() {
            true => Ok(KeyOutcome::Taken("amqp.anonymous_login_password".into())),
            false => as_it_is("no client logs in with ANONYMOUS"),
        }
    }
}
