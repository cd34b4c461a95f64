//! Reading the section `[rocketmq]`.

use std::path::Path;

use crate::ServerConfig;

fn parse(line: &str) -> Result<ServerConfig, String> {
    let text = format!("[rocketmq]\n{line}");
    ServerConfig::parse(Path::new("troika.toml"), &text, [], []).map_err(|it| it.to_string())
}

#[test]
fn a_wrong_value_is_named() {
    for (line, error) in [
        ("default_queues = 0", "default_queues must be from 1 to"),
        ("max_message_size = 16777216", "from 1 to 15728640"),
        ("transaction_check_interval_ms = 0", "must be from 100"),
        ("auto_create_topics = 1", "true or false"),
        ("delay_levels = '1s 5x'", "\"5x\" is no delay"),
        ("name_servers = 'ns1'", "a host and a port"),
        ("name_servers = 'a:1;b:2'", "a host and a port"),
        ("allowed_brokers = 'ns1'", "is not a network"),
        ("name_server_only = true\nname_servers = 'a:1'", "no broker"),
        ("default_queue = 1", "\"rocketmq.default_queues\"?"),
    ] {
        let found = parse(line).unwrap_err();
        assert!(found.contains(error), "{found}");
    }
    let config = parse("name_servers = 'ns-1.example:9876, [fd00::1]:9876'").unwrap();
    assert_eq!(config.rocketmq.name_servers.len(), 2);
}
