//! A follower passes requests of the HTTP API, Jolokia, the console and the command line to the leader.

mod members;
mod sessions;

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;

use rustix::process::Signal;
use serde_json::{Value, json};
use socket2::{Domain, Socket, Type};

use crate::console::browse;
use crate::control::warnings;
use crate::http::{GUEST, call, send};
use crate::server::OperatorProcess;
use crate::timelines::outline;

use members::{SeenMember, ThreeMembers, expect, require, soon};

/// `ann:secret`
const ANN: &str = "YW5uOnNlY3JldA==";

fn count(list: &Value) -> usize {
    list.as_array().map_or(0, Vec::len)
}

/// The whole response to a request from this address.
fn send_from(client: [u8; 4], api: SocketAddr, request: &str) -> String {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.bind(&SocketAddr::from((client, 0)).into()).unwrap();
    socket.connect(&api.into()).unwrap();
    let (mut socket, mut response) = (TcpStream::from(socket), String::new());
    socket.write_all(request.as_bytes()).unwrap();
    socket.read_to_string(&mut response).unwrap();
    response
}

#[test]
fn a_follower_answers_like_the_leader() {
    let members = ThreeMembers::start();
    let mut attempts = 0..;
    members.step(|leader, follower| changes(leader, follower, attempts.next().unwrap()));
    members.step(clients);
    members.step(|_, follower| remote_and_streaming(follower));
    members.step(nodes_and_replicas);
    members.step(own_state);
    members.step(scope_of_answers);
    members.step(large_bodies);
    members.step(|leader, follower| {
        let refusal = follower.refusal("cluster apply-config")?;
        require!(
            refusal.contains(&leader.name) && refusal.contains("this node's file"),
            refusal
        );
        let refusal = follower.refusal("cluster forget nobody")?;
        require!(refusal.contains("nobody"), refusal);
        follower.run(&format!("cluster lead {}", follower.name))?;
        soon(|| {
            let cluster = leader.json("cluster status --json")?;
            require!(cluster["leader"] == follower.name, cluster);
            Ok(())
        })
    });
}

#[test]
fn a_timeline_and_the_changes_have_those_of_the_former_leader() {
    let mut members = ThreeMembers::start();
    let mut attempts = 0..;
    members.step(|_, follower| {
        let name = format!("watched-{}", attempts.next().unwrap());
        follower.run(r#"policy set watched ^watched {"timeline":true}"#)?;
        follower.run(&format!("queue declare {name}"))?;
        follower.run(&format!("send queue://{name} --body a"))?;
        let tells = |expected: &str| {
            let found = follower.get(&format!("/troika/timelines?id={name}"))?;
            let steps = outline(&found["timelines"][0]).replace(&name, "q");
            require!(steps == expected && count(&found["timelines"]) == 1, found);
            Ok(())
        };
        tells("published, routed q, stored q")?;
        follower.run(&format!("cluster lead {}", follower.name))?;
        soon(|| tells("published, routed q, stored q, (lead_ended)"))?;
        let get = r#"{"ackmode": "ack_requeue_false", "count": 1, "encoding": "auto"}"#;
        soon(|| follower.api(&format!("POST /queues/%2F/{name}/get"), get, 200))?;
        tells("published, routed q, stored q, delivered q, acknowledged q, (election)")
    });
    let recorder = members.until_roles(|leader, follower| {
        let at_leader = leader.get("/troika/changes")?;
        let listed = follower.json("changes --limit 1000 --json")?;
        require!(count(&at_leader) == count(&listed), listed);
        let mut rows = listed.as_array().unwrap().iter();
        let policy = rows.find(|row| row["action"] == "set policy");
        Ok(policy.ok_or("no policy")?["node"].clone())
    });
    let number = members.names.iter().position(|name| recorder == *name);
    members.signal(number.unwrap(), Signal::KILL);
    members.until_roles(|leader, follower| {
        let gap = format!("lacks the changes that node {}", recorder.as_str().unwrap());
        let reply = call(leader.at("management"), GUEST, "GET", "/troika/changes", "");
        require!(reply.head.contains(&gap), reply.head);
        let warned = warnings(&follower.dir, "changes");
        require!(warned.contains(&gap), warned);
        Ok(())
    });
}

/// Each is made once.
fn changes(leader: &SeenMember, follower: &SeenMember, attempt: u32) -> Result<(), String> {
    let queue = format!("orders-{attempt}");
    follower.api(
        &format!("PUT /queues/%2F/{queue}"),
        r#"{"durable":true}"#,
        201,
    )?;
    let message = json!({"routing_key": queue, "payload": "a", "payload_encoding": "string", "properties": {}});
    follower.api(
        "POST /exchanges/%2F/amq.default/publish",
        &message.to_string(),
        200,
    )?;
    follower.run(&format!("send queue://{queue} --body b"))?;
    let path = format!("/message/{queue}?type=queue");
    expect(
        call(follower.at("activemq_api"), GUEST, "POST", &path, "c"),
        200,
    )?;
    for member in [leader, follower] {
        let row = member.get(&format!("/queues/%2F/{queue}"))?;
        require!(row["messages"] == 3 && row["node"] == leader.rabbit(), row);
        let listed = member.run("rabbitmqctl list_queues")?;
        require!(listed.contains(&format!("{queue}\t3")), listed);
    }
    let (missing, at_leader) = (
        follower.refusal("queue purge none")?,
        leader.refusal("queue purge none")?,
    );
    require!(missing == at_leader, missing);
    follower.api("GET /queues/%2F/none", "", 404)?;
    follower.api("PATCH /queues", "", 405)?;
    let head = call(follower.at("management"), GUEST, "HEAD", "/queues", "");
    require!(
        head.body.is_empty() && head.header("content-length") != Some("0"),
        head.head
    );
    let lines = follower.api("POST /troika/control", r#"{"list":{"what":"queues"}}"#, 200)?;
    require!(lines.to_string().contains(&queue), lines);
    // The status does not wait for a slow leader, and then has only the follower's own figures.
    soon(|| {
        let status = follower.json("status --json")?;
        require!(
            status["queues"] != 0 && status["process"] != leader.status["process"],
            status
        );
        require!(status["cluster"]["members_seen_by"] == leader.name, status);
        Ok(())
    })?;
    let report = follower.get("/troika/report")?;
    require!(report["queues"].to_string().contains(&queue), report);
    Ok(())
}

fn remote_and_streaming(follower: &SeenMember) -> Result<(), String> {
    let api = follower.at("management");
    let profile = format!("[b]\nurl = \"http://{api}\"\nuser = \"guest\"\npassword = \"guest\"");
    fs::write(follower.dir.join("profiles.toml"), profile).unwrap();
    let command = |words: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
        command.current_dir(&follower.dir).args(words.split(' '));
        command.env("TROIKA_PROFILES", "profiles.toml");
        command
    };
    let status = command("status --json --profile b")
        .output()
        .unwrap()
        .stdout;
    let status: Value = serde_json::from_slice(&status).unwrap_or_default();
    require!(status["process"] == follower.status["process"], status);
    follower.run("queue declare traced")?;
    let file = follower.dir.join("traced");
    let mut trace = command("trace --follow --data-dir data");
    let _trace = OperatorProcess::start(trace.stdout(File::create(&file).unwrap()));
    soon(|| {
        command("send queue://traced --body passing --profile b")
            .output()
            .unwrap();
        let traced = fs::read_to_string(&file).unwrap();
        require!(traced.contains("passing"), traced);
        Ok(())
    })
}

/// The leader sees the real client.
fn clients(leader: &SeenMember, follower: &SeenMember) -> Result<(), String> {
    let api = follower.at("management");
    let request = |line: &str, host: &str, body: &str| {
        format!(
            "{line} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\nAuthorization: Basic {GUEST}\r\n\
             Content-Length: {}\r\n\r\n{body}",
            body.len()
        )
    };
    expect(call(api, ANN, "GET", "/queues", ""), 401)?;
    expect(call(api, ANN, "GET", "/troika/log", ""), 401)?;
    let stranger = browse(api, "GET /api/queues", &[]);
    require!(stranger.header("www-authenticate").is_some(), stranger.head);
    for path in ["GET /api/queues", "GET /api/troika/settings"] {
        let refusal = expect(
            send(api, request(path, "other.example", "").as_bytes()),
            401,
        )?;
        require!(
            refusal["reason"] == "User can only log in via localhost",
            refusal
        );
    }
    let by_command = r#"{"change":{"set-vhost":{"name":"by-command"}}}"#;
    for (client, name, line, body) in [
        (7, "by-route", "PUT /api/vhosts/by-route", ""),
        (8, "by-command", "POST /api/troika/control", by_command),
    ] {
        follower
            .run(&format!("rabbitmqctl delete_vhost {name}"))
            .ok();
        let response = send_from([127, 0, 0, client], api, &request(line, "localhost", body));
        let changes = leader.get("/troika/changes")?;
        let mut lines = changes.as_array().unwrap().iter().map(Value::to_string);
        let words = [name, "guest", &format!("127.0.0.{client}")];
        let is_recorded = lines.any(|line| words.iter().all(|word| line.contains(word)));
        require!(is_recorded, format!("{response}\n{changes}"));
    }
    Ok(())
}

fn nodes_and_replicas(leader: &SeenMember, follower: &SeenMember) -> Result<(), String> {
    let is_measured = |node: &Value| node["running"] == true && node["mem_used"].as_u64() > Some(0);
    soon(|| {
        let nodes = follower.get("/nodes")?;
        require!(
            count(&nodes) == 3 && nodes.as_array().unwrap().iter().all(is_measured),
            nodes
        );
        Ok(())
    })?;
    for member in [leader, follower] {
        let node = follower.get(&format!("/nodes/{}", member.rabbit()))?;
        require!(
            node["os_pid"] == member.status["process"].to_string().as_str(),
            node
        );
        follower.get(&format!("/nodes/{}/memory", member.rabbit()))?;
        leader.get(&format!("/healthchecks/node/{}", member.rabbit()))?;
        let overview = member.get("/overview")?;
        require!(
            overview["node"] == member.rabbit() && count(&overview["contexts"]) >= 3,
            overview
        );
        let is_slave = member.jolokia("/Slave")?;
        require!(is_slave == (member.number == follower.number), is_slave);
        for check in [
            "node-is-quorum-critical",
            "node-is-mirror-sync-critical",
            "reached-target-cluster-size",
        ] {
            member.get(&format!("/health/checks/{check}"))?;
        }
    }
    follower.api("GET /nodes/rabbit@nowhere", "", 404)?;
    follower.api("GET /healthchecks/node/rabbit@nowhere", "", 503)?;
    follower.api("GET /aliveness-test/none", "", 404)?;
    let vhost = follower.get("/vhosts/%2F")?;
    require!(
        vhost["cluster_state"][follower.rabbit()] == "running",
        vhost
    );

    follower.run(r#"rabbitmqctl set_policy ha ^ha {"ha-mode":"all"}"#)?;
    follower.run("queue declare ha")?;
    follower.run("queue declare plain")?;
    let quorum = json!({"durable": true, "node": follower.rabbit(), "arguments": {"x-queue-type": "quorum"}});
    follower
        .api("PUT /queues/%2F/quorum", &quorum.to_string(), 201)
        .ok();
    let [ha, plain, quorum] =
        ["ha", "plain", "quorum"].map(|name| follower.get(&format!("/queues/%2F/{name}")));
    let (ha, plain, quorum) = (ha?, plain?, quorum?);
    require!(
        count(&ha["slave_nodes"]) == 2 && ha["synchronised_slave_nodes"] == ha["slave_nodes"],
        ha
    );
    require!(
        !ha["slave_nodes"].to_string().contains(&leader.rabbit()) && ha["slave_pids"].is_null(),
        ha
    );
    require!(plain["slave_nodes"].is_null(), plain);
    require!(
        count(&quorum["members"]) == 3 && count(&quorum["online"]) == 3,
        quorum
    );
    let listed = follower
        .run("rabbitmqctl list_queues name pid slave_pids synchronised_slave_pids members")?;
    let mentions = |queue: &str| {
        let line = listed
            .lines()
            .find(|line| line.starts_with(&format!("{queue}\t")));
        line.unwrap_or_default().matches(&follower.rabbit()).count()
    };
    require!(["ha", "plain", "quorum"].map(mentions) == [2, 0, 1], listed);
    let policies =
        follower.run("rabbitmq-diagnostics list_policies_with_classic_queue_mirroring")?;
    require!(policies.contains("/\tha"), policies);
    Ok(())
}

/// An answer covers the cluster, or says that it covers one node.
fn scope_of_answers(_: &SeenMember, follower: &SeenMember) -> Result<(), String> {
    let status = follower.run("status")?;
    require!(status.contains("\nconnections: "), status);
    for words in [
        "log",
        "damage show",
        "disk",
        "list settings",
        "list certificates",
    ] {
        let note = warnings(&follower.dir, words);
        require!(note.contains(&format!("of node {};", follower.name)), note);
    }
    for route in ["log", "damage", "disk", "settings", "certificates"] {
        let reply = call(
            follower.at("management"),
            GUEST,
            "GET",
            &format!("/troika/{route}"),
            "",
        );
        require!(
            reply
                .head
                .contains(&format!("of node {}", follower.rabbit())),
            reply.head
        );
    }
    let page = send(follower.at("metrics"), b"GET /metrics HTTP/1.0\r\n\r\n");
    require!(
        page.body.starts_with("# This node does not lead."),
        page.body
    );
    Ok(())
}

/// What is about one node stays there.
fn own_state(leader: &SeenMember, follower: &SeenMember) -> Result<(), String> {
    follower.run("rabbitmqctl set_vm_memory_high_watermark absolute 1")?;
    let raised = || {
        let own = follower.api("GET /health/checks/local-alarms", "", 503)?;
        require!(
            own["alarms"] == json!([{"node": follower.rabbit(), "resource": "memory"}]),
            own
        );
        follower.refusal("rabbitmq-diagnostics check_local_alarms")?;
        leader.run("rabbitmq-diagnostics check_local_alarms")?;
        leader.get("/health/checks/local-alarms")?;
        leader.api("GET /health/checks/alarms", "", 503)
    };
    let found = soon(raised);
    follower.run("rabbitmqctl set_vm_memory_high_watermark absolute 100GB")?;
    found?;

    follower.run("rabbitmqctl suspend_listeners")?;
    let port =
        |member: &SeenMember| format!("/health/checks/port-listener/{}", member.at("amqp").port());
    let suspended = || {
        for path in [
            "/aliveness-test/%2F",
            "/health/checks/is-in-service",
            "/healthchecks/node",
        ] {
            follower.api(&format!("GET {path}"), "", 503)?;
            leader.get(path)?;
        }
        follower.api(&format!("GET {}", port(follower)), "", 503)?;
        leader.get(&port(leader))
    };
    let found = suspended();
    follower.run("rabbitmqctl resume_listeners")?;
    found.map(drop)
}

fn large_bodies(leader: &SeenMember, follower: &SeenMember) -> Result<(), String> {
    let padding = "x".repeat(200);
    let queue = |number| {
        let name = format!("{padding}-{number}");
        json!({"name": name, "vhost": "big", "durable": true, "auto_delete": false})
    };
    let queues: Vec<_> = (0..600).map(queue).collect();
    let definitions = json!({"vhosts": [{"name": "big"}], "queues": queues}).to_string();
    let api = follower.at("management");
    let head = |login: &str, length: &str| {
        format!(
            "POST /api/definitions HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\
             Authorization: Basic {login}\r\n{length}\r\n\r\n"
        )
    };
    let chunks = definitions.as_bytes().chunks(10_000);
    let chunks: String = chunks
        .map(|it| format!("{:x}\r\n{}\r\n", it.len(), str::from_utf8(it).unwrap()))
        .collect();
    let chunked = head(GUEST, "Transfer-Encoding: chunked") + &chunks + "0\r\n\r\n";
    expect(send(api, chunked.as_bytes()), 204)?;
    follower.api("POST /definitions", &definitions, 204)?;
    for (login, status) in [(GUEST, 400), (ANN, 401)] {
        // The body is refused before it is sent.
        expect(
            send(api, head(login, "Content-Length: 50000000").as_bytes()),
            status,
        )?;
    }
    let exported = follower.get("/definitions/big")?;
    require!(
        count(&exported["queues"]) == 600 && exported == leader.get("/definitions/big")?,
        exported
    );
    let words = "rabbitmqctl list_queues -s -p big";
    let listed = follower.run(words)?;
    require!(
        listed.lines().count() == 600 && listed == leader.run(words)?,
        listed
    );
    Ok(())
}

#[test]
fn a_request_ends_with_its_lead_and_a_session_outlasts_it() {
    let mut members = ThreeMembers::start();
    let (own, api, session) = members.step(|_, follower| {
        let ann = r#"{"password":"secret","tags":"administrator"}"#;
        follower.api("PUT /users/ann", ann, 201).ok();
        let api = follower.at("management");
        let reply = browse(
            api,
            "POST /api/troika/session",
            &[&format!("Authorization: Basic {ANN}")],
        );
        let cookie = reply
            .header("set-cookie")
            .and_then(|text| text.split(';').next());
        let cookie = format!("Cookie: {}", cookie.unwrap_or_default());
        let token = expect(reply, 200)?["token"]
            .as_str()
            .map(|token| format!("X-Troika-Token: {token}"));
        Ok((follower.number, api, [cookie, token.unwrap()]))
    });
    let [cookie, token] = session.each_ref().map(String::as_str);
    let page = |request: &str, status| expect(browse(api, request, &[cookie, token]), status);
    let leader_is_other = |members: &ThreeMembers| {
        members.until_roles(|leader, follower| {
            if leader.number == own {
                leader.run(&format!("cluster lead {}", follower.name))?;
            }
            require!(leader.number != own, "it leads");
            page("GET /api/queues", 200).map(|_| leader.number)
        })
    };
    members.step(|leader, follower| {
        let other = if leader.number == own {
            follower
        } else {
            leader
        };
        expect(
            browse(other.at("management"), "GET /api/queues", &[cookie, token]),
            200,
        )?;
        expect(browse(api, "PUT /api/vhosts/page", &[cookie]), 403)
    });

    // The leader hangs. The request finds the link that the last one has left.
    let hanging = loop {
        let leader = leader_is_other(&members);
        members.signal(leader, Signal::STOP);
        let reply = browse(api, "PUT /api/vhosts/page", &[cookie, token]);
        if reply.status == 503 && reply.body.contains("may or may not") {
            break leader;
        }
        assert!(reply.status < 300 || reply.status == 503, "{}", reply.body);
        members.signal(leader, Signal::CONT);
    };
    let absent = members.names[hanging].clone();
    members.until_roles(|_, follower| {
        let nodes = follower.get("/nodes")?;
        let stopped = nodes
            .as_array()
            .unwrap()
            .iter()
            .filter(|node| node["running"] == false);
        require!(stopped.count() == 1, nodes);
        Ok(())
    });
    members.step(|leader, follower| {
        page("PUT /api/vhosts/next", 201).or_else(|_| page("PUT /api/vhosts/next", 204))?;
        let vhost = follower.get("/vhosts/%2F")?;
        require!(
            vhost["cluster_state"].to_string().contains("nodedown"),
            vhost
        );
        let health = follower.jolokia(",service=Health/CurrentStatus")?;
        require!(health.to_string().contains(&absent), health);
        for member in [leader, follower] {
            member.api("GET /health/checks/node-is-quorum-critical", "", 503)?;
            member.refusal("rabbitmq-queues check_if_node_is_quorum_critical")?;
            member.run("rabbitmq-diagnostics check_virtual_hosts")?;
        }
        Ok(())
    });

    // Without a leader, the session sees only the state of its node.
    let last = members
        .awake
        .iter()
        .copied()
        .find(|other| *other != own)
        .unwrap();
    members.signal(last, Signal::KILL);
    members.until(|| {
        let cluster = page("GET /api/troika/cluster", 200)?;
        require!(
            cluster["leader"].is_null() && cluster["name"] == members.names[own],
            cluster
        );
        let login = page("GET /api/troika/session", 200)?;
        require!(login["user"]["name"] == "ann", login);
        let refusal = page("GET /api/queues", 503)?;
        require!(refusal.to_string().contains("knows no leader"), refusal);
        page("GET /api/troika/settings", 200)?;
        expect(browse(api, "GET /api/troika/cluster", &[]), 503)?;
        let alone = members.member(own)?;
        alone.api("GET /nodes", "", 503)?;
        let status = crate::control::troika(&alone.dir, "rabbitmqctl status");
        let warning = String::from_utf8_lossy(&status.stderr).into_owned();
        require!(warning.contains("the totals are unknown"), warning);
        for check in [
            "check_virtual_hosts",
            "check_for_quorum_queues_without_an_elected_leader .",
        ] {
            let refusal = alone.refusal(&format!("rabbitmq-diagnostics {check}"))?;
            require!(refusal.contains("knows no leader"), refusal);
        }
        Ok(())
    });

    // The leader checks the user of a session.
    members.signal(hanging, Signal::CONT);
    leader_is_other(&members);
    members.step(|leader, _| leader.run("rabbitmqctl set_user_tags ann management"));
    members.until(|| page("GET /api/users", 401).and(page("GET /api/queues", 200)));
    members.step(|leader, _| leader.run("rabbitmqctl change_password ann other"));
    members.until(|| page("GET /api/queues", 401).and(page("GET /api/troika/cluster", 401)));
}
