//! Reading the section `[mqtt]`.

use std::path::Path;

use crate::ServerConfig;

#[test]
fn mistakes_are_named() {
    for (text, expected) in [
        ("default_user = 'a'", "need each other"),
        ("vhost = ''", "must not be empty"),
        ("exchange = ''", "1 to 255 bytes"),
        ("prefetch = 0", "mqtt.prefetch must be from 1 to 65535"),
        ("max_session_expiry = 4294967296", "from 0 to 4294967295"),
        ("max_packet_size = 268435456", "from 128 to 268435455"),
        ("dots_separate = 1", "must be true or false"),
        ("login_timeout = '1s'", "must be a whole number"),
    ] {
        let text = format!("[mqtt]\n{text}");
        let found = ServerConfig::parse(Path::new("troika.toml"), &text, [], []).unwrap_err();
        assert!(found.to_string().contains(expected), "{found}");
    }
}
