//! `tools.sh`. Apache's script runs any Java class, and this one plays the two that the quick start runs.

use std::process::ExitCode;
use std::thread;
use std::time::Duration;

use config::foreign::rocketmq::NAME_SERVERS_OPTION;
use remoting::message::properties::name;
use terminal::say::say;

use crate::client::AdminClient;
use crate::consumer::Consumer;
use crate::producer::{OutgoingMessage, Producer};
use crate::{exit_code, warn};

const PRODUCER: &str = "org.apache.rocketmq.example.quickstart.Producer";
const CONSUMER: &str = "org.apache.rocketmq.example.quickstart.Consumer";
/// Apache's `mqadmin` is a script that runs this class.
const ADMIN: &str = "org.apache.rocketmq.tools.command.MQAdminStartup";

const TOPIC: &str = "TopicTest";
const PRODUCER_GROUP: &str = "please_rename_unique_group_name";
const CONSUMER_GROUP: &str = "please_rename_unique_group_name_4";
const MESSAGES: u32 = 1000;
/// For one message. Compose files start the producer together with the broker.
const ATTEMPTS_MAX: u32 = 60;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

pub fn run(words: &[String]) -> ExitCode {
    let usage = format!(
        "NAMESRV_ADDR=HOST:PORT tools.sh CLASS\n\nClasses:\n  {PRODUCER}\n  {CONSUMER}\n  {ADMIN}"
    );
    let count = words.iter().take_while(|word| is_java_option(word)).count();
    let (options, words) = words.split_at(count);
    for option in options
        .iter()
        .filter(|it| !it.starts_with(NAME_SERVERS_OPTION))
    {
        let name = option.split('=').next().unwrap_or_default();
        warn(&format!("{name} is without effect: Troika has no Java"));
    }
    // Scripts with Windows line ends work with Apache's, too.
    let done = match Vec::from_iter(words.iter().map(|word| word.trim()))[..] {
        [ADMIN, ..] => return crate::run(&words[1..]),
        [PRODUCER] => client().and_then(|it| produce(&it)),
        [CONSUMER] => client().and_then(|it| consume(&it)),
        [] | ["-h" | "--help"] => {
            say!("Usage: {usage}");
            Ok(())
        }
        [class @ (PRODUCER | CONSUMER), ..] => {
            Err(format!("{class} takes no arguments\nUsage: {usage}"))
        }
        [class, ..] => Err(format!(
            "Troika has no Java, and cannot run {class:?}; use Apache's tools.sh, which works with Troika\n\
             Usage: {usage}"
        )),
    };
    exit_code("tools.sh", done)
}

/// An option for TLS is none: it is refused, and not left out.
fn is_java_option(word: &str) -> bool {
    (word.starts_with("-D") && !word.starts_with("-Dtls."))
        || word.starts_with("-X")
        || word == "-server"
}

fn client() -> Result<AdminClient, String> {
    let client = AdminClient::new(None)?;
    client
        .name_servers()
        .map_err(|_| "no name server is named; try `export NAMESRV_ADDR=localhost:9876`")?;
    Ok(client)
}

fn produce(client: &AdminClient) -> Result<(), String> {
    let (mut sent, mut attempts) = (0, 0);
    loop {
        let mut send_the_rest = || {
            let mut producer = Producer::new(client, PRODUCER_GROUP, TOPIC)?;
            while sent < MESSAGES {
                let body = format!("Hello RocketMQ {sent}");
                say!(
                    "{}",
                    producer.send(&OutgoingMessage::new(
                        body.as_bytes(),
                        [(name::TAGS, "TagA")]
                    ))?
                );
                (sent, attempts) = (sent + 1, 0);
            }
            Ok::<_, String>(())
        };
        let Err(why) = send_the_rest() else {
            return Ok(());
        };
        attempts += 1;
        if attempts == ATTEMPTS_MAX {
            return Err(why);
        }
        warn(&why);
        thread::sleep(RETRY_PAUSE);
    }
}

fn consume(client: &AdminClient) -> Result<(), String> {
    let consumer = Consumer::new(client, CONSUMER_GROUP, TOPIC, |message| {
        say!("ConsumeMessageThread_{CONSUMER_GROUP}_1 Receive New Messages: [{message}] ");
    })?;
    say!("Consumer Started.");
    consumer.run()
}
