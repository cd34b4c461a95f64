//! The chain of backends, its cache, the HTTP backend, and the TLS options of all backends.

use std::collections::BTreeMap;

use super::{
    ConfLine, ConfTranslator, KeyOutcome, KeyResult, as_it_is, clear_text, ignored, is_on, nothing,
    number, omitted,
};
use crate::TlsCipher;
use crate::keys::find;
use crate::logins::{BackendKind, ChainStep, check_url};

/// RabbitMQ's key of each chain, and ours.
const CHAINS: [(&str, &str); 2] = [
    ("auth_backends.", "logins.backends"),
    ("http_dispatch.auth_backends.", "logins.api_backends"),
];
const CACHED: &str = "auth_cache.cached_backend";

/// RabbitMQ's defaults.
const CACHE_MS: i64 = 15_000;
const HTTP_TIMEOUT_MS: i64 = 15_000;
const HTTP_URL: &str = "http://localhost:8000/auth";

/// What the lines say about the chains.
#[derive(Default)]
pub(super) struct ConfChains {
    /// In the order of [`CHAINS`]. The error is the reason for refusing all lines of a chain.
    steps: [Option<Result<Vec<ChainStep>, String>>; 2],
    /// The outside backends that are behind the cache.
    cached: Vec<BackendKind>,
}

/// The names of the backends for the login and for the rights.
type NamedPair<'a> = [Option<&'a str>; 2];

fn is_cache(name: &str) -> bool {
    ["cache", "rabbit_auth_backend_cache"].contains(&name)
}

/// `role` is the end of the key.
fn name_backend<'a>(pair: &mut NamedPair<'a>, role: &str, name: &'a str) -> Result<(), String> {
    let places = match role {
        "" => &mut pair[..],
        "authn" => &mut pair[..1],
        "authz" => &mut pair[1..],
        _ => return Err("the key of a backend ends with its position, authn or authz".into()),
    };
    match places.iter_mut().any(|it| it.replace(name).is_some()) {
        true => Err("a position has one backend, or one each as authn and authz".into()),
        false => Ok(()),
    }
}

/// As in RabbitMQ, one that is named for either role has both.
fn completed([login, rights]: NamedPair<'_>) -> [&str; 2] {
    [login.or(rights), rights.or(login)].map(|name| name.unwrap_or("internal"))
}

impl<'a> ConfTranslator<'a> {
    /// Reads the chains, on which the keys of all backends depend.
    pub(super) fn read_chains(&mut self) {
        let mut cached = Vec::new();
        let steps = CHAINS.map(|(prefix, _)| {
            let has_lines = self.has_keys(prefix);
            has_lines.then(|| self.read_chain(prefix, &mut cached))
        });
        cached.retain(|kind| kind.is_outside());
        cached.sort();
        cached.dedup();
        self.chains = ConfChains { steps, cached };
    }

    fn read_chain(
        &self,
        prefix: &str,
        cached: &mut Vec<BackendKind>,
    ) -> Result<Vec<ChainStep>, String> {
        let mut positions = BTreeMap::<i64, NamedPair<'_>>::new();
        for line in self.lines_under(prefix) {
            let rest = &line.key[prefix.len()..];
            let (position, role) = rest.split_once('.').unwrap_or((rest, ""));
            let position = position.parse();
            let position = position.map_err(|_| "the position of a backend must be a number")?;
            name_backend(positions.entry(position).or_default(), role, &line.value)?;
        }
        let mut behind_cache = NamedPair::default();
        for line in self.lines_under(CACHED) {
            let role = line.key[CACHED.len()..].trim_start_matches('.');
            name_backend(&mut behind_cache, role, &line.value)?;
        }
        let behind_cache = completed(behind_cache);
        let mut kind = |names: [&str; 2], role: usize| match is_cache(names[role]) {
            true => behind_cache[role].parse().inspect(|it| cached.push(*it)),
            false => names[role].parse::<BackendKind>(),
        };
        let steps = positions.into_values().map(completed).map(|names| {
            Ok(ChainStep {
                login: kind(names, 0)?,
                rights: kind(names, 1)?,
            })
        });
        steps.collect()
    }

    /// Whether a chain of the file has this backend.
    pub(super) fn uses_backend(&self, kind: BackendKind) -> bool {
        let chains = self.chains.steps.iter().flatten().flatten();
        chains.flatten().any(|step| step.has(kind))
    }

    /// The steps of the HTTP APIs' chain that take a token.
    pub(super) fn api_token_steps(&self) -> Vec<String> {
        let [clients, api] = &self.chains.steps;
        let chain = api.as_ref().or(clients.as_ref());
        let steps = chain.and_then(|it| it.as_ref().ok()).into_iter().flatten();
        let steps = steps.filter(|step| step.login == BackendKind::Oauth);
        steps.map(ToString::to_string).collect()
    }

    /// The outcome of the keys of a backend that no chain has.
    pub(super) fn unused_backend(kind: BackendKind) -> KeyResult {
        as_it_is(&format!(
            "as in RabbitMQ, it applies only if auth_backends names {kind}"
        ))
    }

    /// A line of either chain.
    pub(super) fn take_backend(&mut self, line: &ConfLine) -> KeyResult {
        let at = usize::from(!line.key.starts_with(CHAINS[0].0));
        let steps = match &self.chains.steps[at] {
            Some(Ok(steps)) => steps,
            Some(Err(why)) => return Err(why.clone()),
            None => return Ok(ignored::unknown()),
        };
        let is_default = *steps == [ChainStep::alone(BackendKind::Internal)];
        if at == 0 && is_default && self.chains.steps[1].is_none() {
            return as_it_is("Troika checks its own users");
        }
        let ours = CHAINS[at].1;
        if self.translation.get(ours).is_none() {
            let names = Vec::from_iter(steps.iter().map(ToString::to_string));
            self.set(ours, names, line)?;
            self.set_backend_defaults(line)?;
        }
        Ok(KeyOutcome::Taken(ours.into()))
    }

    /// Sets RabbitMQ's defaults where ours differ, and no line replaces them.
    fn set_backend_defaults(&mut self, line: &ConfLine) -> Result<(), String> {
        if self.has_cache() {
            let names = Vec::from_iter(self.chains.cached.iter().map(|kind| kind.name()));
            self.set("logins.cached", names, line)?;
            if self.value("auth_cache.cache_ttl").is_none() {
                self.set("logins.cache_ms", CACHE_MS, line)?;
            }
        }
        if self.uses_backend(BackendKind::Http) {
            self.set("logins.http.url", HTTP_URL, line)?;
            if self.value("auth_http.http_method").is_none() {
                self.set("logins.http.method", "get", line)?;
            }
            if self.value("auth_http.request_timeout").is_none() {
                self.set("logins.http.timeout_ms", HTTP_TIMEOUT_MS, line)?;
            }
        }
        Ok(())
    }

    fn has_cache(&self) -> bool {
        !self.chains.cached.is_empty() && self.value("auth_cache.cache_ttl") != Some("0")
    }

    /// `name` follows `auth_cache.`.
    pub(super) fn take_cache(&mut self, name: &str, line: &ConfLine) -> KeyResult {
        match name.split('.').next().unwrap_or_default() {
            "cache_module" | "cache_module_args" => as_it_is("Troika has one cache, with a limit"),
            "cached_backend" | "cache_ttl" | "cache_refusals" if !self.has_cache() => {
                as_it_is("no outside backend is cached, and Troika's users need no cache")
            }
            "cached_backend" => Ok(KeyOutcome::Taken("logins.cached".into())),
            "cache_ttl" => self.set("logins.cache_ms", number(&line.value)?, line),
            "cache_refusals" => self.set("logins.cache_refusals", is_on(&line.value)?, line),
            _ => Ok(ignored::unknown()),
        }
    }

    /// `name` follows `auth_http.`.
    pub(super) fn take_http_backend(&mut self, name: &str, line: &ConfLine) -> KeyResult {
        if !self.uses_backend(BackendKind::Http) {
            return Self::unused_backend(BackendKind::Http);
        }
        if let Some(option) = name.strip_prefix("ssl_options.") {
            return self.take_login_tls(BackendKind::Http, option, line);
        }
        let value = line.value.trim_matches('"');
        let mut take_url = |ours| {
            check_url(value).map_err(|why| format!("it {why}"))?;
            self.set(ours, value, line)
        };
        match name {
            "user_path" => take_url("logins.http.user_url"),
            "vhost_path" => take_url("logins.http.vhost_url"),
            "resource_path" => take_url("logins.http.resource_url"),
            "topic_path" => take_url("logins.http.topic_url"),
            "http_method" if ["get", "post"].contains(&value) => {
                self.set("logins.http.method", value, line)
            }
            "http_method" => Err("it must be get or post".into()),
            "request_timeout" => self.take_time_limit("logins.http.timeout_ms", line),
            "connection_timeout" => self.take_time_limit("logins.http.connect_timeout_ms", line),
            "authorization_failure_disclosure" if is_on(value)? => {
                omitted("clients do not learn the service's reason; `troika user check` shows it")
            }
            "authorization_failure_disclosure" => as_it_is("clients do not learn the reason"),
            "ssl_options" => nothing(value, "it sets no option"),
            "ssl_hostname_verification" => {
                self.take_login_tls(BackendKind::Http, "hostname_verification", line)
            }
            _ => Ok(ignored::outcome(&line.key)),
        }
    }

    fn take_time_limit(&mut self, ours: &'static str, line: &ConfLine) -> KeyResult {
        let ms = match &*line.value {
            "infinity" => i64::MAX,
            value => number(value)?,
        };
        self.set_within(ours, ms, (1, crate::logins::TIMEOUT_MS_MAX), line)
    }

    /// One of the `ssl_options` with which a backend is dialled.
    pub(super) fn take_login_tls(
        &mut self,
        backend: BackendKind,
        option: &str,
        line: &ConfLine,
    ) -> KeyResult {
        let ours = |name: &str| {
            let key = find(&format!("logins.{backend}.tls.{name}"));
            key.expect("a declared key").name.as_str()
        };
        let value = line.value.trim_matches('"');
        match (option.split('.').next().unwrap_or_default(), value) {
            ("cacertfile", _) => self.set(ours("ca"), value, line),
            ("certfile", _) => self.set(ours("certificate"), value, line),
            ("keyfile", _) => self.set(ours("key"), value, line),
            ("password", _) => self.set(ours("key_password"), clear_text(value)?, line),
            ("verify", "verify_peer") => self.set(ours("verify"), true, line),
            ("verify", "verify_none") => self.set(ours("verify"), false, line),
            ("verify", _) => Err("it must be verify_peer or verify_none".into()),
            ("depth", _) => self.set_at_most(ours("chain_depth"), number(value)?, 255, line),
            ("sni", "none") => as_it_is("the name of the host is sent"),
            ("server_name_indication", "disable") => self.set(ours("verify_name"), false, line),
            ("sni" | "server_name_indication", _) => self.set(ours("server_name"), value, line),
            ("hostname_verification", "wildcard" | "none") => {
                as_it_is("names are verified as in HTTPS, with wildcards")
            }
            ("hostname_verification", _) => Err("it must be wildcard or none".into()),
            ("versions", "tlsv1.2") => self.add(ours("versions"), "1.2", line),
            ("versions", "tlsv1.3") => self.add(ours("versions"), "1.3", line),
            ("versions", "tlsv1.1" | "tlsv1" | "sslv3") => omitted("Troika has only TLS 1.2 and 1.3"),
            ("versions", _) => Err("it must be tlsv1.2 or tlsv1.3".into()),
            ("ciphers", _) => match value.parse::<TlsCipher>() {
                Ok(cipher) => self.add(ours("ciphers"), &cipher.to_string(), line),
                Err(_) => omitted("Troika has only AES-GCM and ChaCha20 with ECDHE"),
            },
            ("crl_check", "false") => as_it_is("no revocation lists are read"),
            ("crl_check", _) => Err("Troika fetches no revocation lists; remove the key".into()),
            ("cert" | "key" | "cacerts", _) => {
                Err("Troika reads keys and certificates from files; use certfile, keyfile and cacertfile".into())
            }
            ("client_renegotiation" | "secure_renegotiate", _) => as_it_is("Troika never renegotiates"),
            ("reuse_sessions", _) => as_it_is("Troika keeps connections open, and resumes no session"),
            ("fail_if_no_peer_cert" | "honor_cipher_order" | "honor_ecc_order" | "dh" | "dhfile", _) => {
                as_it_is("only a server has this option")
            }
            ("log_alert" | "log_level", _) => as_it_is("the log has each failure of a backend"),
            ("psk_identity", _) => Err("Troika has no pre-shared keys".into()),
            _ => Ok(ignored::unknown()),
        }
    }
}
