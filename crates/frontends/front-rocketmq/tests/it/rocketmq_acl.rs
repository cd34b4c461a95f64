//! Tests of Apache's requests for users and permissions. The user is `guest`, or `account` in ACL 1.0.

use broker::id::NamespaceId;
use broker::topology::{Action, PermissionSpec, SigningSecret, TopologyChange, UserSpec};
use declarations::rocketmq::acl_decision::denies_topic;
use declarations::rocketmq::acl_entry::{entry_line, entry_of_line};
use gateway::refused_change::ChangeKind;
use remoting::RequestCode as Code;
use serde_json::{Value, json};

use crate::rocketmq_name_server::{allowed, allowing, register, route, world_with};
use testbed::amqp_client::{AmqpTestClient, PLAIN};
use testbed::harness::GatewayHarness;
use testbed::harness_access::SIGNING_SECRET;
use testbed::rocketmq_client::{ReceivedCommand, RocketmqTestClient, frontends, harness};

const SUBJECT: [(&str, &str); 1] = [("subject", "User:guest")];

struct AclWorld {
    world: GatewayHarness,
    /// It needs no credentials.
    admin: RocketmqTestClient,
    user: RocketmqTestClient,
}

impl AclWorld {
    /// With the topics `pay`, `payroll` and `news`, and a new user.
    fn new() -> AclWorld {
        let mut it = AclWorld::on(harness(), "guest");
        for topic in ["pay", "payroll", "news"] {
            assert_eq!(it.admin.send(&mut it.world, topic, 0, "", "x").code, 0);
        }
        let body = json!({"password": SIGNING_SECRET});
        assert_eq!(it.set_user(Code::AuthCreateUser, &body).code, 0);
        it
    }

    fn on(mut world: GatewayHarness, user: &'static str) -> AclWorld {
        world.enable_signing();
        let admin = RocketmqTestClient::new(&mut world);
        let client = RocketmqTestClient::between(&mut world, "192.0.2.7", "10.0.0.1");
        let user = client.signing(user, SIGNING_SECRET);
        AclWorld { world, admin, user }
    }

    fn ask(&mut self, code: Code, fields: &[(&str, &str)]) -> ReceivedCommand {
        self.admin.request(&mut self.world, code, fields, &[])
    }

    fn read(&mut self, code: Code, fields: &[(&str, &str)]) -> Value {
        serde_json::from_slice(&self.ask(code, fields).body).unwrap_or_default()
    }

    fn set_user(&mut self, code: Code, body: &Value) -> ReceivedCommand {
        let (name, body) = ([("username", "guest")], body.to_string());
        self.admin
            .request(&mut self.world, code, &name, body.as_bytes())
    }

    fn try_entry(&mut self, line: &str) -> ReceivedCommand {
        let body = acl_of(line).to_string();
        let code = Code::AuthCreateAcl;
        self.admin
            .request(&mut self.world, code, &SUBJECT, body.as_bytes())
    }

    fn add(&mut self, lines: &[&str]) {
        for line in lines {
            let answer = self.try_entry(line);
            assert_eq!((answer.code, &*answer.remark), (0, ""), "{line}");
        }
    }

    fn lines(&self, user: &str) -> Vec<String> {
        let access = self
            .world
            .topology()
            .scope(NamespaceId::DEFAULT)
            .access(user);
        access.rules().iter().map(entry_line).collect()
    }

    /// What the user can do with a topic: `s`end, `p`ull as the group `CG`, `i`nspect, `c`reate.
    fn can(&mut self, topic: &str) -> String {
        let (world, user) = (&mut self.world, &mut self.user);
        let creation = [
            ("topic", topic),
            ("defaultTopic", "TBW102"),
            ("readQueueNums", "4"),
            ("writeQueueNums", "4"),
            ("perm", "6"),
            ("topicFilterType", "SINGLE_TAG"),
            ("order", "false"),
        ];
        let answers = [
            ('s', user.send(world, topic, 0, "", "x")),
            ('p', user.pull(world, topic, 0, "*")),
            (
                'i',
                user.request(world, Code::GetTopicStatsInfo, &creation[..1], &[]),
            ),
            (
                'c',
                user.request(world, Code::UpdateAndCreateTopic, &creation, &[]),
            ),
        ];
        let permitted = answers.iter().filter(|(_, answer)| answer.code != 16);
        permitted.map(|(letter, _)| letter).collect()
    }
}

/// The body for one entry: `TYPE RESOURCE ACTIONS DECISION [SOURCES]`.
fn acl_of(line: &str) -> Value {
    let words: Vec<_> = line.split(' ').collect();
    let list = |text: &str| json!(text.split(',').collect::<Vec<_>>());
    let mut entry = json!({"resource": words[1], "actions": list(words[2]), "decision": words[3]});
    if let Some(sources) = words.get(4) {
        entry["sourceIps"] = list(sources);
    }
    json!({"subject": "User:guest", "policies": [{"policyType": words[0], "entries": [entry]}]})
}

#[test]
fn entries_decide_by_precedence_and_grant_no_more_than_they_say() {
    const GROUP: &str = "Custom Group:CG Sub Allow";
    for (lines, expected) in [
        (&[][..], ["", "", ""]),
        (&["Custom Topic:pay Pub Allow"], ["s", "", ""]),
        (&["Custom Topic:pay* Sub Allow"], ["i", "i", ""]),
        (&["Custom Topic:pay Sub Allow", GROUP], ["pi", "", ""]),
        (&["Custom Topic:pay Get Allow", GROUP], ["i", "", ""]),
        (&["Custom Topic:pay|news All Allow", GROUP], ["", "", ""]),
        (
            &["Custom Group:pay All Allow", "Custom Topic:CG All Allow"],
            ["", "", ""],
        ),
        (&["Custom Topic:* Create Allow"], ["c", "c", "c"]),
        (&["Custom Topic:* Update,Delete,List Allow"], ["", "", ""]),
        (
            &["Custom * All Allow", "Custom Topic:pay* Pub Deny"],
            ["pic", "pic", "spic"],
        ),
        (
            &["Custom * All Allow", "Custom Group:* Sub Deny"],
            ["sic", "sic", "sic"],
        ),
        (
            &["Custom Topic:pay* Pub Deny", "Custom Topic:pay Pub Allow"],
            ["s", "", ""],
        ),
        (
            &["Custom Topic:p* Pub Allow", "Custom Topic:payr* Pub Deny"],
            ["s", "", ""],
        ),
        (
            &["Default Topic:pay Pub Deny", "Custom Topic:* Pub Allow"],
            ["s", "s", "s"],
        ),
        (
            &[
                "Custom Topic:pay Pub Allow 192.0.2.0/24",
                "Custom Topic:news Pub Allow 192.0.2.8",
            ],
            ["s", "", ""],
        ),
    ] {
        let mut it = AclWorld::new();
        it.add(lines);
        let found = ["pay", "payroll", "news"].map(|topic| it.can(topic));
        assert_eq!(found, expected, "{lines:?}");
    }
}

#[test]
fn retries_belong_to_the_group_and_dead_letters_do_not() {
    let mut it = AclWorld::new();
    it.add(&[
        "Custom Group:CG Sub Allow",
        "Custom Topic:%RETRY%other Sub Allow",
    ]);
    let topics = [
        "%RETRY%CG",
        "%RETRY%other",
        "%DLQ%CG",
        "RMQ_SYS_TRACE_TOPIC",
    ];
    assert_eq!(topics.map(|topic| it.can(topic)), ["spi", "", "", "s"]);
    it.add(&[
        "Custom Topic:* Pub,Sub Allow",
        "Custom Topic:RMQ_SYS_TRACE_TOPIC All Deny",
    ]);
    assert_eq!(topics.map(|topic| it.can(topic)), ["spi", "", "spi", ""]);
}

#[test]
fn a_member_is_told_of_a_reset_only_in_a_topic_that_its_user_may_know() {
    let mut it = AclWorld::new();
    it.add(&["Custom Group:CG Sub Allow", "Custom Topic:news Sub Allow"]);
    assert_eq!(
        it.user.heartbeat(&mut it.world, "m", "CG", &["news"]).code,
        0
    );
    it.user.take(&mut it.world);
    for (topic, expected) in [("payroll", 0), ("news", 1)] {
        let group = [("topic", topic), ("consumerGroup", "CG")];
        let offset = [group, [("queueId", "0"), ("commitOffset", "1")]].concat();
        assert_eq!(it.ask(Code::UpdateConsumerOffset, &offset).code, 0);
        let reset = [
            ("topic", topic),
            ("group", "CG"),
            ("timestamp", "0"),
            ("isForce", "true"),
        ];
        assert_eq!(it.ask(Code::InvokeBrokerToResetOffset, &reset).code, 0);
        assert_eq!(it.user.take(&mut it.world).len(), expected, "{topic}");
    }
}

#[test]
fn deleting_needs_its_own_action() {
    let mut it = AclWorld::new();
    for (line, code) in [
        ("Custom Topic:pay Create,Update Allow", 16),
        ("Custom Topic:pay Delete Allow", 0),
    ] {
        it.add(&[line]);
        let topic = [("topic", "pay")];
        let answer = it
            .user
            .request(&mut it.world, Code::DeleteTopicInBroker, &topic, &[]);
        assert_eq!(answer.code, code, "{line}");
    }
}

#[test]
fn deleting_a_foreign_topic_at_the_name_server_needs_that_action_too() {
    let mut it = AclWorld::on(world_with(allowing()), "guest");
    let body = json!({"password": SIGNING_SECRET});
    assert_eq!(it.set_user(Code::AuthCreateUser, &body).code, 0);
    let mut master = allowed(&mut it.world);
    register(
        &mut it.world,
        &mut master,
        ["far", "0", "10.1.0.1:10911"],
        1,
        "pay news",
    );
    for (line, code, left) in [
        ("Custom Topic:pay Create,Update Allow", 16, "far=6[0]"),
        ("Custom Topic:pay Delete Allow", 0, ""),
    ] {
        it.add(&[line]);
        let (delete, topic) = (Code::DeleteTopicInNameServer, [("topic", "pay")]);
        let answer = it.user.request(&mut it.world, delete, &topic, &[]);
        assert_eq!((answer.code, &*route(&mut it.world, "pay")), (code, left));
    }
}

#[test]
fn entries_are_returned_replaced_and_deleted_and_survive_a_crash() {
    let mut it = AclWorld::new();
    assert_eq!(it.read(Code::AuthGetAcl, &SUBJECT), Value::Null);
    let line = "Custom Topic:pay* Sub,Pub Allow 192.0.2.7,2001:db8::/32";
    it.add(&[
        "Custom Topic:pay* Get Deny",
        "Default Group:CG Sub Allow",
        line,
    ]);
    it.world.crash(frontends());
    let mut it = AclWorld::on(it.world, "guest");
    assert_eq!(it.lines("guest"), [line, "Default Group:CG Sub Allow"]);
    assert_eq!(it.can("pay"), "spi");
    let found = it.read(Code::AuthListAcl, &[("resourceFilter", "Topic")]);
    assert_eq!(found, json!([acl_of(line)]));
    let group = [
        SUBJECT[0],
        ("policyType", "Default"),
        ("resource", "Group:CG"),
    ];
    assert_eq!(it.ask(Code::AuthDeleteAcl, &group).code, 0);
    assert_eq!(it.read(Code::AuthGetAcl, &SUBJECT), acl_of(line));
    assert_eq!(it.ask(Code::AuthDeleteAcl, &SUBJECT).code, 0);
    assert_eq!(
        it.ask(Code::AuthDeleteAcl, &SUBJECT).remark,
        "The acl is not exist."
    );
    let topics = it
        .user
        .request(&mut it.world, Code::GetAllTopicConfig, &[], &[]);
    assert_eq!(topics.code, 16, "its open connection may do nothing");
}

#[test]
fn requests_in_one_batch_build_on_each_other() {
    let mut it = AclWorld::new();
    let lines = [
        "Custom Topic:a Pub Allow",
        "Custom Topic:b Pub Allow",
        "Custom Topic:c Pub Deny",
    ];
    it.world.stop_log();
    for line in lines {
        let body = acl_of(line).to_string();
        it.admin.send_request(
            &mut it.world,
            Code::AuthUpdateAcl,
            &SUBJECT,
            body.as_bytes(),
        );
    }
    assert_eq!(
        it.admin.take(&mut it.world),
        [],
        "no answer before it is durable"
    );
    it.world.continue_log();
    assert_eq!(it.admin.take(&mut it.world).len(), 3);
    assert_eq!(it.lines("guest"), lines);
}

#[test]
fn what_would_not_be_enforced_is_refused_by_name() {
    let mut it = AclWorld::new();
    for (line, word) in [
        ("Custom Cluster:* Get Allow", "Cluster"),
        ("Custom Topic:* List Deny", "List"),
        ("Custom Topic:a*b* Pub Allow", "a*b"),
        ("Custom Topic:a.b Pub Deny", "a.b"),
        ("Custom Topic: Pub Allow", "no name"),
        ("Custom Topic:%RETRY%CG Sub Deny", "retry topic"),
        ("Custom Topic:a Pub,Publish Deny", "Publish"),
        ("Custom Topic:a Any Allow", "Any"),
        ("Custom Topic:a Pub Maybe", "Maybe"),
        ("Custom Topic:a Pub Allow 10.0.0.*", "10.0.0.*"),
        ("Super * All Allow", "Super"),
    ] {
        let answer = it.try_entry(line);
        assert!(
            answer.code == 16 && answer.remark.contains(word),
            "{answer:?}"
        );
    }
    let white_list = it.ask(
        Code::UpdateGlobalWhiteAddrsConfig,
        &[("globalWhiteAddrs", "10.0.*")],
    );
    assert_eq!(white_list.code, 211);
    assert_eq!(it.lines("guest"), [""; 0]);
    let refused = it.world.take_refused_changes();
    assert_eq!(refused.len(), 12);
    assert_eq!(
        (refused[0].kind, &*refused[0].name),
        (ChangeKind::SetPermission, "guest")
    );
}

#[test]
fn only_a_super_user_manages_users_and_no_secret_is_returned() {
    let mut it = AclWorld::new();
    it.add(&["Custom * All Allow", "Custom Topic:pay All Deny"]);
    for code in (50..=54).chain(3001..=3010).filter_map(Code::from_wire) {
        let answer = it.user.request(&mut it.world, code, &SUBJECT, b"{}");
        assert!(
            answer.code == 16 && answer.remark.contains("administrator"),
            "{code:?}"
        );
    }
    for (kind, can, code) in [("Super", "spic", 0), ("Normal", "", 16)] {
        assert_eq!(
            it.set_user(Code::AuthUpdateUser, &json!({"userType": kind}))
                .code,
            0
        );
        assert_eq!(it.can("pay"), can);
        let users = it.user.request(&mut it.world, Code::AuthListUser, &[], &[]);
        assert_eq!(users.code, code);
        let user = json!({"username": "guest", "userType": kind, "userStatus": "enable"});
        assert_eq!(it.read(Code::AuthListUser, &[]), json!([user]));
    }
    let accounts = it.ask(Code::GetBrokerClusterAclConfig, &[]);
    assert!(accounts.text().contains("guest") && !accounts.text().contains("secret"));
    let again = it.set_user(Code::AuthCreateUser, &json!({"password": SIGNING_SECRET}));
    assert_eq!(again.remark, "The user is existed");
}

#[test]
fn an_anonymous_network_does_not_manage_users() {
    let mut it = AclWorld::new();
    it.world.admit_all();
    let mut stranger = RocketmqTestClient::between(&mut it.world, "192.0.2.8", "10.0.0.1");
    assert_eq!(stranger.send(&mut it.world, "pay", 0, "", "x").code, 0);
    let answer = stranger.request(&mut it.world, Code::AuthListUser, &[], &[]);
    assert_eq!(answer.code, 16, "{}", answer.remark);
}

/// A tool connects for one request.
#[test]
fn the_first_request_of_a_connection_has_its_signer_in_the_audit_log() {
    let mut it = AclWorld::new();
    let local = RocketmqTestClient::new(&mut it.world).signing("guest", SIGNING_SECRET);
    for mut client in [it.user, local] {
        client.request(&mut it.world, Code::AuthListUser, &[], &[]);
        let connection = it.world.connection(client.session).unwrap();
        assert_eq!(connection.logged_user.as_deref(), Some("guest"));
    }
}

#[test]
fn a_super_user_ends_with_its_tag() {
    let mut it = AclWorld::new();
    it.set_user(Code::AuthUpdateUser, &json!({"userType": "Super"}));
    assert_eq!(it.can("pay"), "spic");
    it.world
        .change(TopologyChange::SetUser(UserSpec::created("guest")));
    assert_eq!(it.can("pay"), "");
}

#[test]
fn a_configured_user_keeps_its_credentials_and_shows_its_patterns() {
    let mut it = AclWorld::new();
    it.world.change(TopologyChange::SetUser(UserSpec {
        signing_secret: Some(SigningSecret::new(SIGNING_SECRET)),
        ..UserSpec::configured("guest", "")
    }));
    for code in [Code::AuthUpdateUser, Code::AuthDeleteUser] {
        let answer = it.set_user(code, &json!({"password": "new"}));
        assert!(answer.remark.contains("configuration"), "{answer:?}");
    }
    let all = acl_of("Default * Create,Update,Delete,Pub,Sub,Get Allow");
    assert_eq!(it.read(Code::AuthGetAcl, &SUBJECT), all);
    it.add(&["Custom Topic:pay Sub Deny 10.0.0.0/8"]);
    assert_eq!(it.can("pay"), "spic");
    let names = it.world.topology().scope(NamespaceId::DEFAULT);
    assert!(
        denies_topic(names, "guest", Action::Read, "pay"),
        "other protocols"
    );

    it.world
        .change(TopologyChange::SetPermission(PermissionSpec {
            write: "^pay".into(),
            ..PermissionSpec::new("guest")
        }));
    assert_eq!(
        it.read(Code::AuthGetAcl, &SUBJECT),
        acl_of("Default /^pay/ Pub Allow")
    );
    let accounts = it.read(Code::GetBrokerClusterAclConfig, &[]);
    assert_eq!(
        accounts["plainAccessConfigs"][0]["topicPerms"],
        json!(["/^pay/=PUB"])
    );
    it.ask(Code::AuthDeleteAcl, &SUBJECT);
    assert_eq!(it.can("pay"), "");
}

#[test]
fn an_account_is_enforced_returned_and_changed_in_parts() {
    let mut it = AclWorld::on(AclWorld::new().world, "account");
    let set = |it: &mut AclWorld, fields: &[(&str, &str)]| {
        let keys = [("accessKey", "account"), ("secretKey", SIGNING_SECRET)];
        it.ask(Code::UpdateAndCreateAclConfig, &[&keys, fields].concat())
    };
    for (fields, expected) in [
        (&[][..], ["", "", ""]),
        (&[("admin", "true")], ["spic", "spic", "spic"]),
        (
            &[("defaultTopicPerm", "SUB"), ("defaultGroupPerm", "SUB")],
            ["pi", "pi", "pi"],
        ),
        (
            &[("topicPerms", "pay=DENY,news=DENY,pay=PUB")],
            ["si", "pi", "i"],
        ),
        (&[("admin", "true")], ["sic", "pic", "ic"]),
        (
            &[
                ("defaultTopicPerm", "DENY"),
                ("topicPerms", "news=PUB|SUB, pay=PUB"),
            ],
            ["si", "i", "spi"],
        ),
        (&[("groupPerms", "CG=DENY")], ["si", "i", "si"]),
    ] {
        assert_eq!(set(&mut it, fields).code, 0);
        let found = ["pay", "payroll", "news"].map(|topic| it.can(topic));
        assert_eq!(found, expected, "{fields:?}");
    }
    for wrong in [
        ("whiteRemoteAddress", "192.168.*"),
        ("topicPerms", "pay*=DENY"),
        ("groupPerms", "CG"),
        ("defaultTopicPerm", "ANY"),
    ] {
        assert_eq!(set(&mut it, &[wrong]).code, 209, "{wrong:?}");
    }
    let account = json!({
        "accessKey": "account", "admin": false, "defaultTopicPerm": "DENY", "defaultGroupPerm": "SUB",
        "topicPerms": ["news=PUB|SUB", "pay=PUB"], "groupPerms": ["CG=DENY"]
    });
    let accounts = it.read(Code::GetBrokerClusterAclConfig, &[]);
    assert_eq!(accounts["plainAccessConfigs"][0], account);
    let deletion = [("accessKey", "account")];
    assert_eq!(
        [(); 2].map(|()| it.ask(Code::DeleteAclConfig, &deletion).code),
        [0, 210]
    );
    assert!(it.world.topology().user("account").is_none());
}

#[test]
fn only_an_account_gets_the_checks_of_acl_1() {
    let mut it = AclWorld::on(AclWorld::new().world, "account");
    let account = [
        ("accessKey", "account"),
        ("secretKey", SIGNING_SECRET),
        ("admin", "true"),
        ("defaultGroupPerm", "SUB"),
        ("topicPerms", "news=SUB"),
    ];
    assert_eq!(it.ask(Code::UpdateAndCreateAclConfig, &account).code, 0);
    let heartbeat = json!({"clientID": "c", "consumerDataSet": [
        {"groupName": "CG", "subscriptionDataSet": [{"topic": "pay", "subString": "*"}]}
    ]});
    let permitted = |it: &mut AclWorld| {
        let requests = [
            ('r', Code::SendReplyMessageV2, "DefaultCluster_REPLY_TOPIC"),
            ('s', Code::SendMessageV2, "DefaultCluster_REPLY_TOPIC"),
            ('x', Code::SendReplyMessageV2, "pay"),
            ('y', Code::SendReplyMessageV2, "Other_REPLY_TOPIC"),
            ('b', Code::SendBatchMessage, "pay"),
            ('m', Code::GetMaxOffset, "pay"),
            ('o', Code::QueryConsumerOffset, "pay"),
            ('u', Code::UpdateConsumerOffset, "pay"),
            ('h', Code::HeartBeat, "pay"),
        ];
        let permitted = requests.into_iter().filter(|(_, code, topic)| {
            let mut fields = vec![
                ("topic", *topic),
                ("b", topic),
                ("a", "PG"),
                ("c", "TBW102"),
            ];
            fields.push(("consumerGroup", "CG"));
            fields
                .extend(["d", "e", "f", "g", "h", "queueId", "commitOffset"].map(|key| (key, "0")));
            let body = heartbeat.to_string();
            it.user
                .request(&mut it.world, *code, &fields, body.as_bytes())
                .code
                != 16
        });
        String::from_iter(permitted.map(|(letter, ..)| letter))
    };
    it.admin.send(&mut it.world, "pay", 0, "", "x");
    it.admin.pull(&mut it.world, "pay", 0, "*");
    assert_eq!(permitted(&mut it), "rmo");
    let mut user = (**it.world.topology().user("account").unwrap()).clone();
    declarations::rocketmq::acl_account::end_account(&mut user);
    it.world.change(TopologyChange::SetUser(user));
    assert_eq!(permitted(&mut it), "uh");
}

#[test]
fn the_settings_and_the_state_of_the_broker_need_a_right_for_the_whole_cluster() {
    let codes = |it: &mut AclWorld| {
        let requests = [
            Code::GetBrokerConfig,
            Code::GetBrokerRuntimeInfo,
            Code::GetAllDelayOffset,
        ];
        requests.map(|code| it.user.request(&mut it.world, code, &[], &[]).code)
    };
    for (entries, code) in [
        (&["Custom Topic:pay Pub Allow"][..], 16),
        (
            &["Custom Topic:* All Allow", "Custom Group:* All Allow"],
            16,
        ),
        (&["Custom * Pub,Sub Allow"], 16),
        (&["Custom * Get Allow"], 0),
        (&["Default * All Allow", "Custom * Get Deny"], 16),
    ] {
        let mut it = AclWorld::new();
        it.add(entries);
        assert_eq!(codes(&mut it), [code; 3], "{entries:?}");
        let body = json!({"userType": "Super"});
        assert_eq!(it.set_user(Code::AuthUpdateUser, &body).code, 0);
        assert_eq!(codes(&mut it), [0; 3], "{entries:?}");
    }
    let mut it = AclWorld::on(harness(), "account");
    let account = [
        ("accessKey", "account"),
        ("secretKey", SIGNING_SECRET),
        ("topicPerms", "news=PUB"),
    ];
    assert_eq!(it.ask(Code::UpdateAndCreateAclConfig, &account).code, 0);
    assert_eq!(codes(&mut it), [0; 3]);
}

#[test]
fn amqp_obeys_a_denial_and_gains_nothing_from_an_allowance() {
    let mut world = testbed::transcript::harness();
    for topic in ["pay", "news"] {
        RocketmqTestClient::new(&mut world).send(&mut world, topic, 0, "", "x");
    }
    world.change(TopologyChange::SetUser(UserSpec::created("guest")));
    for (write, line, exchange, is_refused) in [
        (".*", "Default Topic:* Pub Deny", "pay", true),
        (".*", "Default Topic:* Pub Deny", "amq.topic", false),
        (".*", "Custom Topic:pay Pub Deny", "news", false),
        ("", "Custom * All Allow", "amq.topic", true),
        ("", "Custom * All Allow", "news", true),
    ] {
        world.change(TopologyChange::SetPermission(PermissionSpec {
            write: write.into(),
            rules: vec![entry_of_line(line).unwrap()],
            ..PermissionSpec::new("guest")
        }));
        let mut client = AmqpTestClient::open(&mut world);
        let answer = client
            .publish(&mut world, exchange, "k", &PLAIN, b"x")
            .concat();
        assert_eq!(
            answer.contains("ACCESS_REFUSED"),
            is_refused,
            "{line}: {answer}"
        );
    }
    let mut client = AmqpTestClient::open(&mut world);
    world.change(TopologyChange::SetUser(UserSpec {
        is_disabled: true,
        ..UserSpec::created("guest")
    }));
    assert!(
        client
            .receive(&mut world)
            .concat()
            .contains("user 'guest' is disabled")
    );
}

#[test]
fn the_limits_of_entries_and_names_are_counted() {
    let mut it = AclWorld::new();
    let entry = |resource: &str, sources| {
        let sources = vec!["10.0.0.1"; sources];
        json!({"resource": resource, "actions": ["Pub"], "decision": "Allow", "sourceIps": sources})
    };
    let long = "t".repeat(256);
    for entries in [
        vec![entry("Topic:pay", 65)],
        vec![entry("Topic:pay", 0); 2049],
        vec![entry(&format!("Topic:{long}"), 0)],
        vec![entry("Topic:no name", 0)],
    ] {
        let body = json!({"policies": [{"policyType": "Custom", "entries": entries}]}).to_string();
        let answer = (it.admin).request(
            &mut it.world,
            Code::AuthCreateAcl,
            &SUBJECT,
            body.as_bytes(),
        );
        assert_ne!(answer.code, 0);
    }
    assert_ne!(it.admin.send(&mut it.world, &long, 0, "", "x").code, 0);
    let met = it.world.topology().limits_met().report();
    assert_eq!(
        Vec::from_iter(met.iter().map(|it| (it.limit.name, it.times))),
        [
            ("ACL entries of a user", 1),
            ("bytes of a name or key", 2),
            ("source addresses of an ACL entry", 1)
        ]
    );
}

/// It has the delayed messages of all topics, also of those that the user may not read.
#[test]
fn only_an_entry_with_its_name_opens_the_messages_of_the_delay_levels() {
    const SCHEDULE: &str = "SCHEDULE_TOPIC_XXXX";
    let mut it = AclWorld::new();
    let sent = it.admin.send(&mut it.world, "pay", 0, "DELAY\u{1}1", "x");
    let id: remoting::message::OffsetMessageId = sent.field("msgId").parse().unwrap();
    let offset = id.physical_offset.to_string();
    let view = |it: &mut AclWorld| {
        let fields = [("offset", &*offset)];
        let answer = it
            .user
            .request(&mut it.world, Code::ViewMessageById, &fields, &[]);
        answer.code
    };
    it.add(&[
        "Custom Topic:* Sub,Get Allow",
        "Custom Group:CG Sub Allow",
        "Custom Topic:pay Sub,Get Deny",
    ]);
    assert_eq!((it.can(SCHEDULE), view(&mut it)), ("i".to_owned(), 16));
    it.add(&["Custom Topic:SCHEDULE_TOPIC_XXXX Sub,Get Allow"]);
    assert_eq!(it.can(SCHEDULE), "pi");
}

/// They have the transactional messages of all topics.
#[test]
fn only_an_entry_with_its_name_opens_the_messages_of_transactions() {
    for topic in ["RMQ_SYS_TRANS_HALF_TOPIC", "TRANS_CHECK_MAX_TIME_TOPIC"] {
        let mut it = AclWorld::new();
        it.add(&["Custom Topic:* Sub,Get Allow", "Custom Group:CG Sub Allow"]);
        assert_eq!(it.can(topic), "i", "{topic}");
        it.add(&[&format!("Custom Topic:{topic} Sub,Get Allow")]);
        assert_eq!(it.can(topic), "pi", "{topic}");
    }
}

#[test]
fn a_denial_ends_only_with_a_request_that_names_it() {
    const DENY: &str = "Custom Topic:pay Sub Deny";
    let mut it = AclWorld::new();
    let everything = PermissionSpec {
        write: ".*".into(),
        read: ".*".into(),
        ..PermissionSpec::new("guest")
    };
    it.world.change(TopologyChange::SetPermission(everything));
    it.add(&[DENY, "Custom Topic:pay Pub Allow"]);
    assert_eq!(it.lines("guest"), ["Custom Topic:pay Pub Allow", DENY]);
    it.world.change(TopologyChange::DeletePermission {
        user: "guest".into(),
    });
    it.add(&["Custom Topic:* Sub Allow"]);
    assert_eq!(it.lines("guest"), [DENY, "Custom Topic:* Sub Allow"]);
    assert_eq!(it.ask(Code::AuthDeleteAcl, &SUBJECT).code, 0);
    let names = it.world.topology().scope(NamespaceId::DEFAULT);
    assert_eq!(names.stored_rules("guest"), []);
}
