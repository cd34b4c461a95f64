//! The keys of the management plugin and of that for Prometheus.
//!
//! Invariant: a port without TLS opens only where RabbitMQ has one. ActiveMQ's API can do what the management API can,
//! so it has the same addresses, and is closed with the plain port.

use super::listeners::is_everywhere;
use super::tls::{MANAGEMENT, METRICS, OLD_MANAGEMENT};
use super::{
    ConfLine, ConfTranslator, KeyOutcome, KeyResult, as_it_is, ignored, is_on, number, omitted,
};
use crate::{FurtherPort, HttpConfig, HttpFeature, UrlPath};

const PLAIN: [&str; 2] = ["management", "activemq_api"];

const HEADERS: [(&str, &str); 6] = [
    ("management.csp.policy", "content-security-policy"),
    ("management.hsts.policy", "strict-transport-security"),
    (
        "management.headers.content_type_options",
        "x-content-type-options",
    ),
    ("management.headers.frame_options", "x-frame-options"),
    ("management.headers.referrer_policy", "referrer-policy"),
    ("management.headers.xss_protection", "x-xss-protection"),
];

#[rustfmt::skip]
const RESTRICTIONS: [(&str, HttpFeature); 3] = [
    ("management.require_auth_for_api_reference", HttpFeature::ApiReference),
    ("management.restrictions.operator_policy_changes.disabled", HttpFeature::OperatorPolicyChanges),
    ("management.restrictions.quorum_queue_replica_operations.disabled", HttpFeature::ReplicaChanges),
];

const NO_UAA: &str =
    "as in RabbitMQ 4, the console needs management.oauth_enabled and oauth_client_id instead";

impl ConfTranslator<'_> {
    /// Whether `management.listener.*` describes a port with TLS.
    fn is_old_listener_secure(&self) -> bool {
        self.is_set_to_on("management.listener.ssl")
    }

    pub(super) fn take_http(&mut self, line: &ConfLine) -> KeyResult {
        let (key, value) = (&*line.key, line.value.trim_matches('"'));
        if let Some((_, name)) = HEADERS.iter().find(|(theirs, _)| *theirs == key) {
            return self.put("http.headers", &[name], value.into(), line);
        }
        if let Some((_, feature)) = RESTRICTIONS.iter().find(|(theirs, _)| *theirs == key) {
            return match is_on(value)? {
                true => self.add("http.disabled", &feature.to_string(), line),
                false => as_it_is("it is the default"),
            };
        }
        let is_secure = self.is_old_listener_secure();
        match key {
            "management.listener.port" | "management.listener.ssl" if is_secure && self.has_keys(MANAGEMENT.prefix) => {
                Err("Troika has one port for the API over TLS; remove management.listener.*".into())
            }
            "management.listener.ssl" => is_on(value).and(as_it_is("it says whether that port has TLS")),
            "management.listener.port" if is_secure => self.copy("listeners.management_tls", line),
            "management.listener.ip" if is_secure => self.take_address(&["management_tls"], line),
            "management.listener.port" | "management.tcp.port" => self.copy("listeners.management", line),
            "management.listener.ip" | "management.tcp.ip" => self.take_address(&PLAIN, line),
            "management.listener.ssl_opts" => as_it_is("it sets no option"),
            "management.ssl.port" => self.copy("listeners.management_tls", line),
            "management.ssl.ip" => self.take_address(&["management_tls"], line),
            "management.tcp.max_connections" => self.take_connections_max(&["management"], line),
            "management.ssl.max_connections" => self.take_connections_max(&["management_tls"], line),
            "management.path_prefix" => self.take_path("http.path_prefix", line),
            "management.login_session_timeout" => self.set("http.session_minutes", number(value)?.max(1), line),
            "management.http.max_body_size" => {
                self.set_at_most("http.max_body_size", number(value)?, HttpConfig::BODY_BYTES_MAX as i64, line)
            }
            "management.polling_consumer.max_messages" => self.set_in_range("http.max_get_count", number(value)?, line),
            "management.polling_consumer.max_payload_bytes" => {
                self.set_in_range("http.max_get_bytes", super::limits::bytes(value)?, line)
            }
            "management.disable_basic_auth" if self.takes_only_tokens() => {
                Ok(KeyOutcome::Taken("logins.api_backends".into()))
            }
            "management.disable_basic_auth" if is_on(value)? => Ok(KeyOutcome::Changed(
                "no backend takes tokens, so the ports of the HTTP APIs stay closed unless you set them".into(),
            )),
            "management.disable_basic_auth" => as_it_is("the API takes passwords"),
            "management.enable_uaa" if is_on(value)? => Err(NO_UAA.into()),
            "management.cors.allow_origins" if value == "none" => as_it_is("no other site may use the API"),
            "prometheus.tcp.port" => self.copy("listeners.metrics", line),
            "prometheus.tcp.ip" => self.take_address(&["metrics"], line),
            "prometheus.tcp.listener" => self.take_metrics_listener(line),
            "prometheus.ssl.port" => self.take_secure_metrics_port(line),
            "prometheus.ssl.ip" => self.take_address(&["metrics_tls"], line),
            "prometheus.tcp.max_connections" => self.take_connections_max(&["metrics"], line),
            "prometheus.ssl.max_connections" => self.take_connections_max(&["metrics_tls"], line),
            "prometheus.path" => self.take_path("http.metrics_path", line),
            "prometheus.authentication.enabled" => self.set("http.metrics_login", is_on(value)?, line),
            "prometheus.return_per_object_metrics" => match is_on(value) {
                Ok(is_on) => self.set("http.metrics_per_object", is_on, line),
                Err(why) => omitted(&why),
            },
            _ if key.starts_with("management.listeners.") || key.starts_with("prometheus.listeners.") => {
                self.take_further_http_port(line)
            }
            _ if key.starts_with("management.cors.") => self.take_cors(line),
            _ if key.starts_with(OLD_MANAGEMENT.prefix) && !is_secure => {
                as_it_is("it applies only with management.listener.ssl")
            }
            _ => match [MANAGEMENT, OLD_MANAGEMENT, METRICS].into_iter().find(|it| key.starts_with(it.prefix)) {
                Some(scope) => self.take_tls(scope, line),
                None => Ok(ignored::outcome(key)),
            },
        }
    }

    /// `PLUGIN.listeners.tcp.NAME` or `PLUGIN.listeners.ssl.NAME` adds a port with the options of the first one.
    fn take_further_http_port(&mut self, line: &ConfLine) -> KeyResult {
        let [plugin, _, kind, _] = Vec::from_iter(line.key.split('.'))[..] else {
            return Ok(ignored::unknown());
        };
        let (ours, usual) = match (plugin, kind) {
            ("management", "tcp") => ("listeners.management", "15672"),
            ("management", "ssl") => ("listeners.management_tls", "15671"),
            (_, "tcp") => ("listeners.metrics", "15692"),
            (_, "ssl") => ("listeners.metrics_tls", "15691"),
            _ => return Ok(ignored::unknown()),
        };
        let has = |kind: &str| self.has_keys(&format!("{plugin}.{kind}."));
        let first = format!("{plugin}.{kind}.port");
        if !has(kind) && (kind == "ssl" || has("ssl")) {
            return omitted(&format!("the port stays closed, because it needs {first}"));
        }
        if line.value == self.value(&first).unwrap_or(usual) {
            return as_it_is("the first port has this number");
        }
        let further = line.value.parse::<FurtherPort>();
        let further = further.map_err(|_| "it must be a port, or an address with a port")?;
        self.add_further_port(ours, &further, line)
    }

    /// No value stops the start, because earlier releases have accepted all.
    fn take_cors(&mut self, line: &ConfLine) -> KeyResult {
        let value = line.value.trim_matches('"');
        match (&*line.key, value.parse::<u32>()) {
            ("management.cors.max_age", Ok(seconds)) => {
                self.set("http.cors_max_age", seconds, line)
            }
            ("management.cors.max_age", Err(_)) => omitted("it must be a number of seconds"),
            (key, _) if !key.starts_with("management.cors.allow_origins.") => {
                omitted("Troika has only management.cors.allow_origins.NAME and max_age")
            }
            _ if HttpConfig::is_cors_origin(value) => self.add("http.cors_origins", value, line),
            _ => as_it_is("no browser sends this origin; it needs a scheme and a host"),
        }
    }

    fn take_path(&mut self, ours: &'static str, line: &ConfLine) -> KeyResult {
        let path = UrlPath::try_from(line.value.trim_matches('"').to_owned())?;
        self.set(ours, path.as_str(), line)
    }

    fn take_address(&mut self, listeners: &[&str], line: &ConfLine) -> KeyResult {
        let host = line.value.trim_matches('"');
        if is_everywhere(host) {
            return as_it_is("the port has the addresses of listeners.bind");
        }
        // A certificate opens the port with TLS, which the file does not have.
        let is_for_both = listeners == PLAIN
            && !self.has_keys(MANAGEMENT.prefix)
            && !self.is_old_listener_secure();
        for name in listeners
            .iter()
            .chain(is_for_both.then_some(&"management_tls"))
        {
            self.put_entry("listeners.bind_of", &[name], host.into(), line);
        }
        Ok(KeyOutcome::Taken("listeners.bind_of".into()))
    }

    /// The value is `none`, or an address with a port.
    fn take_metrics_listener(&mut self, line: &ConfLine) -> KeyResult {
        if line.value == "none" {
            return self.set("listeners.metrics", false, line);
        }
        let (host, port) = line
            .value
            .rsplit_once(':')
            .ok_or("it must be none, or an address with a port")?;
        self.take_address(&["metrics"], &ConfLine::new(&line.place, &line.key, host))?;
        self.set("listeners.metrics", number(port)?, line)
    }

    /// RabbitMQ 3.10 closes the plain port then, and 4.3 does not.
    fn take_secure_metrics_port(&mut self, line: &ConfLine) -> KeyResult {
        let taken = self.copy("listeners.metrics_tls", line)?;
        Ok(match self.has_keys("prometheus.tcp.") {
            true => taken,
            false => KeyOutcome::Changed(
                "the port without TLS stays closed; prometheus.tcp.port opens it".into(),
            ),
        })
    }

    /// Opens and closes the ports that no line names. Must be called after all lines.
    pub(super) fn add_http_ports(&mut self) {
        let is_old_secure = self.is_old_listener_secure();
        let secure = match is_old_secure {
            true => self
                .first_line("management.listener.ssl")
                .map(|line| (line, 15672)),
            false => self.first_line(MANAGEMENT.prefix).map(|line| (line, 15671)),
        };
        if let Some((line, port)) = secure {
            self.open_by_default("listeners.management_tls", port, line);
            let has_old_plain = !is_old_secure && self.has_keys("management.listener.");
            if !has_old_plain && !self.has_keys("management.tcp.") {
                self.close(&["listeners.management", "listeners.activemq_api"], line);
            }
        }
        if let Some(line) = self.first_line(METRICS.prefix) {
            self.open_by_default("listeners.metrics_tls", 15691, line);
            if !self.has_keys("prometheus.tcp.") {
                self.close(&["listeners.metrics"], line);
            }
        }
        let is_off = |line: &&ConfLine| line.value == "none";
        if let Some(line) = self.first_line("prometheus.tcp.listener").filter(is_off) {
            self.close(&["listeners.metrics"], line);
        }
        let is_set = |line: &&ConfLine| is_on(&line.value) == Ok(true);
        if let Some(line) = self
            .first_line("management.disable_basic_auth")
            .filter(|line| is_set(line) && !self.takes_only_tokens())
        {
            self.close(
                &[
                    "listeners.management",
                    "listeners.management_tls",
                    "listeners.activemq_api",
                ],
                line,
            );
        }
    }

    fn open_by_default(&mut self, key: &'static str, port: i64, line: &ConfLine) {
        if self.translation.get(key).is_none() {
            self.translation.set(key, port.into(), &line.place);
        }
    }

    fn close(&mut self, keys: &[&'static str], line: &ConfLine) {
        for key in keys {
            self.translation.set(key, false.into(), &line.place);
        }
    }
}
