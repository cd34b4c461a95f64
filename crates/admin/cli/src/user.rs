//! `troika user`: create, change, delete, list and check users.

use api::request::{ChangeRequest, ClearPassword, HashedPassword, NewPassword, UserChange};
use clap::{Args, Subcommand};
use config::SecretKey;

use super::ServerOptions;
use super::list::{ListFilter, list_objects};
use crate::failure::CommandFailure;
use crate::password::read_secret;
use crate::user_check::{UserCheckOptions, check_user};
use crate::user_generate::{GenerateOptions, generate_users};

/// Create, change, delete or list the users of a running server
#[derive(Subcommand)]
pub enum UserVerb {
    /// Create a user; `troika permission set` gives it access to a virtual host
    #[command(alias = "create")]
    Add {
        name: String,
        #[command(flatten)]
        password: PasswordOptions,
        /// Separated by commas
        #[arg(long, value_name = "TAGS", value_delimiter = ',')]
        tags: Vec<String>,
        /// The virtual host of its clients that name none, such as those of JMS and RocketMQ
        #[arg(long, value_name = "VHOST")]
        #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
        home: Option<String>,
    },
    /// Create users with random passwords that are fast to check, and print them as CSV
    ///
    /// Each password has 128 random bits. The server gets only its hash, so it cannot be shown
    /// again.
    Generate(GenerateOptions),
    /// Delete a user with its permissions, and close its connections
    Delete { name: String },
    /// Change the password of a user; connected clients stay connected
    Password {
        name: String,
        #[command(flatten)]
        password: PasswordOptions,
    },
    /// Set the SecretKey with which RocketMQ clients sign; the AccessKey is the user's name
    SecretKey {
        name: String,
        /// The key; other users of this machine can see it in the process list [default: ask
        /// for it, or read a line from standard input]
        #[arg(long, value_name = "KEY", conflicts_with = "no_key")]
        key: Option<String>,
        /// Remove the key
        #[arg(long)]
        no_key: bool,
    },
    /// Set the home of a user; connected clients stay in their virtual host
    Set {
        name: String,
        /// The virtual host of its clients that name none; the user needs a permission there
        #[arg(long, value_name = "VHOST", required_unless_present = "no_home")]
        #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
        home: Option<String>,
        /// Remove the home
        #[arg(long, conflicts_with = "home")]
        no_home: bool,
    },
    /// Replace the tags of a user
    Tags { name: String, tags: Vec<String> },
    /// Limit the connections, AMQP channels and publishes of a user
    Limits {
        name: String,
        /// Refuse more connections; -1 removes the limit
        #[arg(long, value_name = "COUNT", allow_negative_numbers = true)]
        #[arg(value_parser = clap::value_parser!(i64).range(-1..))]
        max_connections: Option<i64>,
        /// Refuse more channels on all connections together; -1 removes the limit
        #[arg(long, value_name = "COUNT", allow_negative_numbers = true)]
        #[arg(value_parser = clap::value_parser!(i64).range(-1..))]
        max_channels: Option<i64>,
        #[command(flatten)]
        rate: crate::vhost::PublishRateOptions,
    },
    /// Try a login: show what each backend says, and the rights
    Check(UserCheckOptions),
    /// List users
    List(ListFilter),
}

/// Without any of them, the command asks for the password, or reads a line from standard input.
#[derive(Args)]
#[group(multiple = false)]
pub struct PasswordOptions {
    /// The password; other users of this machine can see it in the process list
    #[arg(long, value_name = "PASSWORD")]
    password: Option<String>,
    /// The output of `troika hash-password`
    #[arg(long, value_name = "HASH")]
    password_hash: Option<String>,
    /// Disable login by password
    #[arg(long)]
    no_password: bool,
}

impl PasswordOptions {
    fn take(self) -> Result<NewPassword, String> {
        if self.no_password {
            return Ok(NewPassword::None);
        }
        if let Some(hash) = self.password_hash {
            return Ok(NewPassword::Hash(HashedPassword(hash)));
        }
        let clear = self.password.map_or_else(|| read_secret("password"), Ok)?;
        Ok(NewPassword::Clear(ClearPassword(clear)))
    }
}

pub fn change_user(verb: UserVerb, server: &ServerOptions) -> Result<(), CommandFailure> {
    let change = match verb {
        UserVerb::Check(options) => return check_user(options, server),
        UserVerb::Generate(options) => return generate_users(options, server),
        UserVerb::List(filter) => return list_objects("users", &filter, server),
        UserVerb::Delete { name } => ChangeRequest::DeleteUser { name },
        UserVerb::Add {
            name,
            password,
            tags,
            home,
        } => ChangeRequest::AddUser(UserChange {
            name,
            home,
            password: Some(password.take()?),
            tags: Some(tags),
            ..UserChange::default()
        }),
        UserVerb::Password { name, password } => ChangeRequest::ChangeUser(UserChange {
            name,
            password: Some(password.take()?),
            ..UserChange::default()
        }),
        UserVerb::SecretKey { name, key, no_key } => {
            let key = match no_key {
                true => String::new(),
                false => key.map_or_else(|| read_secret("secret key"), Ok)?,
            };
            ChangeRequest::ChangeUser(UserChange {
                name,
                secret_key: Some(SecretKey(key)),
                ..UserChange::default()
            })
        }
        UserVerb::Set { name, home, .. } => ChangeRequest::ChangeUser(UserChange {
            name,
            home: Some(home.unwrap_or_default()),
            ..UserChange::default()
        }),
        UserVerb::Tags { name, tags } => ChangeRequest::ChangeUser(UserChange {
            name,
            tags: Some(tags),
            ..UserChange::default()
        }),
        UserVerb::Limits {
            name,
            max_connections,
            max_channels,
            rate,
        } => ChangeRequest::ChangeUser(UserChange {
            name,
            max_connections,
            max_channels,
            max_publish_rate: rate.max_publish_rate,
            max_publish_bytes_rate: rate.max_publish_bytes_rate,
            ..UserChange::default()
        }),
    };
    server.change(change)
}
