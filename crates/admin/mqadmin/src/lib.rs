//! `mqadmin` and `tools.sh`: the commands of RocketMQ's tools that guides, start scripts and health checks use.
//!
//! They are clients of the remoting protocol, and need no data directory. Options and output are those of Apache's
//! tool 5.5. Unlike that tool, a command exits with 1 when it fails: scripts test the exit code all the same. A command
//! that concerns several brokers goes on when one of them is down, and fails at its end.
//!
//! `AdminCommand` is the table of commands. They share the `client`, the `queue` with its pulls, the `message`
//! with its texts, the `producer`, and the `table`.
//!
//! Caveat: there is no TLS.

mod accounts;
mod brokers;
mod client;
mod clients;
pub mod connection;
mod consumer;
mod export;
mod groups;
mod java;
mod message;
mod name_servers;
mod offsets;
mod print;
mod producer;
mod query;
mod queue;
pub mod quick_start;
mod running_info;
mod send;
mod stats;
mod table;
mod time;
mod topics;
mod users;

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};

use clap::error::ContextKind;
use clap::{Arg, ArgAction, Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use config::private_file;
use remoting::RequestCode;
use terminal::say::{complain_plainly, print};

use client::AdminClient;

/// Set by [`note_missing`].
static IS_INCOMPLETE: AtomicBool = AtomicBool::new(false);

/// Manage topics, groups, messages and settings of RocketMQ brokers. Apache's own mqadmin has further commands.
///
/// The access key and the secret key are read from $ROCKETMQ_HOME/conf/tools.yml.
#[derive(Parser)]
#[command(name = "mqadmin", no_binary_name = true, infer_long_args = true)]
#[command(bin_name = "mqadmin")]
struct AdminLine {
    /// Name servers, separated by semicolons [default: NAMESRV_ADDR]
    #[arg(short = 'n', long = "namesrvAddr", value_name = "HOST:PORT")]
    #[arg(global = true)]
    name_servers: Option<String>,
    #[command(subcommand)]
    command: AdminCommand,
}

#[derive(Subcommand)]
#[command(rename_all = "camelCase")]
enum AdminCommand {
    /// Create or change a topic
    UpdateTopic(topics::UpdateTopicOptions),
    /// Delete a topic from the brokers and the name servers
    DeleteTopic(topics::DeleteTopicOptions),
    /// List the topics
    TopicList(topics::TopicListOptions),
    /// Show the brokers and queues of a topic
    TopicRoute(topics::TopicRouteOptions),
    /// Show the offsets of a topic's queues
    TopicStatus(topics::TopicStatusOptions),
    /// List the clusters that have a topic
    TopicClusterList(topics::TopicName),
    /// Permit or forbid reading and writing a topic
    UpdateTopicPerm(topics::PermissionOptions),
    /// Store, show or delete the order of a topic's queues
    UpdateOrderConf(name_servers::OrderOptions),
    /// Show how a topic's queues can be shared among consumers
    #[command(name = "allocateMQ")]
    AllocateMq(topics::AllocationOptions),
    /// Show the traffic and the backlog of each topic and group
    StatsAll(stats::TrafficOptions),
    /// Write the settings of topics and groups to a file
    ExportMetadata(export::ExportOptions),
    /// Create or change a consumer group
    UpdateSubGroup(groups::UpdateGroupOptions),
    /// Delete a consumer group
    DeleteSubGroup(groups::DeleteGroupOptions),
    /// Show the backlog of one consumer group, or of all
    ConsumerProgress(groups::GroupProgressOptions),
    /// Show the clients and subscriptions of a consumer group
    ConsumerConnection(groups::GroupConnectionOptions),
    /// Ask the consumers of a group for their state
    ConsumerStatus(clients::ConsumerStatusOptions),
    /// Ask the consumers of a group for their offsets
    GetConsumerStatus(clients::ClientOffsetsOptions),
    /// Show the clients of a producer group
    ProducerConnection(clients::ProducerConnectionOptions),
    /// Move a group's offsets to a time
    ResetOffsetByTime(offsets::ResetOptions),
    /// Move a group's offsets to the end of a topic
    SkipAccumulatedMessage(offsets::SkipOptions),
    /// Copy a group's offsets to another group
    CloneGroupOffset(offsets::CloneOptions),
    /// Report the backlogs and stuck queues of connected groups every minute
    StartMonitoring,
    #[command(flatten)]
    User(users::UserCommand),
    #[command(flatten)]
    Account(accounts::AccountCommand),
    /// List the brokers
    ClusterList(brokers::ClusterListOptions),
    /// Show the statistics of brokers
    BrokerStatus(ChosenBrokers),
    /// Show the settings of brokers
    GetBrokerConfig(ChosenBrokers),
    /// Change a setting of brokers
    UpdateBrokerConfig(brokers::UpdateConfigOptions),
    /// Show the backlog of each group at one broker
    BrokerConsumeStats(stats::BacklogOptions),
    /// Let brokers delete the queues of expired messages
    #[command(name = "cleanExpiredCQ")]
    CleanExpiredCq(brokers::CleanOptions),
    /// Let brokers delete the files of deleted topics
    CleanUnusedTopic(brokers::CleanOptions),
    /// Take a broker out of the routes of producers
    WipeWritePerm(name_servers::BrokerName),
    /// Put a broker back into the routes of producers
    AddWritePerm(name_servers::BrokerName),
    /// Show the settings of name servers
    GetNamesrvConfig,
    /// Change a setting of name servers
    UpdateNamesrvConfig(name_servers::SettingOptions),
    /// Store an entry at the name servers
    UpdateKvConfig(name_servers::EntryOptions),
    /// Delete an entry at the name servers
    DeleteKvConfig(name_servers::EntryKey),
    /// Show, resend or deliver messages by their ids
    QueryMsgById(query::ByIdOptions),
    /// List the messages with a key
    QueryMsgByKey(query::ByKeyOptions),
    /// Show or deliver the message with the id that its producer has given it
    QueryMsgByUniqueKey(query::ByUniqueKeyOptions),
    /// Show the message at an offset of a queue
    QueryMsgByOffset(query::ByOffsetOptions),
    /// Print the messages of a topic
    PrintMsg(print::PrintTopicOptions),
    /// Print or count the messages of a queue
    PrintMsgByQueue(print::PrintQueueOptions),
    /// Print the first messages of a topic or a queue
    ConsumeMessage(print::ConsumeOptions),
    /// Send messages to a broker, and show each result
    SendMsgStatus(send::SendStatusOptions),
    /// Measure how long sends to a topic take
    #[command(name = "checkMsgSendRT")]
    CheckMsgSendRt(send::SendTimeOptions),
    /// Measure again and again how long sends to each broker take
    #[command(name = "clusterRT")]
    ClusterRt(send::ClusterTimeOptions),
    /// Send a message
    SendMessage(send::SendMessageOptions),
}

impl AdminCommand {
    /// Whether its output can have bodies, passwords or secret keys.
    fn prints_secrets(&self) -> bool {
        matches!(
            self,
            AdminCommand::User(_)
                | AdminCommand::Account(_)
                | AdminCommand::QueryMsgById(_)
                | AdminCommand::QueryMsgByOffset(_)
                | AdminCommand::PrintMsg(_)
                | AdminCommand::PrintMsgByQueue(_)
                | AdminCommand::ConsumeMessage(_)
        )
    }
}

#[derive(Args)]
#[group(required = true, multiple = true)]
struct ChosenBrokers {
    /// This broker, even if -c is given
    #[arg(short = 'b', long = "brokerAddr", value_name = "HOST:PORT")]
    broker: Option<String>,
    /// The brokers of this cluster
    #[arg(short = 'c', long = "clusterName", value_name = "NAME")]
    cluster: Option<String>,
}

impl ChosenBrokers {
    /// The cluster, unless one broker is chosen.
    fn cluster(&self) -> Option<&str> {
        self.cluster.as_deref().filter(|_| self.broker.is_none())
    }

    fn masters(&self, client: &AdminClient) -> Result<Vec<String>, String> {
        match self.cluster() {
            Some(cluster) => client.masters(cluster),
            None => Ok(Vec::from_iter(self.broker.clone())),
        }
    }

    fn with_slaves(&self, client: &AdminClient) -> Result<Vec<String>, String> {
        let Some(cluster) = self.cluster() else {
            return Ok(Vec::from_iter(self.broker.clone()));
        };
        let groups = client.cluster(cluster)?.into_iter();
        Ok(Vec::from_iter(
            groups.flat_map(|it| it.broker_addrs.into_values()),
        ))
    }
}

pub fn run(words: &[String]) -> ExitCode {
    let done = match parse(words) {
        Ok(Some(line)) => execute(line),
        Ok(None) => Ok(()),
        Err(text) => Err(text),
    };
    exit_code("mqadmin", done)
}

fn exit_code(program: &str, done: Result<(), String>) -> ExitCode {
    let Err(text) = done else {
        return ExitCode::from(u8::from(IS_INCOMPLETE.load(Ordering::Relaxed)));
    };
    complain_plainly(&format!("{program}: {}", text.trim_end()));
    ExitCode::FAILURE
}

fn warn(text: &str) {
    complain_plainly(&format!("mqadmin: warning: {text}"));
}

/// Names a part that the output lacks. The command prints the rest, and fails at its end.
fn note_missing(text: &str) {
    complain_plainly(&format!("mqadmin: {text}"));
    IS_INCOMPLETE.store(true, Ordering::Relaxed);
}

/// `None` if it has printed the help.
fn parse(words: &[String]) -> Result<Option<AdminLine>, String> {
    // Apache's tool trims values, so scripts with Windows line ends work.
    let mut words = Vec::from_iter(words.iter().map(|word| word.trim().to_owned()));
    if words.is_empty() {
        words.push("help".into());
    }
    let at = usize::from(words[0] == "help");
    if let Some(word) = words.get_mut(at).filter(|word| !word.starts_with('-')) {
        let tool = AdminLine::command();
        let names = Vec::from_iter(tool.get_subcommands().map(clap::Command::get_name));
        let aliases = tool
            .get_subcommands()
            .flat_map(clap::Command::get_all_aliases);
        let mut known = names.iter().copied().chain(aliases);
        let Some(name) = known.find(|it| it.eq_ignore_ascii_case(word)) else {
            return Err(format!(
                "Troika's mqadmin has no command {word:?}; use Apache's mqadmin, which works with Troika. \
                 The commands are {}",
                names.join(", ")
            ));
        };
        *word = name.to_owned();
    }
    match read_line(words) {
        Ok(line) => Ok(Some(line)),
        Err(mut error) if error.use_stderr() => {
            // The advice to write `--` would make a stray word of an unknown option.
            error.remove(ContextKind::Suggested);
            Err(error.to_string())
        }
        Err(help) => {
            print(format_args!("{help}"));
            Ok(None)
        }
    }
}

/// Apache's tool skips the words that belong to no option. The commands for access refuse them here, since such a word
/// may be a restriction, or the rest of a password.
fn read_line(words: Vec<String>) -> Result<AdminLine, clap::Error> {
    const STRAY: &str = "stray";
    let tool = AdminLine::command().mut_subcommands(|it| {
        let is_for_access = users::UserCommand::has_subcommand(it.get_name())
            || accounts::AccountCommand::has_subcommand(it.get_name());
        match is_for_access {
            true => it,
            false => it.arg(Arg::new(STRAY).action(ArgAction::Append).hide(true)),
        }
    });
    let matches = tool.try_get_matches_from(words)?;
    if let Some((_, options)) = matches.subcommand()
        && let Ok(Some(stray)) = options.try_get_many::<String>(STRAY)
    {
        for word in stray.filter(|word| !word.is_empty()) {
            warn(&format!(
                "{word:?} is without effect, as with Apache's tool: it is the value of no option"
            ));
        }
    }
    AdminLine::from_arg_matches(&matches)
}

fn execute(line: AdminLine) -> Result<(), String> {
    let client = &AdminClient::new(line.name_servers)?;
    if line.command.prints_secrets() {
        private_file::restrict_output();
    }
    match line.command {
        AdminCommand::UpdateTopic(options) => topics::update(client, &options),
        AdminCommand::DeleteTopic(options) => topics::delete(client, &options),
        AdminCommand::TopicList(options) => topics::list(client, &options),
        AdminCommand::TopicRoute(options) => topics::route(client, &options),
        AdminCommand::TopicStatus(options) => topics::status(client, &options),
        AdminCommand::TopicClusterList(options) => topics::clusters(client, &options),
        AdminCommand::UpdateTopicPerm(options) => topics::update_permission(client, &options),
        AdminCommand::UpdateOrderConf(options) => name_servers::order(client, &options),
        AdminCommand::AllocateMq(options) => topics::allocate(client, &options),
        AdminCommand::StatsAll(options) => stats::traffic(client, &options),
        AdminCommand::ExportMetadata(options) => export::metadata(client, &options),
        AdminCommand::UpdateSubGroup(options) => groups::update(client, &options),
        AdminCommand::DeleteSubGroup(options) => groups::delete(client, &options),
        AdminCommand::ConsumerProgress(options) => groups::progress(client, &options),
        AdminCommand::ConsumerConnection(options) => groups::connections(client, &options),
        AdminCommand::ConsumerStatus(options) => clients::consumer_status(client, &options),
        AdminCommand::GetConsumerStatus(options) => clients::offsets(client, &options),
        AdminCommand::ProducerConnection(options) => clients::producers(client, &options),
        AdminCommand::ResetOffsetByTime(options) => offsets::reset(client, &options),
        AdminCommand::SkipAccumulatedMessage(options) => offsets::skip(client, &options),
        AdminCommand::CloneGroupOffset(options) => offsets::clone(client, &options),
        AdminCommand::StartMonitoring => stats::monitor(client),
        AdminCommand::User(command) => users::execute(client, command),
        AdminCommand::Account(command) => accounts::execute(client, command),
        AdminCommand::ClusterList(options) => brokers::list(client, &options),
        AdminCommand::BrokerStatus(chosen) => brokers::status(client, &chosen),
        AdminCommand::GetBrokerConfig(chosen) => brokers::show_settings(client, &chosen),
        AdminCommand::UpdateBrokerConfig(options) => brokers::update_setting(client, &options),
        AdminCommand::BrokerConsumeStats(options) => stats::backlogs(client, &options),
        AdminCommand::CleanExpiredCq(options) => {
            brokers::clean(client, options, RequestCode::CleanExpiredConsumeQueue)
        }
        AdminCommand::CleanUnusedTopic(options) => {
            brokers::clean(client, options, RequestCode::CleanUnusedTopic)
        }
        AdminCommand::WipeWritePerm(options) => {
            name_servers::wipe_write_permission(client, &options)
        }
        AdminCommand::AddWritePerm(options) => name_servers::add_write_permission(client, &options),
        AdminCommand::GetNamesrvConfig => name_servers::show_settings(client),
        AdminCommand::UpdateNamesrvConfig(options) => {
            name_servers::update_setting(client, &options)
        }
        AdminCommand::UpdateKvConfig(options) => name_servers::put_entry(client, &options),
        AdminCommand::DeleteKvConfig(options) => name_servers::delete_entry(client, &options),
        AdminCommand::QueryMsgById(options) => query::by_id(client, &options),
        AdminCommand::QueryMsgByKey(options) => query::by_key(client, &options),
        AdminCommand::QueryMsgByUniqueKey(options) => query::by_unique_key(client, &options),
        AdminCommand::QueryMsgByOffset(options) => query::by_offset(client, &options),
        AdminCommand::PrintMsg(options) => print::topic(client, &options),
        AdminCommand::PrintMsgByQueue(options) => print::queue(client, &options),
        AdminCommand::ConsumeMessage(options) => print::consume(client, &options),
        AdminCommand::SendMsgStatus(options) => send::status(client, &options),
        AdminCommand::CheckMsgSendRt(options) => send::time_topic(client, &options),
        AdminCommand::ClusterRt(options) => send::time_brokers(client, &options),
        AdminCommand::SendMessage(options) => send::send(client, &options),
    }
}

fn boolean(text: &str) -> Result<bool, String> {
    let value = text.to_ascii_lowercase().parse();
    value.map_err(|_| "it must be true or false".into())
}

/// Reads `+key=value,-key`. The keys keep their signs.
fn attribute_changes(text: &str) -> Result<BTreeMap<String, String>, String> {
    let mut changes = BTreeMap::new();
    for change in text.split_terminator(',') {
        let (key, value) = match change.split_once('=') {
            Some((key, value)) if key.starts_with('+') && !value.is_empty() => (key, value),
            None if change.starts_with('-') => (change, ""),
            _ => return Err(format!("{change:?} is neither +KEY=VALUE nor -KEY")),
        };
        if changes.insert(key.to_owned(), value.to_owned()).is_some() {
            return Err(format!("the attribute {key} is given twice"));
        }
    }
    Ok(changes)
}

/// Writes a file whose `name` a client has chosen, and returns its path. Other users may write to the folder, so a
/// link with that name is replaced, and not followed.
fn save(folder: &Path, name: &str, contents: &[u8]) -> Result<String, String> {
    let path = folder.join(name.replace(['/', '\0'], "_"));
    let written = fs::create_dir_all(folder).and_then(|()| {
        // If an old file stays, the next step fails.
        let _ = fs::remove_file(&path);
        let mut file = private_file::options()
            .write(true)
            .create_new(true)
            .open(&path)?;
        file.write_all(contents)
    });
    let path = path.display().to_string();
    written.map_err(|error| format!("cannot write {path}: {error}"))?;
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mistake(line: &str) -> String {
        let words = Vec::from_iter(line.split(' ').map(String::from));
        parse(&words).err().unwrap_or_default()
    }

    #[test]
    fn the_spellings_of_public_scripts_are_read() {
        AdminLine::command().debug_assert();
        for line in [
            "updatetopic -t T -c DefaultCluster",
            "updateTopic -n a:1;b:2 -b a:3 -t T\r -r 4 -w 4 -p 6 -o TRUE -a +message.type=FIFO",
            "updateTopic --clusterName C --topic=T -a -message.type",
            "updateSubGroup -c C -g G -s false -m true -d true -o true -q 2 -r 3 -i 0 -w 1 -a false",
            "updateBrokerConfig -blocalhost:10911 -kenablePropertyFilter -vtrue",
            "sendMessage -t T -p -1 --tag a",
            "topicList -c",
            "topicList -c DefaultCluster -n a:1",
            "updateTopic one -t T two three -c C \r",
            "updateAclConfig -c C -a account -s -secret- -t a=PUB|SUB,b=DENY -m true",
            "deleteAccessConfig -b a:1 -a account",
            "createAcl -c C -s User:ann -r Topic:a,Group:* -a Pub,Sub -d Allow",
            "resetOffsetByTime -g G -t T -s -1 -f true",
            "printmsg --topic T --charsetName GBK -s A||B -b 2024-01-01#00:00:00:000 -d false",
            "queryMsgById -i A,B",
            "clusterRT -a 2 -s 1 -p true -m west -i 1",
        ] {
            assert_eq!(mistake(line), "", "{line}");
        }
    }

    #[test]
    fn each_command_has_the_options_of_apaches_tool() {
        let tool = AdminLine::command();
        let mut unlisted = Vec::from_iter(tool.get_subcommands().map(clap::Command::get_name));
        let lines = include_str!("apache-options.txt").lines();
        for line in lines.filter(|it| !it.starts_with('#')) {
            let mut words = line.split(' ');
            let command = tool.find_subcommand(words.next().unwrap()).unwrap();
            unlisted.retain(|name| *name != command.get_name());
            let ours = Vec::from_iter(command.get_arguments().flat_map(|it| {
                let short = it.get_short().map_or(String::new(), |it| format!("-{it}/"));
                let end = ["", "="][usize::from(it.get_action().takes_values())];
                let names = it.get_all_aliases().into_iter().flatten();
                (names.chain(it.get_long())).map(move |long| format!("{short}--{long}{end}"))
            }));
            for option in words.map(|it| it.replace('_', " ")) {
                assert!(
                    ours.contains(&option),
                    "{line}: {option} is not in {ours:?}"
                );
            }
        }
        assert_eq!(unlisted, [""; 0]);
    }

    #[test]
    fn other_commands_and_options_are_refused_by_name() {
        for (line, part) in [
            ("updateStaticTopic -t T", "no command \"updateStaticTopic\""),
            ("help queryCq", "no command \"queryCq\""),
            ("printMsg -t T -c Klingon", "a charset such as"),
            ("printMsg -t T -b yesterday", "yyyy-MM-dd#HH:mm:ss:SSS"),
            ("resetOffsetByTime -g G -t T -s now -o 5", "--queue"),
            ("consumeMessage -t T -c 0", "--MessageNumber"),
            ("checkMsgSendRT -t T -s 41943040", "between 1 and 4194304"),
            ("updateOrderConf -t T -m put", "--orderConf"),
            ("topicList -x", "'-x' found\n\nUsage"),
            ("createUser -c C -u ann -p two words", "'words'"),
            ("updateAclConfig -c C -a ann -s s a=DENY", "'a=DENY'"),
            ("updateTopic -t T", "--brokerAddr"),
            ("updateTopic -c C", "--topic"),
            ("updateTopic -c C -t T -o yes", "true or false"),
            ("sendMessage -t T -p a -i 0", "--broker"),
        ] {
            assert!(mistake(line).contains(part), "{line}: {}", mistake(line));
        }
    }

    #[test]
    fn changes_of_attributes_have_signs() {
        let read = |text| attribute_changes(text).map(java::java_map);
        assert_eq!(read("+a=b,-c").unwrap(), "{+a=b, -c=}");
        assert_eq!(read("").unwrap(), "{}");
        for wrong in ["a=b", "a", "+a", "+a=", "+a=b,+a=c"] {
            assert!(read(wrong).is_err(), "{wrong}");
        }
    }
}
