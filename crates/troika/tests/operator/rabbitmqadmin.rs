//! `troika rabbitmqadmin` runs the commands in `rabbitmqadmin.txt`, which has the format of `rabbitmqctl.txt`.

use std::fs;

use crate::http;
use crate::rabbitmqctl::answer_of;

#[test]
fn every_argument_has_its_effect_or_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = http::start(dir);
    let settings = format!(
        "[default]\nhostname = {}\nport = {}\n",
        api.ip(),
        api.port()
    );
    let others = "[ann]\nusername = ann\npassword = sesame\n[tls]\nssl = True\n";
    fs::write(dir.join("conf"), settings + others).unwrap();
    let file = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/operator/rabbitmqadmin.txt"
    );
    let mut differences = String::new();
    for entry in fs::read_to_string(file).unwrap().split("$ ").skip(1) {
        let (command, expected) = entry.split_once('\n').unwrap();
        let words = command.replace("PORT", &api.port().to_string());
        let found = answer_of(dir, &format!("rabbitmqadmin -c conf {words}")).join("\n");
        if found != expected.trim_end() {
            differences += &format!("$ {command}\n{found}\n");
        }
    }
    assert!(differences.is_empty(), "these differ:\n{differences}");
    answer_of(
        dir,
        "rabbitmqadmin -c conf users declare --name hashed --password a --hashing-algorithm sha-512",
    );
    let user = http::call(api, http::GUEST, "GET", "/users/hashed", "").json();
    assert_eq!(user["hashing_algorithm"], "rabbit_password_hashing_sha512");
}
