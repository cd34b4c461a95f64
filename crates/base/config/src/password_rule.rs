//! What a new password or secret key must be like. Hashes cannot be checked, and stored passwords stay valid.

use patterns::budget::StepBudget;
use patterns::{NamePattern, compile_pattern};

use super::password::PasswordHashing;
use super::{AccessConfig, ConfigError, PasswordConfig, ServerConfig};

/// The default accepts every password.
#[derive(Clone, Debug, Default)]
pub struct PasswordRule {
    bytes_min: usize,
    pattern: Option<String>,
    /// How an accepted password is stored.
    pub hashing: PasswordHashing,
}

impl PasswordRule {
    pub fn of(access: &AccessConfig) -> PasswordRule {
        PasswordRule {
            bytes_min: access.password_min_length.unwrap_or(0),
            pattern: access.password_pattern.clone(),
            hashing: access.password_hashing,
        }
    }

    /// The error does not contain the password.
    pub fn check(&self, password: &str) -> Result<(), String> {
        if password.len() < self.bytes_min {
            return Err(format!(
                "minimum required password length is {}",
                self.bytes_min
            ));
        }
        let matches = |pattern: &str| {
            let budget = &mut StepBudget::new(NamePattern::STEPS_MAX);
            compile_pattern(pattern).is_ok_and(|it| it.search(password, budget).unwrap_or(false))
        };
        match self.pattern.as_deref().is_none_or(matches) {
            true => Ok(()),
            false => Err("the password does not match access.password_pattern".into()),
        }
    }
}

/// The error begins with "is".
pub(crate) fn check_pattern(pattern: &str) -> Result<(), String> {
    let compiled = compile_pattern(pattern).map(drop);
    compiled.map_err(|error| format!("is not a regular expression: {error}"))
}

impl ServerConfig {
    pub(super) fn check_password_rule(&self) -> Result<(), ConfigError> {
        let checked = self.access.password_pattern.as_deref().map(check_pattern);
        let wrong = |why| ConfigError::Value(format!("access.password_pattern {why}"));
        checked.unwrap_or(Ok(())).map_err(wrong)
    }

    /// The file that has the rule also has these passwords, which may be older. So they do not stop the start.
    pub(super) fn weak_password_warning(&self) -> Option<String> {
        let rule = PasswordRule::of(&self.access);
        self.users.iter().find_map(|user| {
            let Some(PasswordConfig::Clear(password)) = &user.password else {
                return None;
            };
            let why = rule.check(password).err()?;
            Some(format!(
                "the configured password of user \"{}\" breaks the rule for new ones: {why}",
                user.name
            ))
        })
    }
}
