//! Tests of the listening sockets.

use config::OptionalPort;

use super::*;

fn config(bind: &[&str]) -> ListenersConfig {
    ListenersConfig {
        bind: bind.iter().map(|host| host.parse().unwrap()).collect(),
        amqp: 0,
        openwire: 0,
        nameserver: 0,
        remoting: 0,
        management: 0,
        metrics: 0,
        activemq_api: 0,
        ..ListenersConfig::default()
    }
}

#[test]
fn the_rows_of_the_listeners_name_all_protocols_and_no_others() {
    let names = ListenerName::ALL.map(|name| name.spec().protocol);
    // AMQP 1.0 has no port of its own.
    let unnamed = Protocol::ALL
        .into_iter()
        .filter(|it| !names.contains(&Some(it.name())));
    assert_eq!(Vec::from_iter(unnamed), [Protocol::Amqp10]);
    for name in names.into_iter().flatten() {
        assert!(Protocol::named(name).is_some(), "{name}");
    }
}

#[test]
fn a_name_stands_for_all_its_addresses() {
    let ips = |hosts: &[&str]| -> Vec<String> {
        let addresses = resolve(&config(hosts).bind).unwrap();
        addresses.iter().map(|found| found.ip.to_string()).collect()
    };
    assert_eq!(ips(&["localhost"]), ["127.0.0.1", "::1"]);
    assert_eq!(ips(&["::1", "localhost"]), ["::1", "127.0.0.1"]);
    let unknown = resolve(&config(&["no-such-host.invalid"]).bind).unwrap_err();
    assert!(unknown.to_string().contains("no-such-host.invalid"));
}

#[test]
fn a_listener_has_one_port_at_all_addresses() {
    for bind in [&["localhost"][..], &["0.0.0.0", "::"], &["127.0.0.1"]] {
        let reserved = reserve(&config(bind)).unwrap_or_else(|fault| panic!("{fault}"));
        for (name, _) in config(bind).open() {
            let of_it = reserved.iter().filter(|reserved| reserved.name == name);
            let mut ports: Vec<u16> = of_it.map(|reserved| reserved.at.port()).collect();
            ports.dedup();
            assert_eq!(ports.len(), 1, "{name} at {bind:?}");
        }
        for reserved in reserved {
            ClosedPort::from(reserved)
                .listen_alone()
                .unwrap_or_else(|fault| panic!("{fault}"));
        }
    }
}

#[test]
fn a_port_stays_reserved_while_another_process_listens_at_it() {
    let port = reserve(&config(&["127.0.0.1"])).unwrap().remove(0);
    let mut closed = ClosedPort::from(port).open().unwrap().close();
    let other = std::net::TcpListener::bind(closed.at).unwrap();
    assert!(closed.open().is_err());
    drop(other);
    // Without `SO_REUSEADDR`, like the socket of a connection.
    let stranger = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    assert!(stranger.bind(&closed.at.into()).is_err());
    closed.open().unwrap();
}

#[test]
fn a_port_that_the_system_has_chosen_stays_bound_while_it_is_closed() {
    let config = config(&["localhost"]);
    let ports = reserve(&config).unwrap();
    let _held = ChosenPorts::hold(&config, &ports);
    for port in ports {
        let at = port.at;
        drop(ClosedPort::from(port).listen_alone().unwrap());
        // Without `SO_REUSEADDR`, it conflicts with the same sockets as a request for any port.
        let stranger = Socket::new(Domain::for_address(at), Type::STREAM, None).unwrap();
        assert!(stranger.bind(&at.into()).is_err(), "{at}");
        bind(at, false).unwrap().1.listen(1).unwrap();
    }
}

#[test]
fn a_default_port_that_is_taken_is_skipped_and_a_chosen_one_is_not() {
    let taken = 7613;
    // An address of this process alone, with ports below those that the system chooses.
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let own = Ipv4Addr::new(127, 128 | high, middle, low);
    let _other = std::net::TcpListener::bind((own, taken)).unwrap();
    let mut config = config(&[&own.to_string()]);
    (config.amqp, config.openwire, config.stomp) = (5672, 61616, OptionalPort::Usual(taken));
    (config.stomp_ws, config.web_stomp) = (OptionalPort::Usual(7614), OptionalPort::Closed);
    (config.grpc, config.stream) = (OptionalPort::Closed, OptionalPort::Closed);
    (config.mqtt, config.web_mqtt) = (OptionalPort::Closed, OptionalPort::Closed);
    let first = reserve(&config).unwrap();
    let usual = |ports: &[ReservedPort]| {
        Vec::from_iter(
            ports
                .iter()
                .filter(|it| it.rules.is_usual)
                .map(|it| it.name),
        )
    };
    assert_eq!(usual(&first), [ListenerName::StompWs]);
    config.stomp = OptionalPort::Chosen(taken);
    let error = reserve(&config).err().unwrap().to_string();
    assert!(error.contains("--stomp-port"), "{error}");
}

#[test]
fn an_address_that_was_given_must_exist() {
    // 192.0.2.0/24 is reserved for documentation.
    let fault = reserve(&config(&["127.0.0.1", "192.0.2.1"])).err().unwrap();
    assert!(fault.to_string().contains("192.0.2.1"), "{fault}");
}
