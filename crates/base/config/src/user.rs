//! `[[users]]`: the users of all protocols and their credentials.

use serde::{Deserialize, Serialize};
use settings::{Kind, Setting, section};

use super::ConfigError;
use super::password_rule::check_pattern;

/// The maximum length of every name in the log.
const NAME_BYTES_MAX: usize = 255;

/// The name, the password and the optional SecretKey of an administrator, for containers.
pub(super) const USER_VARIABLES: [&str; 3] =
    ["TROIKA_USER", "TROIKA_PASSWORD", "TROIKA_SECRET_KEY"];

/// A user with a password, a signing secret, or both. Without them, only a TLS certificate can name
/// the user.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
#[serde(try_from = "RawUserConfig")]
pub struct UserConfig {
    pub name: String,
    pub password: Option<PasswordConfig>,
    /// The SecretKey of RocketMQ clients. Their AccessKey is the name.
    pub secret_key: Option<SecretKey>,
    pub tags: Vec<String>,
    pub loopback_only: bool,
    pub home: Option<String>,
    /// `None`: the tags decide what a new user gets.
    pub permissions: Option<Vec<PermissionConfig>>,
    /// The user outlasts the entry.
    pub initial: bool,
    /// `TROIKA_USER` names the user.
    pub is_of_environment: bool,
}

/// What a user may do in one virtual host, as regular expressions for names.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct PermissionConfig {
    pub vhost: String,
    pub configure: String,
    pub write: String,
    pub read: String,
}

/// A password in the configuration.
#[derive(Clone, PartialEq, Eq)]
pub enum PasswordConfig {
    Clear(String),
    /// As `troika hash-password` prints it.
    Hash(String),
}

/// Omits the password, because configurations are logged.
impl std::fmt::Debug for PasswordConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            PasswordConfig::Clear(_) => "Clear(…)",
            PasswordConfig::Hash(_) => "Hash(…)",
        })
    }
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SecretKey(pub String);

impl Setting for SecretKey {
    const KIND: Kind = Kind::Secret;
}

impl std::fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SecretKey(…)")
    }
}

section! {
    /// A user as in the file, not validated.
    pub(crate) struct RawUserConfig {
        /// The user logs in with this name, which is also the AccessKey of RocketMQ clients.
        name: String, unset("required");
        /// The user logs in with this password.
        password: Option<String>, kind(Kind::Secret);
        /// This output of `troika hash-password` takes the place of `password`.
        password_hash: Option<String>;
        /// RocketMQ clients sign their requests with this SecretKey.
        secret_key: Option<SecretKey>;
        /// The user has these tags, such as `administrator`.
        tags: Vec<String>;
        /// The user can log in from this machine only.
        loopback_only: bool;
        /// The user's clients enter this virtual host if they [name none](../operate/access.md#homes).
        home: Option<String>;
        /// Each entry names a `vhost`, and has the regular expressions `configure`, `write` and `read` for it.
        permissions: Option<Vec<PermissionConfig>>, kind(Kind::Tables), unset("the tags decide");
        /// The user [stays](../operate/access.md#initial-users) when you remove the entry.
        initial: bool;
    }
}

impl TryFrom<RawUserConfig> for UserConfig {
    type Error = String;

    fn try_from(written: RawUserConfig) -> Result<UserConfig, String> {
        let RawUserConfig {
            name,
            password,
            password_hash,
            secret_key,
            tags,
            loopback_only,
            home,
            permissions,
            initial,
        } = written;
        let password = match (password, password_hash) {
            (Some(password), None) => Some(PasswordConfig::Clear(password)),
            (None, Some(hash)) => Some(PasswordConfig::Hash(hash)),
            (None, None) => None,
            (Some(_), Some(_)) => {
                return Err(format!(
                    "user \"{name}\" needs one of password and password_hash, not both"
                ));
            }
        };
        if home.as_deref() == Some("") {
            return Err(format!("the home of user \"{name}\" must not be empty"));
        }
        Ok(UserConfig {
            name,
            password,
            secret_key,
            tags,
            loopback_only,
            home,
            permissions,
            initial,
            is_of_environment: false,
        })
    }
}

impl UserConfig {
    /// A user with a password who may log in from anywhere.
    pub fn new(name: &str, password: &str) -> UserConfig {
        UserConfig {
            name: name.into(),
            password: Some(PasswordConfig::Clear(password.into())),
            secret_key: None,
            tags: Vec::new(),
            loopback_only: false,
            home: None,
            permissions: None,
            initial: false,
            is_of_environment: false,
        }
    }

    /// The administrator whom the environment names.
    pub(super) fn of_environment(
        environment: &[(String, String)],
    ) -> Result<Option<UserConfig>, ConfigError> {
        let value = |variable| {
            let mut variables = environment.iter();
            variables.find_map(|(name, value)| (name == variable).then_some(value))
        };
        let missing = |present: &str, missing: &str| {
            let text = format!("{present} is set without {missing}");
            Err(ConfigError::Value(text))
        };
        let [name, password, secret] = USER_VARIABLES;
        // A compose file passes a variable on as empty if it is unset.
        let secret_key = value(secret).filter(|key| !key.is_empty());
        match (value(name), value(password)) {
            (None, None) if secret_key.is_some() => missing(secret, name),
            (None, None) => Ok(None),
            (Some(_), None) => missing(name, password),
            (None, Some(_)) => missing(password, name),
            (Some(name), Some(password)) => Ok(Some(UserConfig {
                secret_key: secret_key.cloned().map(SecretKey),
                is_of_environment: true,
                tags: vec!["administrator".into()],
                ..UserConfig::new(name, password)
            })),
        }
    }

    /// Whether the user has a password or a signing secret.
    pub(super) fn has_credentials(&self) -> bool {
        self.password.is_some() || self.secret_key.is_some()
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let name = &self.name;
        let wrong = |text: String| Err(ConfigError::Value(text));
        if name.is_empty() {
            return wrong("a user needs a name".into());
        }
        if name.len() > NAME_BYTES_MAX {
            return wrong(format!(
                "the name of a user has more than {NAME_BYTES_MAX} bytes"
            ));
        }
        match &self.password {
            Some(PasswordConfig::Clear(password)) if password.is_empty() => {
                return wrong(format!("user \"{name}\" has a blank password"));
            }
            Some(PasswordConfig::Hash(hash)) if !crate::password::is_hash(hash) => {
                return wrong(format!(
                    "the password_hash of user \"{name}\" is invalid: `troika hash-password` prints one"
                ));
            }
            Some(PasswordConfig::Clear(_) | PasswordConfig::Hash(_)) | None => {}
        }
        if self.secret_key.as_ref().is_some_and(|key| key.0.is_empty()) {
            return wrong(format!("user \"{name}\" has a blank secret_key"));
        }
        for permission in self.permissions.iter().flatten() {
            if permission.vhost.is_empty() {
                return wrong(format!("a permission of user \"{name}\" needs a vhost"));
            }
            let patterns = [&permission.configure, &permission.write, &permission.read];
            if let Some(why) = patterns.iter().find_map(|it| check_pattern(it).err()) {
                return wrong(format!("a permission of user \"{name}\" {why}"));
            }
        }
        Ok(())
    }
}
