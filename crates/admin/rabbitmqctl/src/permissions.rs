//! Commands for the permissions of users.

use api::question::ListedRow;
use api::rabbitmq::{RabbitPermission, RabbitTopicPermission, RabbitVhost};
use api::request::{ChangeRequest, PermissionChange, TopicPermissionChange};

use super::banner::fill;
use super::call::Call;
use super::failure::{AskError, CtlError, ExitStatus};
use super::output::{Answer, Cell};
use super::verbs::{CtlVerb, verb};

pub(super) static VERBS: [CtlVerb; 9] = [
    verb(
        "set_permissions",
        "[--vhost <vhost>] <username> <conf> <write> <read>",
        set,
    )
    .arguments(4, 4)
    .banner("Setting permissions for user \"{0}\" in vhost \"{vhost}\" ..."),
    verb(
        "set_permissions_globally",
        "<username> <conf> <write> <read>",
        set_globally,
    )
    .arguments(4, 4)
    .banner("Setting permissions for user \"{0}\" in all virtual hosts ..."),
    verb("clear_permissions", "[--vhost <vhost>] <username>", clear)
        .arguments(1, 1)
        .banner("Clearing permissions for user \"{0}\" in vhost \"{vhost}\" ..."),
    verb(
        "list_permissions",
        "[--vhost <vhost>] [--no-table-headers] [--timeout <timeout>]",
        list_of_vhost::<RabbitPermission>,
    )
    .banner("Listing permissions for vhost \"{vhost}\" ..."),
    verb(
        "list_user_permissions",
        "[--no-table-headers] <username> [--timeout <timeout>]",
        list_of_user::<RabbitPermission>,
    )
    .arguments(1, 1)
    .banner("Listing permissions for user \"{0}\" ..."),
    verb(
        "set_topic_permissions",
        "[--vhost <vhost>] <username> <exchange> <write> <read>",
        set_topic,
    )
    .arguments(4, 4)
    .banner("Setting topic permissions on \"{1}\" for user \"{0}\" in vhost \"{vhost}\" ..."),
    verb(
        "clear_topic_permissions",
        "[--vhost <vhost>] <username> [<exchange>]",
        clear_topic,
    )
    .arguments(1, 2)
    .banner_from(|call| {
        let user_in_vhost = fill("for user \"{0}\" in vhost \"{vhost}\" ...", call);
        match exchange(call) {
            Some(exchange) => {
                format!("Clearing topic permissions on \"{exchange}\" {user_in_vhost}")
            }
            None => format!("Clearing topic permissions {user_in_vhost}"),
        }
    }),
    verb(
        "list_topic_permissions",
        "[--vhost <vhost>] [--no-table-headers] [--timeout <timeout>]",
        list_of_vhost::<RabbitTopicPermission>,
    )
    .banner("Listing topic permissions for vhost \"{vhost}\" ..."),
    verb(
        "list_user_topic_permissions",
        "[--no-table-headers] <username> [--timeout <timeout>]",
        list_of_user::<RabbitTopicPermission>,
    )
    .without_header()
    .arguments(1, 1)
    .banner("Listing topic permissions for user \"{0}\" ..."),
];

/// A permission of either kind.
trait ListedPermission: ListedRow {
    /// Those after the virtual host or the user.
    const COLUMNS: [&'static str; 3];

    /// The virtual host, the user, and a text for each of the columns.
    fn texts(&self) -> [&str; 5];
}

impl ListedPermission for RabbitPermission {
    const COLUMNS: [&'static str; 3] = ["configure", "write", "read"];

    fn texts(&self) -> [&str; 5] {
        [
            &self.vhost,
            &self.user,
            &self.configure,
            &self.write,
            &self.read,
        ]
    }
}

impl ListedPermission for RabbitTopicPermission {
    const COLUMNS: [&'static str; 3] = ["exchange", "write", "read"];

    fn texts(&self) -> [&str; 5] {
        [
            &self.vhost,
            &self.user,
            &self.exchange,
            &self.write,
            &self.read,
        ]
    }
}

fn exchange(call: &Call) -> Option<&str> {
    call.options.arguments.get(1).map(String::as_str)
}

fn set(call: &Call) -> Result<Answer, CtlError> {
    set_in(call, call.vhost())
}

fn set_globally(call: &Call) -> Result<Answer, CtlError> {
    for vhost in call.all::<RabbitVhost>()? {
        set_in(call, &vhost.name)?;
    }
    Ok(Answer::Done)
}

fn set_in(call: &Call, vhost: &str) -> Result<Answer, CtlError> {
    let [user, configure, write, read] = [0, 1, 2, 3].map(|place| call.argument(place).to_owned());
    let change = PermissionChange {
        vhost: vhost.to_owned(),
        user,
        configure,
        write,
        read,
    };
    set_for_user(call, ChangeRequest::SetPermission(change))
}

/// A user or a virtual host that does not exist is no error.
fn clear(call: &Call) -> Result<Answer, CtlError> {
    let change = ChangeRequest::DeletePermission {
        vhost: call.vhost().to_owned(),
        user: call.argument(0).to_owned(),
    };
    delete(call, change)
}

fn set_topic(call: &Call) -> Result<Answer, CtlError> {
    let [user, exchange, write, read] = [0, 1, 2, 3].map(|place| call.argument(place).to_owned());
    let change = TopicPermissionChange {
        vhost: call.vhost().to_owned(),
        user,
        exchange,
        write,
        read,
    };
    set_for_user(call, ChangeRequest::SetTopicPermission(change))
}

fn clear_topic(call: &Call) -> Result<Answer, CtlError> {
    let change = ChangeRequest::DeleteTopicPermission {
        vhost: call.vhost().to_owned(),
        user: call.argument(0).to_owned(),
        exchange: exchange(call).map(str::to_owned),
    };
    delete(call, change)
}

fn set_for_user(call: &Call, change: ChangeRequest) -> Result<Answer, CtlError> {
    call.change(change, &|| missing(call))
}

/// Finds out what does not exist: the user, the virtual host, or the exchange.
fn missing(call: &Call) -> CtlError {
    let (user, vhost) = (call.argument(0), call.vhost());
    let (status, object) = if !matches!(call.find_user(user), Ok(Some(_))) {
        (ExitStatus::NoUser, format!("User {user}"))
    } else if !matches!(call.find_vhost(vhost), Ok(Some(_))) {
        (ExitStatus::Unavailable, format!("Virtual host {vhost}"))
    } else {
        let exchange = call.argument(1);
        (ExitStatus::Unavailable, format!("Exchange {exchange}"))
    };
    let text = format!("{object} does not exist");
    call.object_error(status, &text, &text)
}

fn delete(call: &Call, change: ChangeRequest) -> Result<Answer, CtlError> {
    match call.try_change(change) {
        Ok(_) | Err(AskError::Missing(_)) => Ok(Answer::Done),
        Err(error) => Err(call.failure(error)),
    }
}

fn list_of_vhost<Row: ListedPermission>(call: &Call) -> Result<Answer, CtlError> {
    let permissions: Vec<Row> = call.list_in_vhost(Row::OBJECTS)?;
    let texts = permissions.iter().map(Row::texts);
    let rows = texts.map(|[_, user, rest @ ..]| (user, rest));
    Ok(table(call, ("user", Row::COLUMNS), rows.collect()))
}

fn list_of_user<Row: ListedPermission>(call: &Call) -> Result<Answer, CtlError> {
    let name = call.argument(0);
    if call.find_user(name)?.is_none() {
        return Err(CtlError::no_user_term(name));
    }
    let permissions: Vec<Row> = call.all()?;
    let texts = permissions.iter().map(Row::texts);
    let rows = texts.filter_map(|[vhost, user, rest @ ..]| (user == name).then_some((vhost, rest)));
    Ok(table(call, ("vhost", Row::COLUMNS), rows.collect()))
}

/// The first column of a line, and the others.
type PermissionLine<'a> = (&'a str, [&'a str; 3]);

fn table(call: &Call, header: PermissionLine<'static>, lines: Vec<PermissionLine<'_>>) -> Answer {
    fn joined((first, [second, third, fourth]): PermissionLine<'_>) -> [&str; 4] {
        [first, second, third, fourth]
    }
    let rows = lines
        .into_iter()
        .map(|line| joined(line).map(Cell::of).into());
    Answer::rows_or_blank(call, &joined(header), rows.collect())
}
