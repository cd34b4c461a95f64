//! `troika user`: create, change, delete, list and check users.

use api::request::{ChangeRequest, ClearPassword, HashedPassword, NewPassword, UserChange};
use clap::{Args, Subcommand};
use config::SecretKey;

use super::ServerOptions;
use super::list::{ListFilter, list_objects};
use crate::failure::CommandFailure;
use crate::password::read_secret;
use crate::user_check::{UserCheckOptions, check_user};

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
        #[command(flatten)]
        server: ServerOptions,
    },
    /// Delete a user with its permissions, and close its connections
    Delete {
        name: String,
        #[command(flatten)]
        server: ServerOptions,
    },
    /// Change the password of a user; connected clients stay connected
    Password {
        name: String,
        #[command(flatten)]
        password: PasswordOptions,
        #[command(flatten)]
        server: ServerOptions,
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
        #[command(flatten)]
        server: ServerOptions,
    },
    /// Replace the tags of a user
    Tags {
        name: String,
        tags: Vec<String>,
        #[command(flatten)]
        server: ServerOptions,
    },
    /// Limit the connections and AMQP channels of a user
    Limits {
        name: String,
        /// Refuse more connections; -1 removes the limit
        #[arg(long, value_name = "COUNT", allow_negative_numbers = true)]
        max_connections: Option<i64>,
        /// Refuse more channels on all connections together; -1 removes the limit
        #[arg(long, value_name = "COUNT", allow_negative_numbers = true)]
        max_channels: Option<i64>,
        #[command(flatten)]
        server: ServerOptions,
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

pub fn change_user(verb: UserVerb) -> Result<(), CommandFailure> {
    let (server, change) = match verb {
        UserVerb::Check(options) => return check_user(options),
        UserVerb::List(filter) => return list_objects("users", &filter),
        UserVerb::Delete { name, server } => (server, ChangeRequest::DeleteUser { name }),
        UserVerb::Add {
            name,
            password,
            tags,
            server,
        } => {
            let added = UserChange {
                name,
                password: Some(password.take()?),
                tags: Some(tags),
                ..UserChange::default()
            };
            (server, ChangeRequest::AddUser(added))
        }
        UserVerb::Password {
            name,
            password,
            server,
        } => {
            let changed = UserChange {
                name,
                password: Some(password.take()?),
                ..UserChange::default()
            };
            (server, ChangeRequest::ChangeUser(changed))
        }
        UserVerb::SecretKey {
            name,
            key,
            no_key,
            server,
        } => {
            let key = match no_key {
                true => String::new(),
                false => key.map_or_else(|| read_secret("secret key"), Ok)?,
            };
            let changed = UserChange {
                name,
                secret_key: Some(SecretKey(key)),
                ..UserChange::default()
            };
            (server, ChangeRequest::ChangeUser(changed))
        }
        UserVerb::Tags { name, tags, server } => {
            let changed = UserChange {
                name,
                tags: Some(tags),
                ..UserChange::default()
            };
            (server, ChangeRequest::ChangeUser(changed))
        }
        UserVerb::Limits {
            name,
            max_connections,
            max_channels,
            server,
        } => {
            let changed = UserChange {
                name,
                max_connections,
                max_channels,
                ..UserChange::default()
            };
            (server, ChangeRequest::ChangeUser(changed))
        }
    };
    server.change(change)?;
    Ok(())
}
