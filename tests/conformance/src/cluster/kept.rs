//! The users, policies and messages that an operator has added, and that no fault may take.

use super::nodes::TestCluster;

/// The messages would expire if one node's wrong clock moved the cluster's time.
const TTL: &str = "x-message-ttl=864000000";

#[derive(Default)]
pub struct KeptObjects {
    /// Each attempt has a new name, since one that has failed may still take effect.
    attempts: u32,
    /// The names of a user, a policy and a message that were all confirmed.
    names: Vec<String>,
}

impl KeptObjects {
    /// Adds one of each. Returns the body of the message, which nothing else in the log contains.
    pub fn add(&mut self, cluster: &mut TestCluster) -> Result<String, String> {
        if self.names.is_empty() {
            cluster.operate(&["queue", "declare", "kept", "--argument", TTL])?;
        }
        let name = cluster.wait("a user, a policy and a message are confirmed", |cluster| {
            self.attempts += 1;
            let name = format!("kept-{}", self.attempts);
            cluster.at_leader(&["user", "add", &name, "--no-password"])?;
            cluster.at_leader(&["policy", "set", &name, "^nothing$", r#"{"max-length": 1}"#])?;
            cluster.at_leader(&["send", "queue://kept", "--body", &body(&name)])?;
            Ok(name)
        })?;
        self.names.push(name.clone());
        Ok(body(&name))
    }

    /// The first answers of a leader must have everything.
    pub fn check(&self, cluster: &mut TestCluster) -> Result<(), String> {
        if self.names.is_empty() {
            return Ok(());
        }
        let limit = self.attempts.to_string();
        let users = cluster.operate(&["list", "users", "--json"])?;
        let policies = cluster.operate(&["list", "policies", "--json"])?;
        let messages = cluster.operate(&["queue", "peek", "kept", "--json", "--limit", &limit])?;
        self.find_in(&users, &policies, &messages)
    }

    fn find_in(&self, users: &str, policies: &str, messages: &str) -> Result<(), String> {
        for name in &self.names {
            for (kind, json, text) in [
                ("user", users, name),
                ("policy", policies, name),
                ("message", messages, &body(name)),
            ] {
                if !json.contains(&format!("\"{text}\"")) {
                    return Err(format!("the {kind} \"{text}\" was confirmed and is lost"));
                }
            }
        }
        Ok(())
    }
}

fn body(name: &str) -> String {
    format!("the body of {name}.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_loss_is_found() {
        let kept = KeptObjects {
            attempts: 10,
            names: vec!["kept-1".into()],
        };
        let (name, other, message) = (
            r#"["kept-1"]"#,
            r#"["kept-10"]"#,
            r#"["the body of kept-1."]"#,
        );
        assert_eq!(kept.find_in(name, name, message), Ok(()));
        for (found, kind) in [
            (kept.find_in(other, name, message), "the user"),
            (kept.find_in(name, other, message), "the policy"),
            (kept.find_in(name, name, "[]"), "the message"),
        ] {
            assert!(
                found.is_err_and(|reason| reason.starts_with(kind)),
                "{kind}"
            );
        }
    }
}
