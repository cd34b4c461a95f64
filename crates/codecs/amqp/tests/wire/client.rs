//! The client's handshake, against the methods of a server.

use amqp::client::{AmqpClient, AmqpClientOptions};
use amqp::tune::Tuning;
use amqp::{ChannelNumber, Method, SaslMechanism, TableRef, encode};

const START: Method<'static> = Method::ConnectionStart {
    version_major: 0,
    version_minor: 9,
    server_properties: TableRef::EMPTY,
    mechanisms: b"AMQPLAIN",
    locales: b"en_US",
};
const TUNE: Method<'static> = Method::ConnectionTune {
    channel_max: 1,
    frame_max: 8192,
    heartbeat: 5,
};

/// The negotiated heartbeat, or the error. The client wants 10 seconds.
fn heartbeat(change: fn(&mut AmqpClientOptions), methods: &[Method<'_>]) -> Result<u16, String> {
    let mut options = AmqpClientOptions::default();
    options.tuning = Tuning {
        heartbeat_s: 10,
        ..options.tuning
    };
    change(&mut options);
    let (mut client, mut input) = (AmqpClient::new(options), Vec::new());
    for method in methods {
        encode::method(&mut input, ChannelNumber::CONNECTION, method);
    }
    client.receive(&input, &mut Vec::new(), |_, _| Ok::<_, String>(()))?;
    assert!(client.is_open());
    Ok(client.tuning().heartbeat_s)
}

#[test]
fn the_options_decide_what_the_peer_may_offer() {
    let check = |change| heartbeat(change, &[START, TUNE, Method::ConnectionOpenOk]);
    assert_eq!(check(|_| {}), Ok(5));
    assert_eq!(check(|it| it.keeps_heartbeat = true), Ok(10));
    assert_eq!(
        check(|it| it.mechanisms = vec![SaslMechanism::Plain, SaslMechanism::Amqplain]),
        Ok(5)
    );
    assert!(
        check(|it| it.mechanisms = vec![SaslMechanism::Plain])
            .unwrap_err()
            .contains("no mechanism")
    );
    assert!(
        check(|it| it.channels_min = 2)
            .unwrap_err()
            .contains("too small")
    );
}

#[test]
fn a_handshake_out_of_order_is_refused() {
    for (methods, name) in [
        (&[TUNE][..], "tune"),
        (&[START, START], "start"),
        (&[START, Method::ConnectionOpenOk], "open-ok"),
        (&[START, TUNE, Method::ConnectionOpenOk, TUNE], "tune"),
    ] {
        let error = format!("the peer has sent connection.{name} unexpectedly");
        assert_eq!(heartbeat(|_| {}, methods), Err(error));
    }
}
