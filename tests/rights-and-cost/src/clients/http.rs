//! A connection to one of the HTTP APIs.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;

use super::RecordedWire;
use crate::interface::Interface;
use crate::tested_server::{PASSWORD, TestedServer};

pub struct HttpCaller {
    pub wire: RecordedWire,
    authorization: String,
    /// Of the last response.
    pub body: String,
}

/// A name as one segment of a path.
pub fn segment(name: &str) -> String {
    let escape = |byte: u8| match byte.is_ascii_alphanumeric() || b".-".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    name.bytes().map(escape).collect()
}

impl HttpCaller {
    pub fn open(server: &TestedServer, interface: Interface, user: &str) -> HttpCaller {
        HttpCaller {
            wire: RecordedWire::connect(server.address(interface)),
            authorization: BASE64.encode(format!("{user}:{PASSWORD}")),
            body: String::new(),
        }
    }

    /// Whether the status means success.
    pub fn call(&mut self, method: &str, path: &str, body: &str) -> bool {
        let (authorization, length) = (&self.authorization, body.len());
        let request = format!(
            "{method} {path} HTTP/1.1\r\nHost: localhost\r\nOrigin: http://localhost\r\n\
             Authorization: Basic {authorization}\r\nContent-Length: {length}\r\n\r\n{body}"
        );
        self.wire.send(request.as_bytes());
        let mut response = Vec::new();
        while !self.wire.is_closed {
            response.extend(self.wire.read_next());
            let text = String::from_utf8_lossy(&response);
            let Some((head, body)) = text.split_once("\r\n\r\n") else {
                continue;
            };
            let header = |name| head.lines().find_map(|line: &str| line.strip_prefix(name));
            assert_eq!(header("transfer-encoding: "), None, "{method} {path}");
            let length = header("content-length: ").map_or(0, |it| it.parse().unwrap());
            if response.len() >= head.len() + 4 + length {
                self.body = body.to_owned();
                if header("connection: ") == Some("close") {
                    self.wire.close();
                }
                return head.starts_with("HTTP/1.1 2");
            }
        }
        false
    }
}
