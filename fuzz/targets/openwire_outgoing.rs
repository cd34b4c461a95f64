//! A broker's bytes, as a client that dialled it reads them. They cannot make the client send without bound.

use openwire::outgoing::{OutgoingLogin, OutgoingSession};

pub fn run(mut data: &[u8]) {
    let mut out = Vec::new();
    let mut connection = OutgoingSession::open(OutgoingLogin::default(), 1 << 20, 0, &mut out);
    loop {
        match connection.read(data, 0, &mut out) {
            Ok(Some((consumed, _))) => data = &data[consumed..],
            Ok(None) => break,
            Err(error) => return assert!(!error.to_string().contains(char::is_control)),
        }
    }
    let now_ms = connection.deadline_ms();
    if connection.tick(now_ms, &mut out).is_ok() {
        assert!(connection.deadline_ms() > now_ms);
    }
    assert!(out.len() < 1024);
}
