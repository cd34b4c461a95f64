//! A move or a deletion meets only the messages that were counted, and a copy equals its original.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use serde_json::{Value, json};
use support::Rng;

use crate::bridges::add_user;
use crate::control::done;
use crate::http::{GUEST, Reply, call, start};

const DECLARE: &str = "queue declare from --argument x-max-priority=3";

fn post(api: SocketAddr, action: &str, body: &Value) -> Reply {
    let path = format!("/troika/messages/%2F/from/{action}");
    call(api, GUEST, "POST", &path, &body.to_string())
}

fn rows(api: SocketAddr, queue: &str) -> Vec<Value> {
    let path = format!("/troika/messages/%2F/{queue}?limit=1000");
    serde_json::from_value(call(api, GUEST, "GET", &path, "").json()).unwrap()
}

fn number(row: &Value) -> u64 {
    row["payload"].as_str().unwrap().parse().unwrap()
}

/// The numbers of the messages that each queue must have.
#[derive(Default)]
struct Model {
    from: BTreeSet<u64>,
    to: BTreeSet<u64>,
    sent: u64,
}

impl Model {
    fn publish_some(&mut self, api: SocketAddr, rng: &mut Rng) {
        for _ in 0..rng.below(5) {
            self.sent += 1;
            let headers = json!({ "odd": self.sent % 2 });
            let message = json!({
                "routing_key": "from",
                "payload": self.sent.to_string(),
                "payload_encoding": "string",
                "properties": { "delivery_mode": 2, "priority": rng.below(4), "headers": headers },
            });
            let path = "/exchanges/%2F/amq.default/publish";
            let sent = call(api, GUEST, "POST", path, &message.to_string());
            assert_eq!(sent.json()["routed"], true, "{}", sent.body);
            self.from.insert(self.sent);
        }
    }

    /// A selection, and the messages that it means.
    fn select(&self, api: SocketAddr, rng: &mut Rng) -> (Value, BTreeSet<u64>) {
        match rng.below(4) {
            0 => (json!({}), self.from.clone()),
            1 => {
                let odd = self.from.iter().copied().filter(|number| number % 2 == 1);
                (json!({ "selector": "odd = 1" }), odd.collect())
            }
            _ => {
                let mut chosen = rows(api, "from");
                chosen.retain(|_| rng.one_in(3));
                let ids = Vec::from_iter(chosen.iter().map(|row| &row["id"]));
                (json!({ "rows": ids }), chosen.iter().map(number).collect())
            }
        }
    }
}

#[test]
fn only_counted_messages_are_moved_or_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, mut api) = start(dir);
    done(dir, DECLARE);
    done(dir, "queue declare to");
    let (mut model, mut rng) = (Model::default(), Rng::new(1));
    for round in 0..30 {
        model.publish_some(api, &mut rng);
        let (mut selection, meant) = model.select(api, &mut rng);
        let counted = post(api, "count", &json!({ "selection": selection })).json();
        assert_eq!(counted["messages"], meant.len(), "{round}: {selection}");
        selection["as_of"] = counted["as_of"].clone();
        let (is_move, limit) = (rng.one_in(2), rng.between(1, 6));
        let action = if is_move { "move" } else { "delete" };
        let mut taken = 0;
        loop {
            model.publish_some(api, &mut rng);
            let to = is_move.then_some("to");
            let body = json!({ "selection": selection, "limit": limit, "to": to });
            let outcome = post(api, action, &body).json();
            let messages = outcome["messages"].as_u64().unwrap();
            taken += messages;
            if round == 15 {
                server.process.kill();
                (server, api) = start(dir);
            }
            if messages < limit {
                break;
            }
            // A request whose answer was lost is repeated without it.
            if rng.one_in(2) {
                selection["after"] = outcome["after"].clone();
            }
        }
        assert_eq!(taken, meant.len() as u64, "{round}: {selection}");
        model.from.retain(|number| !meant.contains(number));
        model.to.extend(meant.into_iter().filter(|_| is_move));
        for (queue, expected) in [("from", &model.from), ("to", &model.to)] {
            let mut found = Vec::from_iter(rows(api, queue).iter().map(number));
            found.sort_unstable();
            assert!(found.iter().eq(expected), "{round}: {queue} has {found:?}");
        }
    }

    let as_of = post(api, "count", &json!({})).json()["as_of"].clone();
    done(dir, "queue delete from");
    done(dir, DECLARE);
    done(dir, "send queue://from --body 1");
    for as_of in [as_of, json!("yesterday")] {
        let refused = post(api, "delete", &json!({ "selection": { "as_of": as_of } }));
        assert!(refused.status >= 400, "{}", refused.body);
    }
    assert_eq!(rows(api, "from").len(), 1);
    server.process.end();
}

#[test]
fn a_copy_needs_the_rights_to_read_and_to_send() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    done(dir, "queue declare from");
    done(dir, "binding add amq.topic from --key #");
    let typed = "-H a=1.10 -H b=1e5 -H c=12345678901234567890123 -H d=7 -H e=1.5";
    done(dir, &format!("send amq.topic k --body 1 {typed}"));
    let resend = |login: &str, row: &str| {
        let path = format!("/troika/messages/%2F/from/resend/{row}");
        call(api, login, "POST", &path, "")
    };
    for (name, pattern) in [("reader", "^from"), ("writer", "^amq")] {
        let login = add_user(api, name, "management", pattern);
        let refused = resend(&login, "@0");
        assert_eq!(refused.status, 401, "{name}: {}", refused.body);
    }
    let login = add_user(api, "both", "management", ".*");
    assert!(resend(&login, "@1").body.contains("no longer"));
    assert_eq!(resend(&login, "@0").json()["queue_count"], 1);
    let keys = r#"{"exchange": "amq.topic", "write": "^other$", "read": ".*"}"#;
    call(api, GUEST, "PUT", "/topic-permissions/%2F/both", keys);
    assert_eq!(resend(&login, "@0").status, 401);

    let found = rows(api, "from");
    assert_eq!(found.len(), 2);
    let long = "12345678901234567890123";
    let headers = json!({ "a": "1.10", "b": "1e5", "c": long, "d": 7, "e": 1.5 });
    assert_eq!(found[0]["properties"]["headers"], headers);
    for field in ["exchange", "routing_key", "properties", "payload"] {
        assert_eq!(found[0][field], found[1][field], "{field}");
    }
    server.process.end();
}
