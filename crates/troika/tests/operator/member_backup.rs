//! Backups of a cluster's members, and what is restored from them.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::backup::{numbers, shell, without_scrub};
use crate::control::{done, fails, troika, warnings};
use crate::server::{OperatorServer, free_address};
use crate::waiting::Polling;

pub struct BackedUpMember {
    pub dir: PathBuf,
    pub name: String,
    pub server: Option<OperatorServer>,
}

impl BackedUpMember {
    /// Null while the server opens its directory again.
    pub fn json(&self, words: &str) -> Value {
        let output = troika(&self.dir, &format!("{words} --json"));
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    }

    /// Only the leader does what needs a lead.
    pub fn does(&self, words: &str) -> bool {
        troika(&self.dir, words).status.success()
    }
}

/// Repeats the check, because a busy machine can cause an election at any time.
pub fn until<T>(members: &[BackedUpMember], mut check: impl FnMut() -> Option<T>) -> T {
    let polling = Polling::start();
    loop {
        if let Some(found) = check() {
            return found;
        }
        let servers = members.iter().filter_map(|member| member.server.as_ref());
        let logs = || Vec::from_iter(servers.map(OperatorServer::log)).join("\n");
        assert!(polling.pause(), "{}", logs());
    }
}

/// None of them runs yet.
pub fn three(root: &Path) -> [BackedUpMember; 3] {
    fs::write(root.join("secret"), "the secret of this test").unwrap();
    ["a", "b", "c"].map(|name| {
        fs::create_dir(root.join(name)).unwrap();
        BackedUpMember {
            dir: root.join(name),
            name: free_address().to_string(),
            server: None,
        }
    })
}

/// Returns the id of their cluster, once all vote.
pub fn start_all(members: &mut [BackedUpMember]) -> Value {
    let names: Vec<_> = members.iter().map(|member| &*member.name).collect();
    let nodes = names.join(",");
    for member in &mut *members {
        let flags = [
            ["--cluster-nodes", &nodes],
            ["--cluster-advertise", &member.name],
            ["--cluster-listen", &member.name],
            ["--cluster-secret-file", "../secret"],
        ];
        let server = OperatorServer::start(&member.dir, "log", flags.as_flattened());
        member.server = Some(server);
    }
    until(members, || {
        let status = members[0].json("cluster status");
        let rows = status["members"].as_array()?.iter();
        let voters = rows.filter(|row| row["is_voter"] == true).count();
        (voters == 3).then(|| status["cluster_id"].clone())
    })
}

/// The numbers of a single node that is restored from a backup. A send that was repeated counts once.
fn restored(backup: &Path) -> Vec<u64> {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    done(dir, &format!("restore {}", backup.display()));
    assert!(!dir.join("data/member").exists());
    let mut server = OperatorServer::start(dir, "log", &[]);
    server.ready();
    let mut found = numbers(dir);
    found.dedup();
    found
}

#[test]
fn any_member_makes_a_backup_that_starts_alone_or_founds_a_new_cluster() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let mut members = three(root);
    let first = start_all(&mut members);
    let on_leader = |members: &[BackedUpMember], words: &str| {
        until(members, || members.iter().find(|m| m.does(words)).map(drop))
    };
    on_leader(&members, "queue declare orders");
    let last_backup =
        |member: &BackedUpMember| member.json("status")["last_backup"]["completed_ms"].as_u64();
    let (mut confirmed, mut completed) = (Vec::new(), None);
    for (number, member) in (1..).zip(&members) {
        on_leader(&members, &format!("send queue://orders --body {number}"));
        confirmed.push(number);
        until(&members, || member.does("backup copy").then_some(()));
        assert!(!member.dir.join("copy/member").exists());
        assert_eq!(restored(&member.dir.join("copy")), confirmed);
        let archive = until(&members, || {
            let output = troika(&member.dir, "backup -");
            output.status.success().then_some(output.stdout)
        });
        fs::write(member.dir.join("copy.tar"), archive).unwrap();
        assert_eq!(restored(&member.dir.join("copy.tar")), confirmed);
        let before = completed;
        completed = until(&members, || {
            let times = members.each_ref().map(last_backup);
            (times[0] > before && times == [times[0]; 3]).then_some(times[0])
        });
    }

    let [a, b, c] = &mut members;
    (a.server, b.server) = (None, None);
    let refusal = fails(&c.dir, "backup alone", 1);
    assert!(refusal.contains("no leader answers"), "{refusal}");
    let warning = warnings(&c.dir, "backup alone --force");
    assert!(warning.contains("may lack confirmed"), "{warning}");
    assert_eq!(restored(&c.dir.join("alone")), confirmed);
    assert_eq!(last_backup(c), completed, "that one does not count");

    // A salvage makes a single node, too.
    let single = tempfile::tempdir_in(root).unwrap();
    done(single.path(), "restore ../c/copy.tar --salvage");
    assert_eq!(restored(&single.path().join("data")), confirmed);

    // The directory of a stopped member can be restored, too.
    c.server = None;
    assert_eq!(restored(&c.dir.join("data")), confirmed);

    done(&c.dir, "restore ../b/copy.tar --replace");
    assert!(c.dir.join("data/replaced/member").exists() && !c.dir.join("data/member").exists());
    for emptied in [a, b] {
        fs::remove_dir_all(emptied.dir.join("data")).unwrap();
    }
    assert_ne!(start_all(&mut members), first);
    let messages = until(&members, || {
        let mut answers = members.iter().map(|m| m.json("queue peek orders"));
        answers.find_map(|answer| answer.as_array().cloned())
    });
    let mut bodies: Vec<_> = messages.iter().map(|row| &row["payload"]).collect();
    bodies.dedup();
    assert_eq!(bodies, ["1", "2"]);
}

#[test]
fn a_damaged_member_names_the_others() {
    let root = tempfile::tempdir().unwrap();
    let mut members = three(root.path());
    members.iter().for_each(|it| without_scrub(&it.dir));
    start_all(&mut members);
    let [member, ..] = &members;
    for words in ["queue declare orders", "send queue://orders --body needle"] {
        until(&members, || member.does(words).then_some(()));
    }
    until(&members, || member.does("backup copy").then_some(()));
    shell(
        &member.dir,
        "for file in data/log/*.log; do printf x | dd of=$file conv=notrunc; done",
    );
    let refusal = until(&members, || {
        let said = fails(&member.dir, "backup damaged", 1);
        said.contains("is damaged").then_some(said)
    });
    assert!(refusal.ends_with("; back up another member\n"), "{refusal}");
    assert!(!refusal.contains("--repair"), "{refusal}");
}
