//! The messages that the scheduler makes, field by field. `transcripts/openwire/scheduler.txt` has the rest.

use broker::topology::{PermissionSpec, TopologyChange, TopologyLimits, UserSpec};
use front_openwire::OpenwireFrontend;
use gateway::frontend::Protocol;
use jms::{ActivemqSettings, SchedulerSettings, SharedJms};
use openwire::primitive::{OpenwireValue, PrimitiveLimits, decode_map, encode_map};
use openwire::{ConnectionInfo, Destination, DestinationKind, Message, OpenwireCommand};

use testbed::harness::GatewayHarness;
use testbed::openwire_client::{OpenwireTestClient, queue, settings, topic};

const DELAY: &str = "AMQ_SCHEDULED_DELAY";
const HOUR_MS: u64 = 3_600_000;

/// A client that consumes the queue `q`.
fn start(scheduler: SchedulerSettings) -> (GatewayHarness, OpenwireTestClient) {
    let jms = SharedJms::new(ActivemqSettings {
        scheduler,
        ..ActivemqSettings::default()
    });
    let frontend = Box::new(OpenwireFrontend::new(settings(), jms));
    let mut world = GatewayHarness::new(vec![(Protocol::Openwire, frontend)]);
    let mut client = OpenwireTestClient::open(&mut world, "ID:a");
    let info = client.consumer(1, queue("q"), 100);
    client.request(&mut world, OpenwireCommand::ConsumerInfo(info));
    (world, client)
}

fn with_properties(
    client: &mut OpenwireTestClient,
    to: Destination,
    properties: &[(&str, OpenwireValue)],
) -> Message<'static> {
    let properties = properties.iter().cloned();
    let properties = Vec::from_iter(properties.map(|(name, value)| (name.into(), value)));
    let mut bytes = Vec::new();
    encode_map(&properties, &mut bytes);
    Message {
        marshalled_properties: Some(bytes.into()),
        ..client.text(to, "body")
    }
}

fn text(text: &str) -> OpenwireValue {
    OpenwireValue::String(text.into())
}

/// The id and the properties of each message that the client has received.
fn received(world: &mut GatewayHarness, client: &mut OpenwireTestClient) -> Vec<String> {
    client.receive(world);
    let describe = |message: &Message<'_>| {
        let bytes = message.marshalled_properties.as_deref().unwrap();
        let mut line = message.message_id.as_ref().unwrap().to_string();
        for (name, value) in decode_map(bytes, PrimitiveLimits::default()).unwrap() {
            line += &match value {
                OpenwireValue::String(text) => format!(" {name}={text}"),
                _ => format!(" {name}"),
            };
        }
        line
    };
    let messages = client.dispatched.iter();
    messages.map(|one| describe(&one.message)).collect()
}

#[test]
fn each_repetition_has_its_own_id_and_time_to_live() {
    let (mut world, mut client) = start(SchedulerSettings::default());
    let sent = world.now().0 as i64;
    let once = with_properties(
        &mut client,
        queue("q"),
        &[(DELAY, OpenwireValue::Short(500))],
    );
    client.request(&mut world, OpenwireCommand::Message(once));
    let properties = [
        (DELAY, OpenwireValue::Long(1000)),
        ("AMQ_SCHEDULED_PERIOD", OpenwireValue::Int(2000)),
        ("AMQ_SCHEDULED_REPEAT", OpenwireValue::Byte(1)),
        ("own", text("kept")),
    ];
    let twice = Message {
        timestamp: sent,
        expiration: sent + 300,
        ..with_properties(&mut client, queue("q"), &properties)
    };
    client.request(&mut world, OpenwireCommand::Message(twice));
    world.advance_time(5000);
    assert_eq!(
        received(&mut world, &mut client),
        [
            "ID:a:1:1:1 scheduledJobId=ID:a:1:1:1",
            "ID:a:1:1:2:0:0:1 own=kept scheduledJobId=ID:a:1:1:2",
            "ID:a:1:1:2:0:0:2 own=kept scheduledJobId=ID:a:1:1:2",
        ]
    );
    let times = client.dispatched[1..].iter().map(|one| &one.message);
    let times = Vec::from_iter(times.map(|one| (one.timestamp - sent, one.expiration - sent)));
    assert_eq!(times, [(1000, 1300), (3000, 3300)]);
}

#[test]
fn a_cron_job_keeps_its_time_zone_and_starts_a_series_each_time() {
    let (mut world, mut client) = start(SchedulerSettings {
        time_zone: "Asia/Kolkata".to_owned(),
        ..SchedulerSettings::default()
    });
    let properties = [
        ("AMQ_SCHEDULED_CRON", text("0 * * * *")),
        ("AMQ_SCHEDULED_REPEAT", text("1")),
    ];
    let message = with_properties(&mut client, queue("q"), &properties);
    client.request(&mut world, OpenwireCommand::Message(message));
    world.crash(testbed::openwire_client::frontends());
    world.advance_time(2 * HOUR_MS);
    let mut client = OpenwireTestClient::open(&mut world, "ID:b");
    let info = client.consumer(1, queue("q"), 100);
    client.request(&mut world, OpenwireCommand::ConsumerInfo(info));
    let line = |(series, number)| {
        format!("ID:a:1:1:1:{series}:0:0:{number} scheduledJobId=ID:a:1:1:1:{series}")
    };
    let expected = [(1, 1), (1, 2), (2, 1), (2, 2)].map(line);
    assert_eq!(received(&mut world, &mut client), expected);
    for one in &client.dispatched {
        assert_eq!(one.message.broker_in_time as u64 % HOUR_MS, HOUR_MS / 2);
    }
}

#[test]
fn jobs_are_browsed_and_removed_by_their_times() {
    let (mut world, mut client) = start(SchedulerSettings::default());
    let now = world.now().0;
    for delay in ["1000", "2000"] {
        let message = with_properties(&mut client, topic("t"), &[(DELAY, text(delay))]);
        client.request(&mut world, OpenwireCommand::Message(message));
    }
    let early = [
        ("AMQ_SCHEDULER_ACTION", text("REMOVEALL")),
        ("ACTION_START_TIME", text(&now.to_string())),
        ("ACTION_END_TIME", text(&(now + 1000).to_string())),
    ];
    let browse = [("AMQ_SCHEDULER_ACTION", text("BROWSE"))];
    for properties in [&early[..], &browse] {
        let request = Message {
            reply_to: Some(queue("q")),
            ..with_properties(
                &mut client,
                topic("ActiveMQ.Scheduler.Management"),
                properties,
            )
        };
        client.request(&mut world, OpenwireCommand::Message(request));
    }
    let [line] = &received(&mut world, &mut client)[..] else {
        panic!("{} jobs", client.dispatched.len());
    };
    assert!(line.ends_with(":0:0:1 AMQ_SCHEDULED_DELAY=2000 scheduledJobId=ID:a:1:1:2"));
    let copy = &client.dispatched[0].message;
    assert_eq!(copy.original_destination, Some(topic("t")));
    assert_eq!(copy.message_type, Some("Advisory".into()));
    assert!(!copy.persistent);
}

#[test]
fn without_the_scheduler_the_properties_have_no_effect() {
    let (mut world, mut client) = start(SchedulerSettings {
        is_on: false,
        ..SchedulerSettings::default()
    });
    let message = with_properties(&mut client, queue("q"), &[(DELAY, text("1000"))]);
    client.request(&mut world, OpenwireCommand::Message(message));
    let expected = ["ID:a:1:1:1 AMQ_SCHEDULED_DELAY=1000"];
    assert_eq!(received(&mut world, &mut client), expected);
    let answer = client.send(&mut world, topic("ActiveMQ.Scheduler.Management"), "x");
    assert!(answer[0].starts_with("Response"), "{answer:?}");
}

/// The patterns are those to configure, write and read.
fn permit(world: &mut GatewayHarness, user: &str, [configure, write, read]: [&str; 3]) {
    world.change(TopologyChange::SetUser(UserSpec::created(user)));
    world.change(TopologyChange::SetPermission(PermissionSpec {
        configure: configure.into(),
        write: write.into(),
        read: read.into(),
        ..PermissionSpec::new(user)
    }));
}

fn log_in(world: &mut GatewayHarness, user: &str, patterns: [&str; 3]) -> OpenwireTestClient {
    permit(world, user, patterns);
    let id = format!("ID:{user}");
    let mut client = OpenwireTestClient::negotiate(world, &id, &OpenwireTestClient::plain());
    let info = ConnectionInfo {
        user_name: Some(user.into()),
        password: Some(user.into()),
        ..client.connection_info()
    };
    client.request(world, OpenwireCommand::ConnectionInfo(info));
    client
}

/// Schedules a message for each of the next ten seconds, and returns the answer.
fn schedule(world: &mut GatewayHarness, client: &mut OpenwireTestClient, to: &str) -> String {
    let properties = [
        ("AMQ_SCHEDULED_PERIOD", text("1000")),
        ("AMQ_SCHEDULED_REPEAT", text("9")),
    ];
    let message = with_properties(client, queue(to), &properties);
    client
        .request(world, OpenwireCommand::Message(message))
        .concat()
}

fn manage(world: &mut GatewayHarness, client: &mut OpenwireTestClient, action: &str) {
    let properties = [("AMQ_SCHEDULER_ACTION", text(action))];
    let request = Message {
        reply_to: Some(queue("q")),
        ..with_properties(client, topic("ActiveMQ.Scheduler.Management"), &properties)
    };
    let answer = client.request(world, OpenwireCommand::Message(request));
    assert!(answer[0].starts_with("Response"), "{answer:?}");
}

#[test]
fn a_repeating_job_pauses_while_its_sender_lacks_the_right_or_is_deleted() {
    let (mut world, mut reader) = start(SchedulerSettings::default());
    for user in ["guest", "admin"] {
        let mut client = log_in(&mut world, user, ["", "^q$", ""]);
        schedule(&mut world, &mut client, "q");
    }
    let mut count_after_a_second = |world: &mut GatewayHarness| {
        world.advance_time(1000);
        received(world, &mut reader).len()
    };
    assert_eq!(count_after_a_second(&mut world), 2);
    permit(&mut world, "guest", [".*", "^other$", ".*"]);
    assert_eq!(count_after_a_second(&mut world), 3);
    permit(&mut world, "guest", [".*"; 3]);
    world.change(TopologyChange::DeleteUser {
        name: "admin".into(),
    });
    assert_eq!(count_after_a_second(&mut world), 3);
    // The job of guest continues, and has lost none of its ten occurrences.
    let last = (0..200).map(|_| count_after_a_second(&mut world)).last();
    assert_eq!(last, Some(10 + 2));
}

#[test]
fn a_user_browses_and_removes_only_the_jobs_for_which_it_has_a_right() {
    let (mut world, mut reader) = start(SchedulerSettings::default());
    let mut admin = log_in(&mut world, "admin", [".*"; 3]);
    let mut guest = log_in(
        &mut world,
        "guest",
        ["^(amq.topic|managed)$", ".*", "^open$"],
    );
    for to in ["secret", "open", "managed"] {
        schedule(&mut world, &mut admin, to);
    }
    schedule(&mut world, &mut guest, "own");
    let mut browse = |world: &mut GatewayHarness, client: &mut OpenwireTestClient| {
        reader.dispatched.clear();
        manage(world, client, "BROWSE");
        reader.receive(world);
        let copies = reader.dispatched.iter();
        Vec::from_iter(copies.map(|one| one.message.original_destination.clone().unwrap()))
    };
    assert_eq!(browse(&mut world, &mut guest), [queue("open")]);
    manage(&mut world, &mut guest, "REMOVEALL");
    let left = [queue("secret"), queue("open")];
    assert_eq!(browse(&mut world, &mut admin), left);
}

#[test]
fn a_user_has_a_share_of_the_jobs() {
    let limits = TopologyLimits {
        jobs: 2,
        ..TopologyLimits::default()
    };
    let frontend = Box::new(OpenwireFrontend::new(settings(), Default::default()));
    let mut world = GatewayHarness::limited(vec![(Protocol::Openwire, frontend)], limits);
    let mut accepted = |user| {
        let mut client = log_in(&mut world, user, [".*"; 3]);
        let answers = [(); 3].map(|()| schedule(&mut world, &mut client, "q"));
        assert!(
            answers[2].ends_with("openwire-jobs has reached 2"),
            "{answers:?}"
        );
        answers
            .iter()
            .filter(|it| it.starts_with("Response"))
            .count()
    };
    assert_eq!([accepted("guest"), accepted("admin")], [2, 1]);
}

#[test]
fn managing_jobs_needs_the_permission_to_configure() {
    let (mut world, _) = start(SchedulerSettings::default());
    let mut client = log_in(&mut world, "guest", ["mine", ".*", ".*"]);
    let name = "ActiveMQ.Scheduler.Management";
    for place in [
        topic(name),
        queue(&format!("{name}.mine")),
        Destination::new(DestinationKind::TempQueue, format!("{name}:1")),
    ] {
        let answer = client.send(&mut world, place, "x");
        let expected = format!("User guest is not authorized to manage: topic://{name}");
        assert!(answer[0].ends_with(&expected), "{answer:?}");
    }
}
