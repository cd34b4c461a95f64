//! A server that starts with the files of RabbitMQ.

use std::fs;

use crate::default_passwords::{troika, works_remotely};
use crate::http::start;
use crate::server::{command, refusal};

#[test]
fn the_files_of_a_container_are_read_and_reported() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| fs::write(dir.path().join(name), text).unwrap();
    fs::create_dir(dir.path().join("definitions")).unwrap();
    write(
        "definitions/1.json",
        r#"{"queues": [{"vhost": "shop", "name": "orders"}]}"#,
    );
    write(
        "definitions/2.json",
        "\u{feff}{\"vhosts\": [{\"name\": \"shop\"}]}",
    );
    let conf = "loopback_users = none\r\nmanagement.load_definitions = definitions\r\nhipe_compile = false\r\n";
    write("rabbitmq.conf", conf);
    write("troika.toml", "rabbitmq.file = \"rabbitmq.conf\"");
    let (mut server, api) = start(dir.path());
    server.says("rabbitmq.conf:2: management.load_definitions is taken as definitions.file");
    server.says("rabbitmq.conf:3: hipe_compile is without effect");
    assert!(troika(dir.path(), "list queues --vhost shop").contains("orders"));
    assert!(works_remotely(api, "guest:guest") && !works_remotely(api, "admin:admin"));
    assert_eq!(
        troika(dir.path(), "import rabbitmq.conf"),
        "[access]\nremote_users = [\"guest\"]\n\n[definitions]\nfile = \"definitions\"\n\n\
         [listeners]\nstomp_dialect = \"rabbitmq\"\n\n\
         [mqtt]\ndefault_password = \"guest\"\ndefault_user = \"guest\"\ndots_separate = true\n\
         max_session_expiry = 86400\nssl_cert_login = false\n\n\
         [stomp]\ndefault_password = \"guest\"\ndefault_user = \"guest\"\nssl_cert_login = false\n\n"
    );
    server.process.end();
    write("rabbitmq.conf", "auth_backends.1 = amqp");
    let mut command = command(dir.path());
    command.args(["--config", "rabbitmq.conf"]);
    assert!(refusal(command).contains("rabbitmq.conf:1: auth_backends.1 is refused"));
}

#[test]
fn loaded_definitions_leave_no_guest_to_release() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| fs::write(dir.path().join(name), text).unwrap();
    write(
        "users.json",
        r#"{"users": [{"name": "app", "password": "sesame", "tags": "administrator"}]}"#,
    );
    write(
        "rabbitmq.conf",
        "loopback_users.guest = false\nload_definitions = users.json",
    );
    let imported = troika(dir.path(), "import rabbitmq.conf");
    for own in ["rabbitmq.file = \"rabbitmq.conf\"", &imported] {
        write("troika.toml", own);
        let (mut server, api) = start(dir.path());
        assert!(works_remotely(api, "app:sesame") && !works_remotely(api, "guest:guest"));
        server.process.end();
    }
}
