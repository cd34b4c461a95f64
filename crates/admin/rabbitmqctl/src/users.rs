//! Commands for users, their passwords and limits.

use api::answer::UserRow;
use api::json::to_json;
use api::question;
use api::rabbitmq::RabbitLimits;
use api::request::{ChangeRequest, ClearPassword, HashedPassword, NewPassword, UserChange};
use cli::password::{read_password, read_secret};
use config::password::{PasswordHashing, to_rabbitmq};
use serde::Serialize;

use super::call::Call;
use super::failure::{AskError, CtlError, ExitStatus, UsageError};
use super::options::{SwitchKind, switch};
use super::output::{Answer, Cell, Format};
use super::verbs::{CtlVerb, verb};
use super::verdict::OK;

pub(super) static VERBS: [CtlVerb; 11] = [
    verb(
        "add_user",
        "<username> [<password>] [<password_hash> --pre-hashed-password]",
        add,
    )
    .checked(check_new_user)
    .switches(&[switch("pre_hashed_password", SwitchKind::Flag)])
    .banner("Adding user \"{0}\" ..."),
    verb("delete_user", "<username>", delete)
        .arguments(1, 1)
        .banner("Deleting user \"{0}\" ..."),
    verb(
        "change_password",
        "<username> <password>",
        |call| match password(call) {
            Some(password) => change(call, password_change(call, new_password(password))),
            None => Err(CtlError::new(ExitStatus::Software, NO_PASSWORD)),
        },
    )
    .arguments(1, 2)
    .banner("Changing password for user \"{0}\" ..."),
    verb("clear_password", "<username>", clear_password)
        .arguments(1, 1)
        .banner("Clearing password for user \"{0}\" ..."),
    verb("authenticate_user", "<username> <password>", authenticate)
        .arguments(1, 2)
        .banner("Authenticating user \"{0}\" ..."),
    verb("set_user_tags", "<username> <tag> [...]", |call| {
        let tags = Some(tags(call).to_vec());
        change(call, UserChange { tags, ..user(call) })
    })
    .arguments(1, usize::MAX)
    .banner_from(|call| {
        let (user, tags) = (call.argument(0), tags(call).join(", "));
        format!("Setting tags for user \"{user}\" to [{tags}] ...")
    }),
    verb(
        "hash_password",
        "<cleartext_password> [--hashing-algorithm <algorithm>]",
        hash_password,
    )
    .switches(&[switch("hashing_algorithm", SwitchKind::Text)])
    .arguments(0, 1)
    .banner_from(|call| match call.options.arguments.first() {
        Some(_) => "Will hash the password".to_owned(),
        None => String::new(),
    }),
    verb("list_users", "[--no-table-headers]", list).banner("Listing users ..."),
    verb("set_user_limits", "<username> <definition>", set_limits)
        .arguments(2, 2)
        .banner("Setting user limits to \"{1}\" for user \"{0}\" ..."),
    verb(
        "clear_user_limits",
        "<username> <limit_type> | all",
        clear_limits,
    )
    .arguments(2, 2)
    .banner_from(|call| match [0, 1].map(|place| call.argument(place)) {
        [user, "all"] => format!("Clearing all limits for user \"{user}\" ..."),
        [user, limit] => format!("Clearing \"{limit}\" limit for user \"{user}\" ..."),
    }),
    verb(
        "list_user_limits",
        "[--user <username>] [--global]",
        list_limits,
    )
    .switches(&[
        switch("user", SwitchKind::Text),
        switch("global", SwitchKind::Flag),
    ])
    .banner_from(|call| match call.options.is_set("global") {
        true => "Listing limits for all users ...".to_owned(),
        false => format!("Listing limits for user \"{}\" ...", limited_user(call)),
    }),
];

const NO_PASSWORD: &str = "Password is not provided via argument or stdin";

#[derive(Serialize)]
struct CtlAddedUser<'a> {
    status: &'static str,
    node: &'a str,
    message: &'static str,
}

fn check_new_user(call: &Call) -> Result<(), UsageError> {
    call.check_count(1, 2)?;
    match call.argument(0) {
        "" => Err(UsageError::bad_argument("user cannot be an empty string")),
        _ => Ok(()),
    }
}

/// The new password in the arguments, or else from the terminal or standard input.
fn password(call: &Call) -> Option<String> {
    let given = call.options.arguments.get(1).cloned();
    given.or_else(|| read_secret("password").ok())
}

/// The same for a password that exists: it is asked for once.
fn known_password(call: &Call) -> Option<String> {
    let given = call.options.arguments.get(1).cloned();
    let read = || read_password().ok().filter(|password| !password.is_empty());
    given.or_else(read)
}

/// For `add_user --pre-hashed-password`, and for definitions.
fn hash_password(call: &Call) -> Result<Answer, CtlError> {
    let given = call.options.arguments.first().cloned();
    let password = given.or_else(|| read_secret("password").ok());
    let password = password.filter(|password| !password.is_empty());
    let password = password.ok_or_else(|| CtlError::new(ExitStatus::Software, NO_PASSWORD))?;
    let algorithm = call.options.text("hashing_algorithm").unwrap_or("sha256");
    let hashing = match &*algorithm.to_lowercase() {
        "sha256" => PasswordHashing::Sha256,
        "sha512" => PasswordHashing::Sha512,
        "md5" => PasswordHashing::Md5,
        "pbkdf2_sha256" => PasswordHashing::Pbkdf2,
        _ => {
            let text = format!("unsupported hashing algorithm: {algorithm}");
            return Err(CtlError::new(ExitStatus::Usage, &text));
        }
    };
    match hashing.hash(password.as_bytes()) {
        Ok(hash) => Ok(Answer::Text(to_rabbitmq(&hash).0)),
        Err(error) => Err(CtlError::new(ExitStatus::Software, &error.to_string())),
    }
}

/// With an empty password, none is accepted.
fn new_password(password: String) -> NewPassword {
    match password.is_empty() {
        true => NewPassword::None,
        false => NewPassword::Clear(ClearPassword(password)),
    }
}

/// Changes nothing yet.
fn user(call: &Call) -> UserChange {
    UserChange {
        name: call.argument(0).to_owned(),
        ..UserChange::default()
    }
}

fn password_change(call: &Call, password: NewPassword) -> UserChange {
    let password = Some(password);
    UserChange {
        password,
        ..user(call)
    }
}

fn change(call: &Call, change: UserChange) -> Result<Answer, CtlError> {
    let missing = || {
        let name = call.argument(0);
        let text = format!("User \"{name}\" does not exist");
        // As RabbitMQ spells it.
        let message = format!("User {name} does not exists");
        call.object_error(ExitStatus::NoUser, &text, &message)
    };
    call.change(ChangeRequest::ChangeUser(change), &missing)
}

fn add(call: &Call) -> Result<Answer, CtlError> {
    let name = call.argument(0);
    let Some(password) = password(call) else {
        return Err(CtlError::new(ExitStatus::Data, NO_PASSWORD));
    };
    let password = match call.options.is_set("pre_hashed_password") {
        true => NewPassword::RabbitmqHash(HashedPassword(password)),
        false => new_password(password),
    };
    let added = ChangeRequest::AddUser(password_change(call, password));
    call.try_change(added).map_err(|error| match error {
        AskError::Exists(_) => {
            let text = format!("User \"{name}\" already exists");
            let message = format!("User {name} already exists");
            call.object_error(ExitStatus::Software, &text, &message)
        }
        error => call.failure(error),
    })?;
    if call.is_quiet() && call.format != Format::Json {
        return Ok(Answer::Done);
    }
    let text = "Done. The user has no permissions yet: see 'rabbitmqctl help set_permissions'.";
    let object = CtlAddedUser {
        status: OK,
        node: call.node(),
        message: text,
    };
    Ok(Answer::report(text, &object))
}

/// A user that does not exist is no error.
fn delete(call: &Call) -> Result<Answer, CtlError> {
    let name = call.argument(0).to_owned();
    match call.try_change(ChangeRequest::DeleteUser { name }) {
        Ok(_) | Err(AskError::Missing(_)) => Ok(Answer::Done),
        Err(error) => Err(call.failure(error)),
    }
}

fn clear_password(call: &Call) -> Result<Answer, CtlError> {
    let cleared = password_change(call, NewPassword::None);
    let missing = || CtlError::no_user_term(call.argument(0));
    call.change(ChangeRequest::ChangeUser(cleared), &missing)
}

fn authenticate(call: &Call) -> Result<Answer, CtlError> {
    let name = call.argument(0);
    let Some(password) = known_password(call) else {
        return Err(CtlError::new(ExitStatus::Software, NO_PASSWORD));
    };
    let question = question::check_password(name.to_owned(), ClearPassword(password));
    match call.ask(&question) {
        Ok(_) => Ok(Answer::Text("Success".to_owned())),
        Err(AskError::Missing(_) | AskError::Refused(_)) => {
            let text = format!(
                "Error: failed to authenticate user \"{name}\"\nuser '{name}' - invalid credentials"
            );
            Err(CtlError::new(ExitStatus::Data, &text))
        }
        Err(error) => Err(call.failure(error)),
    }
}

fn tags(call: &Call) -> &[String] {
    call.options.arguments.get(1..).unwrap_or_default()
}

fn list(call: &Call) -> Result<Answer, CtlError> {
    let users: Vec<UserRow> = call.all()?;
    let row = |user: UserRow| vec![Cell::of(&user.name), Cell::Value(user.tags.into())];
    Ok(Answer::Rows {
        columns: vec!["user", "tags"],
        rows: users.into_iter().map(row).collect(),
    })
}

/// The names of the limits: of connections, channels, and messages and bytes per second.
const LIMITS: [&str; 4] = [
    "max-connections",
    "max-channels",
    "max-publish-rate",
    "max-publish-bytes-rate",
];

fn set_limits(call: &Call) -> Result<Answer, CtlError> {
    let limits = call.json_argument(1)?;
    let user = call.argument(0).to_owned();
    change_limits(call, ChangeRequest::SetUserLimits { user, limits })
}

/// A limit with an unknown name is no error.
fn clear_limits(call: &Call) -> Result<Answer, CtlError> {
    let cleared = call.argument(1);
    let [
        max_connections,
        max_channels,
        max_publish_rate,
        max_publish_bytes_rate,
    ] = LIMITS.map(|name| ["all", name].contains(&cleared).then_some(-1));
    let change = UserChange {
        name: call.argument(0).to_owned(),
        max_connections,
        max_channels,
        max_publish_rate,
        max_publish_bytes_rate,
        ..UserChange::default()
    };
    change_limits(call, ChangeRequest::ChangeUser(change))
}

fn change_limits(call: &Call, change: ChangeRequest) -> Result<Answer, CtlError> {
    call.try_change(change).map_err(|error| match error {
        AskError::Missing(_) => CtlError::no_user_term(call.argument(0)),
        AskError::Invalid(text) => CtlError::new(ExitStatus::Unavailable, &text),
        error => call.failure(error),
    })?;
    Ok(Answer::Done)
}

fn limited_user(call: &Call) -> &str {
    call.options.text("user").unwrap_or("guest")
}

fn list_limits(call: &Call) -> Result<Answer, CtlError> {
    if !call.options.is_set("global") {
        let name = limited_user(call);
        let user = call.find_user(name)?;
        let user = user.ok_or_else(|| CtlError::no_user_term(name))?;
        return Ok(Answer::Text(to_json(&limits(&user)).to_string()));
    }
    let users: Vec<UserRow> = call.all()?;
    let limited = users.iter().filter(|user| !limits(user).is_empty());
    let row = |user: &UserRow| vec![Cell::of(&user.name), Cell::json_text(&limits(user))];
    let rows = limited.map(row).collect();
    Ok(Answer::rows_or_blank(call, &["user", "limits"], rows))
}

fn limits(user: &UserRow) -> RabbitLimits {
    let limits = LIMITS.into_iter().zip([
        user.max_connections,
        user.max_channels,
        user.max_publish_rate,
        user.max_publish_bytes_rate,
    ]);
    let set = limits.filter_map(|(name, limit)| Some((name.to_owned(), limit?.cast_signed())));
    set.chain(user.unlimited.iter().map(|name| (name.clone(), -1)))
        .collect()
}
