//! The options of TLS. `ssl_options` becomes `[tls]`, and those of a plugin's port become that listener's own section.
//!
//! Invariant: an option that is not known here is refused, because it may be a misspelt restriction.

use toml::Value;

use super::{
    ConfLine, ConfTranslator, KeyOutcome, KeyResult, as_it_is, clear_text, ignored, is_on, number,
    omitted,
};
use crate::foreign::reasons::NO_ERLANG_RELEASE;
use crate::{TlsCipher, TlsVersion};

/// The keys with the options of one port.
#[derive(Clone, Copy)]
pub(super) struct TlsScope {
    /// With its dot.
    pub prefix: &'static str,
    /// `None` for `[tls]`.
    listener: Option<&'static str>,
}

const fn scope(prefix: &'static str, listener: Option<&'static str>) -> TlsScope {
    TlsScope { prefix, listener }
}

pub(super) const AMQP: TlsScope = scope("ssl_options.", None);
pub(super) const MANAGEMENT: TlsScope = scope("management.ssl.", Some("management_tls"));
pub(super) const OLD_MANAGEMENT: TlsScope =
    scope("management.listener.ssl_opts.", Some("management_tls"));
pub(super) const METRICS: TlsScope = scope("prometheus.ssl.", Some("metrics_tls"));
pub(super) const WEB_STOMP: TlsScope = scope("web_stomp.ssl.", Some("web_stomp_tls"));
pub(super) const WEB_MQTT: TlsScope = scope("web_mqtt.ssl.", Some("web_mqtt_tls"));

/// Without one in `ssl_options`, the first certificate of these is also that of all other ports.
const LENDERS: [TlsScope; 3] = [MANAGEMENT, OLD_MANAGEMENT, WEB_STOMP];
const IDENTITY: [(&str, &str); 3] = [
    ("certfile", "tls.certificate"),
    ("keyfile", "tls.key"),
    ("password", "tls.key_password"),
];

fn version(value: &str) -> Option<TlsVersion> {
    value.strip_prefix("tlsv")?.parse().ok()
}

impl<'a> ConfTranslator<'a> {
    fn option(&self, scope: TlsScope, name: &str) -> Option<&'a str> {
        self.value(&format!("{}{name}", scope.prefix))
    }

    /// Sets a key of `[tls]` in the section of a scope.
    fn set_option(
        &mut self,
        scope: TlsScope,
        ours: &'static str,
        value: impl Into<Value>,
        line: &ConfLine,
    ) -> KeyResult {
        match scope.listener {
            None => self.set(ours, value, line),
            Some(listener) => {
                let path = [listener, ours.trim_start_matches("tls.")];
                self.put("tls.listeners", &path, value.into(), line)
            }
        }
    }

    pub(super) fn take_tls(&mut self, scope: TlsScope, line: &ConfLine) -> KeyResult {
        let (name, value) = (
            &line.key[scope.prefix.len()..],
            line.value.trim_matches('"'),
        );
        if let Some((_, ours)) = IDENTITY.iter().find(|(theirs, _)| *theirs == name) {
            let mut scopes = [AMQP].into_iter().chain(LENDERS);
            let first = scopes.find(|it| self.option(*it, "certfile").is_some());
            if first.is_some_and(|first| first.prefix == scope.prefix) {
                self.set(ours, clear_text(value)?, line)?;
            }
            return self.set_option(scope, ours, clear_text(value)?, line);
        }
        let verifies = self.option(scope, "verify") == Some("verify_peer");
        match (name.split('.').next().unwrap_or_default(), value) {
            ("verify", "verify_peer") => self.take_verification(scope, line),
            ("verify", "verify_none") => as_it_is("clients are not asked for a certificate"),
            ("verify", _) => Err("it must be verify_peer or verify_none".into()),
            ("fail_if_no_peer_cert", _) if !verifies && is_on(value)? => Ok(KeyOutcome::Changed(
                "as in RabbitMQ, clients are asked for a certificate only with verify = verify_peer".into(),
            )),
            ("cacertfile" | "fail_if_no_peer_cert" | "depth", _) if !verifies => {
                as_it_is("without verify_peer, clients are not asked for a certificate")
            }
            ("cacertfile", _) => self.set_option(scope, "tls.client_ca", value, line),
            ("fail_if_no_peer_cert", _) => {
                self.set_option(scope, "tls.require_client_certificate", is_on(value)?, line)
            }
            ("depth", _) => self.set_option(scope, "tls.client_chain_depth", number(value)?, line),
            ("reuse_sessions", _) => self.set_option(scope, "tls.session_resumption", is_on(value)?, line),
            ("versions", _) => self.take_version(scope, line),
            ("ciphers", _) => self.take_cipher(scope, line),
            ("crl_check", "false") => as_it_is("no revocation lists are read"),
            ("crl_check", _) => {
                Err("Troika fetches no revocation lists; remove the key, and set tls.client_revocations".into())
            }
            ("crl_sources", _) => as_it_is("it applies only with crl_check"),
            ("cert" | "key" | "cacerts", _) => {
                Err("Troika reads keys and certificates from files; use certfile, keyfile and cacertfile".into())
            }
            ("client_renegotiation" | "secure_renegotiate", _) => as_it_is("Troika never renegotiates"),
            ("dh" | "dhfile", _) => as_it_is("Troika exchanges keys with elliptic curves only"),
            ("honor_cipher_order", _) => as_it_is("the order of the listed ciphers counts, and all are strong"),
            ("honor_ecc_order", _) => as_it_is("Troika has only strong curves"),
            ("beast_mitigation" | "padding_check", _) => as_it_is("Troika has no cipher in CBC mode"),
            ("server_name_indication", _) => as_it_is("only a client sends a name"),
            ("eccs" | "signature_algs" | "supported_groups", _) => {
                omitted("Troika has a fixed set of strong curves and signatures")
            }
            ("psk_identity", _) => omitted("Troika lets no client in with a pre-shared key"),
            _ => Ok(ignored::outcome(&line.key)),
        }
    }

    /// Since Erlang 26, a certificate is required unless the file says otherwise.
    fn take_verification(&mut self, scope: TlsScope, line: &ConfLine) -> KeyResult {
        let prefix = scope.prefix;
        let authorities = self.option(scope, "cacertfile");
        let authorities = authorities.ok_or_else(|| format!("it needs {prefix}cacertfile"))?;
        let taken = self.set_option(scope, "tls.client_ca", authorities.trim_matches('"'), line);
        if scope.listener.is_none() {
            self.allow_certificate_logins(line);
        }
        if self.option(scope, "fail_if_no_peer_cert").is_some() {
            return taken;
        }
        self.set_option(scope, "tls.require_client_certificate", true, line)?;
        Ok(KeyOutcome::Changed(format!(
            "clients need a certificate, as since Erlang 26, but {NO_ERLANG_RELEASE}; \
             {prefix}fail_if_no_peer_cert = false admits others, too"
        )))
    }

    /// A certificate replaces the password only for the protocols for which the file says so.
    fn allow_certificate_logins(&mut self, line: &ConfLine) {
        let mut listeners = Vec::new();
        if self
            .values("auth_mechanisms.")
            .any(|name| name == "EXTERNAL")
        {
            listeners.extend([
                "amqp",
                "amqps",
                "openwire",
                "openwires",
                "stream",
                "streams",
            ]);
        }
        if self.is_set_to_on("stomp.ssl_cert_login") {
            listeners.extend(["stomp", "stomps", "web_stomp_tls"]);
        }
        if self.is_set_to_on("mqtt.ssl_cert_login") {
            listeners.extend(["mqtt", "mqtts", "web_mqtt_tls"]);
        }
        self.translation
            .set("tls.cert_login_listeners", listeners.into(), &line.place);
    }

    /// The listed versions that Troika has. They are looked up once, because a file can have many such lines.
    fn versions(&mut self, scope: TlsScope) -> Vec<TlsVersion> {
        if let Some(known) = self.versions.get(scope.prefix) {
            return known.clone();
        }
        let listed = Vec::from_iter(
            self.values(&format!("{}versions.", scope.prefix))
                .filter_map(version),
        );
        let mut versions = vec![TlsVersion::Tls12, TlsVersion::Tls13];
        versions.retain(|it| listed.contains(it));
        self.versions.insert(scope.prefix, versions.clone());
        versions
    }

    fn take_version(&mut self, scope: TlsScope, line: &ConfLine) -> KeyResult {
        match &*line.value {
            "tlsv1.1" | "tlsv1" | "sslv3" => omitted("a client needs TLS 1.2 or 1.3"),
            value if version(value).is_none() => Err("it must be tlsv1.2 or tlsv1.3".into()),
            _ => {
                let versions = Vec::from_iter(self.versions(scope).iter().map(ToString::to_string));
                self.set_option(scope, "tls.versions", versions, line)
            }
        }
    }

    fn take_cipher(&mut self, scope: TlsScope, line: &ConfLine) -> KeyResult {
        let Ok(cipher) = line.value.trim_matches('"').parse::<TlsCipher>() else {
            return omitted(
                "Troika has only AES-GCM and ChaCha20 with ECDHE, and offers all of them if none is listed",
            );
        };
        let versions = self.versions(scope);
        if !versions.is_empty() && !versions.contains(&cipher.version()) {
            return as_it_is("it belongs to a version that is not listed");
        }
        let ciphers = self.ciphers.entry(scope.prefix).or_default();
        if !ciphers.contains(&cipher) {
            ciphers.push(cipher);
        }
        let names = Vec::from_iter(ciphers.iter().map(ToString::to_string));
        self.set_option(scope, "tls.ciphers", names, line)
    }

    /// The options with which shovels and federation links dial.
    pub(super) fn take_client_tls(&mut self, name: &str, line: &ConfLine) -> KeyResult {
        match (name, &*line.value) {
            ("cacertfile", _) => self.copy("bridges.tls.ca", line),
            ("certfile", _) => self.copy("bridges.tls.certificate", line),
            ("keyfile", _) => self.copy("bridges.tls.key", line),
            ("password", value) => {
                let password = clear_text(value.trim_matches('"'))?;
                self.set("bridges.tls.key_password", password, line)
            }
            ("verify", "verify_peer") => as_it_is("bridges verify their peers"),
            ("verify", _) => {
                omitted("bridges verify their peers, except as bridges.tls.unverified allows")
            }
            ("secure_renegotiate", _) => as_it_is("Troika never renegotiates"),
            ("crl_check", "false") => as_it_is("no revocation lists are read"),
            ("reuse_sessions", _) if is_on(&line.value)? => as_it_is("bridges may resume sessions"),
            (_, "tlsv1.2" | "tlsv1.1" | "tlsv1") if name.starts_with("versions.") => {
                as_it_is("bridges use TLS 1.2 or 1.3")
            }
            (_, "tlsv1.3") if self.allows_client_tls_1_2 => as_it_is("bridges use TLS 1.2 or 1.3"),
            _ => Ok(ignored::outcome(&line.key)),
        }
    }

    /// The options with which shovels dial AMQP 1.0. None stops the start, because earlier releases have accepted all.
    pub(super) fn take_amqp10_client_tls(&mut self, name: &str, line: &ConfLine) -> KeyResult {
        let has_certificate = self.value("amqp10_client.ssl_options.certfile").is_some();
        match name {
            "cacertfile" => self.copy("bridges.tls.amqp10_ca", line),
            "certfile" => self.copy("bridges.tls.amqp10_certificate", line),
            "keyfile" if has_certificate => self.copy("bridges.tls.amqp10_key", line),
            "keyfile" => omitted("it needs amqp10_client.ssl_options.certfile"),
            "password" if self.value("amqp_client.ssl_options.password").is_some() => {
                omitted("all bridges have the password of amqp_client.ssl_options")
            }
            _ => match self.take_client_tls(name, line)? {
                outcome @ (KeyOutcome::Taken(_) | KeyOutcome::Omitted(_)) => Ok(outcome),
                _ => omitted("bridges have only the options in [bridges.tls] and in their URIs"),
            },
        }
    }
}
