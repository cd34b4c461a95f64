//! How a verb reaches both brokers.

use std::path::PathBuf;

use clap::Args;
use cli::ServerOptions;
use cli::failure::{CommandFailure, usage};

use super::remainder::Remainder;
use crate::activemq::ActivemqSource;
use crate::plan::moves::Migration;
use crate::plan::refusal::refuse_if_any;
use crate::rabbitmq::RabbitmqSource;
use crate::rocketmq::RocketmqMigration;
use crate::rocketmq::drain::Drain;
use crate::shovels::bridges;
use crate::source::MigrationSource;
use crate::source::url::{SourceAccess, URL_FORM};

/// How both brokers are reached.
#[derive(Args)]
pub(super) struct Brokers {
    /// The certificates to trust for the source's management API, in PEM
    #[arg(long, value_name = "FILE")]
    pub source_ca: Option<PathBuf>,
    #[command(flatten)]
    pub server: ServerOptions,
}

/// Both brokers of a migration that is under way.
#[derive(Args)]
pub(super) struct ChosenBrokers {
    /// The source, if several migrations are under way
    url: Option<String>,
    /// The virtual host of `start --vhost` or `--into`, if several migrations are under way
    #[arg(long, value_name = "NAME")]
    vhost: Option<String>,
    /// The certificates to trust for the source's management API, in PEM
    #[arg(long, value_name = "FILE")]
    pub source_ca: Option<PathBuf>,
    #[command(flatten)]
    pub server: ServerOptions,
}

impl ChosenBrokers {
    fn given(&self) -> Result<Option<SourceAccess>, CommandFailure> {
        let parse = |url: &String| SourceAccess::parse(url, self.source_ca.as_deref());
        self.url.as_ref().map(parse).transpose()
    }

    /// The drain of RocketMQ's masters, if the options mean it and no migration with shovels.
    pub fn drain(&self) -> Result<Option<Drain<'_>>, CommandFailure> {
        let (given, others) = (self.given()?, Migration::among(bridges(&self.server)?));
        // A server of 0.6.0 does not know the request, and has no drain.
        let found = Drain::find(&self.server).ok().flatten();
        let Some(mut drain) = found.filter(|_| self.vhost.is_none()) else {
            return Ok(None);
        };
        match given {
            Some(given) if !drain.has_source(&given) => return Ok(None),
            Some(given) if !given.url.user.is_empty() => drain.log_in_with(given),
            None if !others.is_empty() && !drain.is_under_way() => return Ok(None),
            None if !others.is_empty() => {
                let (own, keys) = (drain.source(), keys(&others).join("\n  "));
                return Err(usage(format!(
                    "several migrations are under way, so add one of these:\n  {own}\n  {keys}"
                )));
            }
            Some(_) | None => {}
        }
        Ok(Some(drain))
    }

    fn matches(&self, migration: &Migration, place: Option<&str>) -> bool {
        let vhosts = [migration.vhost(), migration.new_vhost()];
        place.is_none_or(|place| migration.key.place == place)
            && (self.vhost.as_deref()).is_none_or(|vhost| vhosts.contains(&Some(vhost)))
    }

    /// What is left of a migration without queues, if the options mean that.
    pub fn remainder(&self) -> Result<Option<Remainder>, CommandFailure> {
        let place = self.given()?.map(|it| it.url.place());
        let mut chosen = Remainder::among(bridges(&self.server)?);
        chosen.retain(|it| it.matches(place.as_deref(), self.vhost.as_deref()));
        if chosen.is_empty() {
            return Ok(None);
        }
        let mut others = Migration::among(bridges(&self.server)?);
        others.retain(|it| self.matches(it, place.as_deref()));
        // Each URL of ActiveMQ matches the network.
        if place.is_some() && !others.is_empty() {
            chosen.retain(|it| !matches!(it, Remainder::Network(_)));
        }
        if !chosen.is_empty() && chosen.len() + others.len() > 1 {
            let mut names = keys(&others);
            names.extend(chosen.iter().map(Remainder::name));
            let names = names.join("\n  ");
            return Err(usage(format!(
                "several migrations are under way, so add one of these:\n  {names}"
            )));
        }
        Ok(chosen.pop())
    }

    /// Those that the options match.
    pub fn migrations(&self) -> Result<Vec<Migration>, CommandFailure> {
        let place = self.given()?.map(|it| it.url.place());
        let all = Migration::among(bridges(&self.server)?);
        let (chosen, others): (Vec<_>, Vec<_>) = all
            .into_iter()
            .partition(|it| self.matches(it, place.as_deref()));
        if chosen.is_empty() {
            refuse_if_any(
                "no such migration is under way, but these are",
                &keys(&others),
            )?;
            let remainders = Remainder::among(bridges(&self.server)?);
            refuse_if_any(
                "these have no queue left, but still join the brokers; `troika migrate abort` ends one",
                &Vec::from_iter(remainders.iter().map(Remainder::name)),
            )?;
            return Err(
                "no migration is under way; `troika migrate start` begins one"
                    .to_owned()
                    .into(),
            );
        }
        Ok(chosen)
    }

    pub fn migration(&self) -> Result<Migration, CommandFailure> {
        let mut chosen = self.migrations()?;
        if chosen.len() > 1 {
            let keys = keys(&chosen).join("\n  ");
            return Err(usage(format!(
                "several migrations are under way, so add one of these:\n  {keys}"
            )));
        }
        Ok(chosen.remove(0))
    }

    /// A user in the given URL replaces that of the start.
    pub fn source_of(
        &self,
        migration: &Migration,
    ) -> Result<Box<dyn MigrationSource>, CommandFailure> {
        let mut access = match self.given()?.filter(|it| !it.url.user.is_empty()) {
            Some(given) => given,
            None => SourceAccess::parse(&migration.source, self.source_ca.as_deref())?,
        };
        access.vhost = migration.vhost().map(str::to_owned);
        access.into = migration.new_vhost().map(str::to_owned);
        open(access)
    }
}

fn keys(migrations: &[Migration]) -> Vec<String> {
    migrations.iter().map(Migration::name).collect()
}

/// Applies `--into`. A virtual host takes only one of the source's.
pub(super) fn place_into(
    access: &mut SourceAccess,
    into: Option<&str>,
) -> Result<(), CommandFailure> {
    let Some(into) = into else {
        return Ok(());
    };
    if access.url.scheme.starts_with("rocketmq") {
        return Err(usage(
            "--into is not for RocketMQ, whose topics move into listeners.remoting_vhost"
                .to_owned(),
        ));
    }
    if access.url.scheme.starts_with("http") && access.vhost.is_none() {
        access.password()?;
        access.vhost = Some(RabbitmqSource::new(access.clone())?.only_vhost()?);
    }
    access.into = Some(into.to_owned());
    Ok(())
}

/// Chooses the product. It connects to nothing, and asks for no password.
pub(super) fn open(access: SourceAccess) -> Result<Box<dyn MigrationSource>, CommandFailure> {
    match &*access.url.scheme {
        "http" | "https" => Ok(Box::new(RabbitmqSource::new(access)?)),
        "activemq" | "activemqs" => Ok(Box::new(ActivemqSource::new(access)?)),
        "rocketmq" | "rocketmqs" => Ok(Box::new(RocketmqMigration::new(access)?)),
        "amqp" | "amqps" | "tcp" | "ssl" => Err(usage(format!(
            "the URL must name the HTTP API, not the port for messages: {URL_FORM}"
        ))),
        _ => Err(usage(URL_FORM.to_owned())),
    }
}
