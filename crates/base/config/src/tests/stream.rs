//! Reading the section `[stream]`.

use crate::ServerConfig;

fn parse(text: &str) -> Result<ServerConfig, String> {
    ServerConfig::parse("troika.toml".as_ref(), text, [], []).map_err(|it| it.to_string())
}

#[test]
fn mistakes_are_named() {
    for (text, expected) in [
        ("advertised_host = 'a:5552'", "without a port"),
        ("advertised_tls_host = ''", "a host name"),
        ("advertised_port = 0", "must be from 1 to 65535"),
        ("frame_max = 100", "stream.frame_max must be from 8192"),
        ("heartbeat = '1s'", "must be a whole number"),
    ] {
        let found = parse(&format!("[stream]\n{text}")).unwrap_err();
        assert!(found.contains(expected), "{found}");
    }
}

#[test]
fn the_default_ports_give_way_and_follow_the_demand_for_tls() {
    let tls = "tls.certificate = 'a.pem'\n";
    for (text, expected) in [
        ("", "5552"),
        ("listeners.amqp = 5673", ""),
        ("listeners.management = 5552", ""),
        ("rocketmq.name_server_only = true", ""),
        (tls, "5552 5551!"),
        (
            &format!("{tls}listeners.tls_required = 'amqp'"),
            "5552! 5551!",
        ),
    ] {
        let config = parse(text).unwrap().listeners;
        let open = config.open().filter(|(name, _)| name.is_of_streams());
        let words = open.map(|(name, port)| {
            assert!(config.may_be_skipped(name), "{text}");
            format!("{port}{}", config.tls_mode(name).map_or("", |_| "!"))
        });
        assert_eq!(Vec::from_iter(words).join(" "), expected, "{text}");
    }
}
