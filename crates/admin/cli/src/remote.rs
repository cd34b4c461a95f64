//! Asks a remote server through its HTTP API. A profile has its address, and a user or a token.
//!
//! ```toml
//! [prod]
//! url = "https://broker.example:15671"
//! user = "ops"
//! password_file = "/etc/troika/ops.password"
//! ca = "/etc/troika/ca.pem"
//!
//! [cloud]
//! url = "https://broker.example:15671"
//! token_command = ["get-token", "--audience", "troika"]
//! ```

use std::collections::BTreeMap;
use std::env;
use std::io::{self, BufReader, IsTerminal, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use api::client::read_answer;
use api::names::NOT_ADMINISTRATOR;
use api::request::{ControlRequest, ERROR_KINDS};
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use config::authorities::SystemAuthorities;
use config::toml_mistake;
use rustls::crypto::aws_lc_rs;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use ureq::Agent;
use ureq::tls::{Certificate, ClientCert, PemItem, PrivateKey, RootCerts, TlsConfig, parse_pem};

use crate::failure::{CommandFailure, usage};
use crate::password::read_password;

/// Names another file with profiles.
const FILE_VARIABLE: &str = "TROIKA_PROFILES";
const BEARER: &str = "Bearer ";
const CONNECT_MAX: Duration = Duration::from_secs(10);
/// A search may take 20 s.
const ANSWER_MAX: Duration = Duration::from_secs(120);
/// Health checks ask for the status. The time includes the login, which may ask a backend.
const STATUS_MAX: Duration = Duration::from_secs(15);

/// A remote server.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ServerProfile {
    /// The address of its console, with the prefix if it has one.
    url: String,
    /// An administrator.
    user: Option<String>,
    /// Without it and `password_file`, the command asks for the password.
    password: Option<String>,
    /// Its first line is the password.
    password_file: Option<PathBuf>,
    /// Instead of a user: a file, a variable, or the output of a program has an access token.
    token_file: Option<PathBuf>,
    token_variable: Option<String>,
    token_command: Option<Vec<String>>,
    /// The certificates to trust, in PEM. Default: the system's authorities.
    ca: Option<PathBuf>,
    /// A client certificate in PEM, for a server that requires one.
    certificate: Option<PathBuf>,
    /// Its key, not encrypted. Default: the file of the certificate.
    key: Option<PathBuf>,
}

pub struct RemoteServer {
    url: String,
    agent: Agent,
    authorization: String,
}

fn file() -> Result<PathBuf, String> {
    if let Some(file) = env::var_os(FILE_VARIABLE) {
        return Ok(file.into());
    }
    let home = || Some(PathBuf::from(env::var_os("HOME")?).join(".config"));
    let directory = env::var_os("XDG_CONFIG_HOME").map(PathBuf::from);
    let directory = directory.or_else(home);
    let directory = directory.ok_or_else(|| format!("{FILE_VARIABLE} names no file"))?;
    Ok(directory.join("troika").join("profiles.toml"))
}

fn read(file: &Path) -> Result<String, CommandFailure> {
    config::text_file::read(file).map_err(|error| usage(format!("{}: {error}", file.display())))
}

impl ServerProfile {
    fn find(name: &str) -> Result<ServerProfile, CommandFailure> {
        let file = file()?;
        let text = read(&file)?;
        let profiles = toml::from_str::<BTreeMap<String, ServerProfile>>(&text);
        let profiles = profiles.map_err(|error| {
            let mistake = toml_mistake(&text, &error);
            usage(format!("{}: {mistake}", file.display()))
        });
        let missing = || usage(format!("{} has no profile \"{name}\"", file.display()));
        profiles?.remove(name).ok_or_else(missing)
    }

    /// The value of the header.
    fn authorization(&self) -> Result<String, CommandFailure> {
        let has_password = self.password.is_some() || self.password_file.is_some();
        let sources = (&self.token_file, &self.token_variable, &self.token_command);
        let token = match (&self.user, sources) {
            (Some(user), (None, None, None)) => {
                return Ok(basic_authorization(user, &self.password()?));
            }
            (None, (Some(file), None, None)) if !has_password => read(file)?,
            (None, (None, Some(name), None)) if !has_password => {
                env::var(name).map_err(|_| usage(format!("the variable {name} has no token")))?
            }
            (None, (None, None, Some(words))) if !has_password => output_of(words)?,
            _ => {
                return Err(usage(
                    "a profile needs either a user with its password, or one of token_file, \
                     token_variable and token_command"
                        .into(),
                ));
            }
        };
        let token = token.trim();
        match !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic()) {
            true => Ok(format!("{BEARER}{token}")),
            false => Err(usage("the profile's token must be one word".into())),
        }
    }

    fn password(&self) -> Result<String, CommandFailure> {
        if let Some(password) = &self.password {
            return Ok(password.clone());
        }
        let Some(file) = &self.password_file else {
            return Ok(read_password()?);
        };
        let text = read(file)?;
        Ok(text.lines().next().unwrap_or_default().to_owned())
    }

    fn identity(&self) -> Result<Option<ClientCert>, CommandFailure> {
        let Some(certificate) = &self.certificate else {
            return Ok(None);
        };
        let file = self.key.as_ref().unwrap_or(certificate);
        let key = PrivateKey::from_pem(read_pem(file)?.as_bytes());
        let key = key.map_err(|_| usage(format!("{} has no private key", file.display())))?;
        Ok(Some(ClientCert::new_with_certs(
            &certificates(certificate)?,
            key,
        )))
    }
}

/// The program may ask the user: it has the terminal.
fn output_of(words: &[String]) -> Result<String, CommandFailure> {
    let failed = |reason: String| usage(format!("the profile's token_command {reason}"));
    let (program, arguments) = words
        .split_first()
        .ok_or_else(|| failed("is empty".into()))?;
    let mut command = Command::new(program);
    // The standard input may be meant for our own command.
    let input = match io::stdin().is_terminal() {
        true => Stdio::inherit(),
        false => Stdio::null(),
    };
    let output = command
        .args(arguments)
        .stdin(input)
        .stderr(Stdio::inherit());
    let output = (output.output()).map_err(|error| failed(format!("does not start: {error}")))?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        false => Err(failed(format!("has failed: {}", output.status))),
    }
}

fn read_pem(file: &Path) -> Result<String, CommandFailure> {
    config::text_file::read_pem(file).map_err(|error| usage(format!("{}: {error}", file.display())))
}

fn certificates(file: &Path) -> Result<Vec<Certificate<'static>>, CommandFailure> {
    let text = read_pem(file)?;
    let certificates = parse_pem(text.as_bytes()).filter_map(|item| match item {
        Ok(PemItem::Certificate(certificate)) => Some(certificate),
        _ => None,
    });
    let certificates: Vec<_> = certificates.collect();
    match certificates.is_empty() {
        true => Err(usage(format!("{} has no certificate", file.display()))),
        false => Ok(certificates),
    }
}

/// In DER. Without any, the public ones in the binary count. As in OpenSSL, a file that cannot be read is left out.
pub fn system_authorities() -> Vec<Vec<u8>> {
    SystemAuthorities::find().read(|_, _| {})
}

/// A client that trusts the certificates of `ca`, or else the system's authorities.
pub fn http_agent(ca: Option<&Path>) -> Result<Agent, CommandFailure> {
    agent_with(ca, None)
}

pub(crate) fn tls_config(
    ca: Option<&Path>,
    identity: Option<ClientCert>,
) -> Result<TlsConfig, CommandFailure> {
    let trusted = match ca {
        Some(file) => RootCerts::Specific(Arc::new(certificates(file)?)),
        None => match system_authorities() {
            found if found.is_empty() => RootCerts::WebPki,
            found => {
                let owned = found
                    .iter()
                    .map(|der| Certificate::from_der(der).to_owned());
                RootCerts::Specific(Arc::new(owned.collect()))
            }
        },
    };
    Ok(TlsConfig::builder()
        .unversioned_rustls_crypto_provider(Arc::new(aws_lc_rs::default_provider()))
        .root_certs(trusted)
        .client_cert(identity)
        .build())
}

fn agent_with(ca: Option<&Path>, identity: Option<ClientCert>) -> Result<Agent, CommandFailure> {
    let config = Agent::config_builder()
        .tls_config(tls_config(ca, identity)?)
        .http_status_as_error(false)
        // A redirect would be no API.
        .max_redirects(0)
        .timeout_connect(Some(CONNECT_MAX))
        .timeout_global(Some(ANSWER_MAX))
        .build();
    Ok(config.new_agent())
}

pub fn basic_authorization(user: &str, password: &str) -> String {
    format!("Basic {}", BASE64.encode(format!("{user}:{password}")))
}

impl RemoteServer {
    pub fn host(&self) -> String {
        let uri = self.url.parse::<ureq::http::Uri>().unwrap_or_default();
        uri.host().unwrap_or_default().to_owned()
    }

    /// `login` has the user and the password.
    pub fn with_login(
        url: &str,
        login: (&str, &str),
        ca: Option<&Path>,
    ) -> Result<RemoteServer, CommandFailure> {
        Ok(RemoteServer {
            url: url.to_owned(),
            agent: http_agent(ca)?,
            authorization: basic_authorization(login.0, login.1),
        })
    }

    pub fn of_profile(name: &str) -> Result<RemoteServer, CommandFailure> {
        let profile = ServerProfile::find(name)?;
        Ok(RemoteServer {
            url: profile.url.trim_end_matches('/').to_owned(),
            agent: agent_with(profile.ca.as_deref(), profile.identity()?)?,
            authorization: profile.authorization()?,
        })
    }

    /// Sends a request and returns its rows and its result.
    pub fn call(&self, request: &ControlRequest) -> Result<(Vec<Value>, Value), CommandFailure> {
        let url = format!("{}/api/troika/control?{ERROR_KINDS}=true", self.url);
        let body = serde_json::to_vec(request).expect("plain data");
        let wait = match request {
            ControlRequest::Status => STATUS_MAX,
            _ => ANSWER_MAX,
        };
        let sent = self.agent.post(&url).config();
        let sent = sent.timeout_global(Some(wait)).build();
        let sent = sent.header("authorization", &self.authorization);
        let sent = sent.content_type("application/json").send(&body[..]);
        let response = sent.map_err(|error| self.silence(&error))?;
        let status = response.status();
        let body = response.into_body().into_reader();
        if status.as_u16() != 200 {
            return Err(self.refusal(status.as_u16(), body));
        }
        let mut rows = Vec::new();
        let result = read_answer(&mut BufReader::new(body), &mut |row| rows.push(row))?;
        Ok((rows, result))
    }

    /// Reads a route that is open to more users than administrators. `path` is below `/api`. Returns the answer with
    /// its warnings, or `None` if no leader can answer.
    pub(crate) fn get<T: DeserializeOwned>(
        &self,
        path: &str,
    ) -> Result<Option<(T, Vec<String>)>, CommandFailure> {
        let sent = self.agent.get(format!("{}/api{path}", self.url));
        let sent = sent.header("authorization", &self.authorization).call();
        let (head, body) = sent.map_err(|error| self.silence(&error))?.into_parts();
        let body = BufReader::new(body.into_reader());
        let answer = match head.status.as_u16() {
            200 => serde_json::from_reader(body),
            503 => return Ok(None),
            status => return Err(self.refusal(status, body)),
        };
        let answer = answer.map_err(|error| format!("{}: unreadable answer: {error}", self.url))?;
        // A header has the form `299 - "text"`.
        let headers = head.headers.get_all("warning").into_iter();
        let texts = headers.filter_map(|header| header.to_str().ok()?.split('"').nth(1));
        Ok(Some((answer, texts.map(str::to_owned).collect())))
    }

    /// Posts to such a route. With 409 Conflict, the answer says what was not done.
    pub(crate) fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &Value,
    ) -> Result<T, CommandFailure> {
        let sent = self.agent.post(format!("{}/api{path}", self.url));
        let sent = sent.header("authorization", &self.authorization);
        let sent = sent
            .content_type("application/json")
            .send(body.to_string().as_bytes());
        let (head, body) = sent.map_err(|error| self.silence(&error))?.into_parts();
        let body = BufReader::new(body.into_reader());
        let answer = match head.status.as_u16() {
            200 | 409 => serde_json::from_reader(body),
            status => return Err(self.refusal(status, body)),
        };
        Ok(answer.map_err(|error| format!("{}: unreadable answer: {error}", self.url))?)
    }

    fn silence(&self, error: &ureq::Error) -> CommandFailure {
        CommandFailure {
            text: format!("{} does not answer: {error}", self.url),
            exit_code: CommandFailure::UNREACHABLE,
        }
    }

    fn refusal(&self, status: u16, body: impl Read) -> CommandFailure {
        let answer = serde_json::from_reader(body).unwrap_or(Value::Null);
        let text = match (status, answer["reason"].as_str()) {
            (401, Some(NOT_ADMINISTRATOR)) => {
                "the profile's user is not an administrator".to_owned()
            }
            (401, Some("Not management user")) => {
                "the profile's user has no tag for the HTTP API".to_owned()
            }
            (401, _) if self.authorization.starts_with(BEARER) => {
                "the profile's token is refused; the server's log says why".to_owned()
            }
            (401, _) => "user name or password of the profile is wrong".to_owned(),
            (404, _) => {
                "this server has no API for `troika`; is it a different version, or at another path?".to_owned()
            }
            (_, Some(reason)) => reason.to_owned(),
            (_, None) => format!("unexpected answer with status {status}"),
        };
        CommandFailure::from(format!("{}: {text}", self.url))
    }
}
