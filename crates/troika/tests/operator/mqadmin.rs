//! `mqadmin`, with the lines of public start scripts. The expected texts are those of Apache's tool 5.5.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::symlink;
use std::process::Command;

use crate::mq_scripts::ScriptHome;
use crate::server::OperatorServer;

pub struct AdminWorld {
    pub home: ScriptHome,
    pub name_server: SocketAddr,
    pub broker: SocketAddr,
    _servers: [OperatorServer; 2],
}

/// Runs a script with a port that the system chooses for this listener. `log` names its file.
pub fn start(
    home: &ScriptHome,
    line: &str,
    listener: &str,
    log: &str,
) -> (OperatorServer, SocketAddr) {
    let command = home.command(&format!("{line} --bind 127.0.0.1 --{listener}-port 0"));
    let mut server = OperatorServer::of(command, home.0.path().join(log));
    let (ready, start) = (server.line(), format!("{listener}="));
    let mut words = ready.split_whitespace();
    let at = words.find_map(|word| word.strip_prefix(&start)?.parse::<SocketAddr>().ok());
    assert!(server.line().contains("boot success"), "{}", server.log());
    (server, at.unwrap())
}

impl AdminWorld {
    pub fn new(settings: &str) -> AdminWorld {
        let home = ScriptHome::new();
        for folder in ["bin", "conf"] {
            fs::create_dir(home.0.path().join(folder)).unwrap();
        }
        for script in ["bin/mqadmin", "bin/tools.sh"] {
            symlink(env!("CARGO_BIN_EXE_troika"), home.0.path().join(script)).unwrap();
        }
        home.write("b.toml", settings);
        let (first, name_server) = start(&home, "mqnamesrv", "nameserver", "names.log");
        let line = format!("mqbroker --config b.toml -n {name_server}");
        let (second, broker) = start(&home, &line, "remoting", "a.log");
        AdminWorld {
            home,
            name_server,
            broker,
            _servers: [first, second],
        }
    }

    /// A script in `bin` with its arguments. Its files stay in the home, and its clock shows China's time.
    pub fn script(&self, line: &str) -> Command {
        let mut command = self.home.command(&format!("bin/{line}"));
        command.env("NAMESRV_ADDR", self.name_server.to_string());
        command
            .env("TMPDIR", self.home.0.path())
            .env("TZ", "Asia/Shanghai");
        command.env_remove("ROCKETMQ_HOME");
        command
    }

    /// The exit code and all output, with single spaces. `B` stands for the broker's address.
    pub fn run(&self, line: &str) -> (i32, String) {
        let broker = self.broker.to_string();
        let line = line.replace("-b B", &format!("-b {broker}"));
        let output = self.script(&format!("mqadmin {line}")).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        let text = Vec::from_iter(text.split_whitespace()).join(" ");
        (output.status.code().unwrap(), text.replace(&broker, "B"))
    }

    /// Each line is a command, its exit code and a part of its output.
    #[track_caller]
    pub fn check(&self, script: &str) {
        for line in script.trim().lines() {
            let (command, expected) = line.trim().split_once(" => ").unwrap();
            let (code, part) = expected.split_once(' ').unwrap();
            let (found, text) = self.run(command);
            let is_right = found.to_string() == code && text.contains(part);
            assert!(is_right, "{line}\n{found} {text}");
        }
    }
}

#[test]
fn a_script_sets_up_a_broker_without_pauses() {
    let world = AdminWorld::new("");
    world.check(
        r#"
        clusterList => 0 #SPACE #ACTIVATED DefaultCluster broker-a 0 B V5_
        updatetopic -c DefaultCluster -t T -r 2 -w 2 => 0 create topic to B success. TopicConfig [topicName=T,
        topicRoute -t T => 0 "perm":6, "readQueueNums":2,
        topicRoute -t T -l => 0 DefaultCluster broker-a {0=B} 2 2 6 ---
        topicList => 0 SELF_TEST_TOPIC T TBW102
        updateTopic -b B -t F -o true -a +message.type=FIFO => 0 orderConf=[broker-a:8] create topic to B success.
        updateTopic -c DefaultCluster -t F -o true -w 3 => 0 set cluster orderConf. isOrder=true, orderConf=[broker-a:3]
        updateTopic -c DefaultCluster -t F -a +message.type=ROUND => 1 CODE:
        updateTopic -c Other -t T => 1 [error] Make sure the specified clusterName exists
        sendMessage -t T -p hello -c tag -k key -b broker-a -i 1 => 0 #MsgId broker-a 1 SEND_OK 7F
        sendMessage -t T -p hello -b broker-b => 1 no such broker
        sendMessage -t New -p hello => 0 SEND_OK
        topicStatus -t T => 0 #Last Updated broker-a 0 0 0 broker-a 1 0 1 20
        clusterList -m => 0 DefaultCluster broker-a 0 0 2 0
        updateSubGroup -c DefaultCluster -g G -r 3 => 0 create subscription group to B success.
        consumerProgress -g G -t T => 0 T broker-a 1 1 0 1 0 N/A Consume TPS: 0.00 Consume Diff Total: 1
        updateTopic -b B -t %RETRY%G -r 1 -w 1 => 0 success
        consumerProgress => 0 #Diff Total G 0 OFFLINE 0 0
        consumerConnection -g G => 1 CODE: 206
        topicList -c => 0 DefaultCluster T DefaultCluster
        deleteSubGroup -c DefaultCluster -g G => 0 delete subscription group [G] from broker [B] in cluster
        deleteTopic -c DefaultCluster -t T => 0 delete topic [T] from NameServer success.
        topicStatus -t T -c DefaultCluster => 1 CODE: 17
        topicRoute -t None => 0 CODE: 17 DESC: No topic route info
        topicRoute -t T -n 127.0.0.1:1 => 1 connect to 127.0.0.1:1 failed
        brokerStatus -c DefaultCluster => 0 B brokerActive : true
        updateBrokerConfig -b B -k autoCreateTopicEnable -v false => 0 update broker config success, B
        getBrokerConfig -c DefaultCluster => 0 ============Master: B============
        getBrokerConfig -b B => 0 autoCreateTopicEnable = false
        updateBrokerConfig -b B -k flushDiskType -v ASYNC_FLUSH => 1 cannot change flushDiskType
        queryCq -t T => 1 has no command "queryCq"
        updateTopic -h => 0 --writeQueueNums
        "#,
    );
}

#[test]
fn an_export_has_only_the_topics_and_groups_of_applications() {
    let world = AdminWorld::new("");
    world.check(
        r#"
        updateTopic -c DefaultCluster -t T -r 2 -w 2 => 0 success
        updateSubGroup -c DefaultCluster -g G => 0 success
        updateTopic -b B -t %RETRY%G -r 1 -w 1 => 0 success
        exportMetadata -c DefaultCluster -f out => 0 export out/metadata.json success
        exportMetadata -b B -f out -t -s => 0 export out/topic.json success
        "#,
    );
    let names = |file: &str, table: &str| {
        let text = fs::read(world.home.0.path().join("out").join(file)).unwrap();
        let file: serde_json::Value = serde_json::from_slice(&text).unwrap();
        let names = file[table].as_object().into_iter().flatten();
        Vec::from_iter(names.map(|it| it.0.clone())).join(" ")
    };
    assert_eq!(names("metadata.json", "topicConfigTable"), "T");
    assert_eq!(names("metadata.json", "subscriptionGroupTable"), "G");
    assert_eq!(names("topic.json", "topicConfigTable"), "%RETRY%G T");
    assert_eq!(names("topic.json", "subscriptionGroupTable"), "");
}

#[test]
fn requests_are_signed_with_the_keys_of_tools_yml() {
    let world = AdminWorld::new(
        "[[users]]\nname = 'ann'\nsecret_key = 'open sesame'\npassword = 'a password'\ntags = ['administrator']",
    );
    world.check("updateTopic -c DefaultCluster -t T => 1 CODE: 16");
    for (secret, expected) in [("wrong", "1 CODE: 16"), ("'open sesame'", "0 success")] {
        let keys = format!("accessKey: ann\nsecretKey: {secret}\n");
        world.home.write("conf/tools.yml", &keys);
        world.check(&format!("updateTopic -c DefaultCluster -t T => {expected}"));
    }
    world.check("sendMessage -t T -p hello => 0 SEND_OK");
}

#[test]
fn users_entries_and_accounts_are_managed() {
    AdminWorld::new("").check(
        r#"
        createUser -c DefaultCluster -u shop -p sesame => 0 create user to B success.
        createUser -b B -u shop -p other -t Normal => 1 CODE: 16 DESC: The user is existed
        updateUser -b B -u shop -s disable => 0 update user to B success.
        getUser -b B -u shop => 0 #UserName #Password #UserType #UserStatus shop null Normal disable
        listUser -c DefaultCluster -f sho => 0 shop null Normal disable get user from B success.
        createAcl -b B -s User:shop -r Topic:a,Group:g* -a Pub,Sub -d Allow => 0 create acl to B success.
        updateAcl -b B -s User:shop -r Topic:a -a Pub -i 10.0.0.0/8 -d Deny => 0 update acl to B success.
        getAcl -b B -s User:shop => 0 #Decision User:shop Custom Topic:a [Pub] [10.0.0.0/8] Deny User:shop
        deleteAcl -b B -s User:shop -r Topic:a => 0 delete acl to B success.
        listAcl -c DefaultCluster -s shop => 0 #Decision User:shop Custom Group:g* [Pub, Sub] null Allow
        deleteUser -b B -u shop => 0 delete user to B success.
        getAcl -b B -s User:shop => 1 The subject is not exist.
        updateAclConfig -c DefaultCluster -a the-shop -s sesame7 -w 10.0.*.* -t a=PUB,b=SUB => 0 config to B success.
        updateGlobalWhiteAddr -b B -g 10.1.*.*,10.2.0.{1,2} => 0 update global white remote addresses to B success.
        getAclConfig -b B => 0 [10.1.*.*, 10.2.0.{1,2}] accounts: accessKey : the-shop secretKey : white
        clusterAclConfigVersion -c DefaultCluster => 0 #AclLastUpdateTime DefaultCluster broker-a B users
        deleteAccessConfig -b B -a the-shop => 0 from B success. account's accesskey is:the-shop
        deleteAclConfig -b B -a the-shop => 1 CODE: 210
        "#,
    );
}
