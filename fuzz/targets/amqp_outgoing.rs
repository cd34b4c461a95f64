//! A broker's bytes, as the end of a bridge reads them. No error has the password, and only an open connection
//! has messages.

use bridge::remote::{AmqpLogin, PeerClient, PeerEvent};
use gateway::bridges::BridgeUri;

const PASSWORD: &str = "planted-secret";

pub fn run(mut data: &[u8]) {
    let uri = BridgeUri::parse(&format!("amqp://app:{PASSWORD}@peer")).expect("it is valid");
    let login = AmqpLogin::of(&uri, "/", "fuzz").expect("it has no options");
    let mut client = PeerClient::new(login, 1 << 16);
    loop {
        let was_open = client.is_open();
        let (consumed, event) = match client.step(data, &mut Vec::new()) {
            Ok((consumed, Some(event))) => (consumed, event),
            Ok((_, None)) => return,
            Err(fault) => return assert!(!fault.reason.contains(PASSWORD)),
        };
        match event {
            PeerEvent::Closed(error) => return assert!(!error.text.contains(PASSWORD)),
            PeerEvent::ChannelClosed(_, error) => assert!(!error.text.contains(PASSWORD)),
            PeerEvent::Method(..) | PeerEvent::Content(_) | PeerEvent::TooLarge(_) => {
                assert!(was_open)
            }
            PeerEvent::Opened => assert!(!was_open),
            PeerEvent::Handled => {}
        }
        assert!(consumed > 0);
        data = &data[consumed..];
    }
}
