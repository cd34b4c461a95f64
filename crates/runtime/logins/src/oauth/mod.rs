//! OAuth 2: the password is an access token, and its scopes are the rights.
//!
//! The audience of a token chooses the settings. Their `provider` has the `keys`, which it finds by `discovery`. After
//! the `token` is verified, `claims` finds its scopes, and `scopes` makes tags and grants of them. `sign_on` gets
//! tokens for the console.
//!
//! # Invariants
//!
//! - A login with a known key makes no request.
//! - A token never says where its key is: `jku`, `x5u` and `jwk` in its header are not read.
//!
//! # Caveats
//!
//! A token must be a signed JWT. Opaque and encrypted ones are refused, and a revoked one is valid until it expires.

mod claims;
mod discovery;
mod entra;
mod keys;
mod provider;
mod scopes;
mod sign_on;
#[cfg(test)]
mod tests;
mod token;

use std::any::Any;
use std::sync::Arc;
use std::time::SystemTime;

use config::logins::OauthConfig;

use crate::{
    Account, AccountRights, Answering, BackendFailure, BackendSetup, LoginAttempt, LoginBackend,
    Secret, Steps,
};
use claims::ScopeFinder;
use provider::Provider;
use scopes::{ScopeRights, ScopeSyntax, rights_of};
use token::{Claims, Token, shown};

pub use sign_on::{CALLBACK, SignOn, SignOnCode, SignOnFailure, SignOnStart, SignOnTokens};

/// They follow those of the configuration.
const USER_CLAIMS: [&str; 2] = ["sub", "client_id"];
/// RabbitMQ's name for a user whose token has none. The tokens of its tutorial are such.
const NAMELESS: &str = "unknown";

struct OauthBackend {
    audiences: Vec<Audience>,
    sign_ons: Vec<Arc<SignOn>>,
}

/// What OAuth 2 calls a resource server.
struct Audience {
    name: String,
    is_verified: bool,
    requires_expiry: bool,
    user_claims: Vec<String>,
    provider: Arc<Provider>,
    scopes: ScopeFinder,
    syntax: ScopeSyntax,
}

pub(crate) fn open(
    config: &OauthConfig,
    setup: &BackendSetup,
) -> Result<Arc<dyn LoginBackend>, String> {
    let (mut audiences, mut sign_ons) = (Vec::new(), Vec::new());
    for config in config.audiences() {
        audiences.push(Audience::open(config, setup)?);
        sign_ons.extend(SignOn::open(config, setup)?.map(Arc::new));
    }
    Ok(Arc::new(OauthBackend {
        audiences,
        sign_ons,
    }))
}

impl LoginBackend for OauthBackend {
    fn authenticate<'a>(
        &'a self,
        _attempt: &'a LoginAttempt,
        password: &'a Secret,
        steps: &'a Steps,
    ) -> Answering<'a, Account> {
        Box::pin(self.account(Some(password), steps))
    }

    /// Only a token has rights, and only for its own user.
    fn authorize<'a>(
        &'a self,
        name: &'a str,
        attempt: &'a LoginAttempt,
        steps: &'a Steps,
    ) -> Answering<'a, Account> {
        Box::pin(async move {
            let account = self.account(attempt.password.as_ref(), steps).await?;
            match account.name == name {
                true => Ok(account),
                false => Err(BackendFailure::Invalid(
                    "the token is another user's".into(),
                )),
            }
        })
    }

    fn recognizes(&self, password: &Secret) -> Option<bool> {
        Some(password.text().is_some_and(Token::has_form))
    }

    fn outage(&self) -> Option<String> {
        (self.audiences.iter()).find_map(|it| it.provider.lack_of_keys())
    }

    fn succeed(&self, former: &dyn LoginBackend) {
        let former: &dyn Any = former;
        let audiences = former
            .downcast_ref::<OauthBackend>()
            .map(|it| &it.audiences);
        for (new, old) in self.audiences.iter().zip(audiences.into_iter().flatten()) {
            new.provider.succeed(&old.provider);
        }
    }

    fn sign_ons(&self) -> &[Arc<SignOn>] {
        &self.sign_ons
    }
}

impl OauthBackend {
    async fn account(
        &self,
        password: Option<&Secret>,
        steps: &Steps,
    ) -> Result<Account, BackendFailure> {
        let token = Token::parse(password.and_then(Secret::text).unwrap_or_default());
        let token = token.map_err(BackendFailure::Invalid)?;
        let token =
            token.ok_or_else(|| BackendFailure::Refused("the password is no JWT".into()))?;
        let algorithm = token.algorithm().map_err(BackendFailure::Invalid)?;
        let audience = self.audience_of(&token).map_err(BackendFailure::Invalid)?;
        steps.note(|| format!("the token is for the audience \"{}\"", audience.name));
        let key = audience.provider.key(&token, algorithm, steps);
        let verified = token.verify(&key.await?.key);
        verified.map_err(BackendFailure::Invalid)?;
        steps.note(|| format!("its signature with {algorithm:?} is valid"));
        (audience.account(&token, steps)).map_err(BackendFailure::Invalid)
    }

    fn audience_of(&self, token: &Token<'_>) -> Result<&Audience, String> {
        let (named, issuer) = (token.audiences(), token.text_of("iss"));
        let applications =
            Vec::from_iter(named.iter().filter_map(|it| entra::application(it, issuer)));
        let among = |names: &[&str]| {
            Vec::from_iter(
                self.audiences
                    .iter()
                    .filter(|it| names.contains(&&*it.name)),
            )
        };
        let mut found = among(&named);
        if found.is_empty() {
            found = among(&applications);
        }
        if found.is_empty() {
            found.extend(self.audiences.iter().filter(|it| !it.is_verified));
        }
        if found.is_empty() {
            return Err(self.other_audience(&named));
        }
        // Several providers may use one name.
        if found.len() > 1 {
            found.retain(|it| it.provider.has_issuer(issuer));
        }
        match found[..] {
            [one] => Ok(one),
            [] => Err(other_issuer(issuer)),
            _ => Err("the token suits several of the configured audiences".into()),
        }
    }

    fn other_audience(&self, named: &[&str]) -> String {
        let own = Vec::from_iter(self.audiences.iter().map(|it| it.name.as_str()));
        let hint = if named.iter().any(|it| entra::is_graph(it)) {
            "; that is Microsoft Graph, so the client must ask for a scope of its own application"
        } else {
            ""
        };
        format!(
            "the token is for another audience than {}: {}{hint}",
            shown(&own.join(" ")),
            shown(&named.join(" "))
        )
    }
}

fn other_issuer(issuer: Option<&str>) -> String {
    format!(
        "the token's issuer {} is neither logins.oauth.issuer nor in other_issuers",
        shown(issuer.unwrap_or_default())
    )
}

impl Audience {
    fn open(config: &OauthConfig, setup: &BackendSetup) -> Result<Audience, String> {
        let syntax = syntax_of(config);
        let user_claims = config.user_claims.iter().map(String::as_str);
        Ok(Audience {
            name: config.audience.clone().unwrap_or_default(),
            is_verified: config.verify_audience,
            requires_expiry: config.require_expiry,
            user_claims: user_claims.chain(USER_CLAIMS).map(str::to_owned).collect(),
            scopes: ScopeFinder::new(config, syntax)?,
            syntax,
            provider: Provider::open(config, setup)?,
        })
    }

    /// The token's signature was verified.
    fn account(&self, token: &Token<'_>, steps: &Steps) -> Result<Account, String> {
        let issuer = token.text_of("iss");
        if !self.provider.has_issuer(issuer) {
            return Err(other_issuer(issuer));
        }
        let expires = token.check_times(SystemTime::now())?;
        if expires.is_none() && self.requires_expiry {
            return Err("the token has no expiry".into());
        }
        let name = self.user_name(token, steps)?;
        let rights = rights_in(&token.claims, &self.scopes, self.syntax, steps)?;
        Ok(Account {
            name: name.into(),
            tags: rights.tags,
            rights: AccountRights::Granted(rights.grants),
            expires,
        })
    }

    /// A provider that fails to fill a claim must not make one user of all whom that concerns.
    fn user_name<'t>(&self, token: &'t Token<'_>, steps: &Steps) -> Result<&'t str, String> {
        let mut claims = self.user_claims.iter();
        let mut names = claims.clone().filter_map(|it| token.text_of(it));
        if let Some(name) = names.find(|it| !it.is_empty()) {
            return Ok(name);
        }
        if let Some(claim) = claims.find(|it| token.claims.contains_key(*it)) {
            return Err(format!(
                "the token's {claim} is empty or no text, so it names no user"
            ));
        }
        steps.note(|| format!("it has none of the claims {}", self.user_claims.join(", ")));
        Ok(NAMELESS)
    }
}

fn syntax_of(config: &OauthConfig) -> ScopeSyntax {
    match config.regex_scopes {
        true => ScopeSyntax::Regex,
        false => ScopeSyntax::Wildcard,
    }
}

fn rights_in(
    claims: &Claims,
    finder: &ScopeFinder,
    syntax: ScopeSyntax,
    steps: &Steps,
) -> Result<ScopeRights, String> {
    let scopes = finder.find(claims, steps)?;
    steps.note(|| format!("it has {} scopes for this audience", scopes.len()));
    let rights = rights_of(scopes.iter().map(String::as_str), syntax, claims)?;
    for reason in &rights.ignored {
        steps.note(|| format!("ignored the scope {reason}"));
    }
    Ok(rights)
}

/// The tags and the number of grants in the claims of a token, which are JSON. For fuzzing: it checks nothing else.
pub fn read_scopes(config: &OauthConfig, claims: &[u8]) -> Result<(Vec<String>, usize), String> {
    let claims = serde_json::from_slice(claims).map_err(|error| error.to_string())?;
    let syntax = syntax_of(config);
    let finder = ScopeFinder::new(config, syntax)?;
    let rights = rights_in(&claims, &finder, syntax, &Steps::off())?;
    Ok((rights.tags, rights.grants.iter().count()))
}
