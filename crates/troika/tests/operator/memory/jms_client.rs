//! An OpenWire consumer with a selector, like a JMS client.

use std::io::{Read, Write};
use std::net::TcpStream;

use openwire::client::OpenwireClient;
use openwire::{ConsumerInfo, Destination, OpenwireCommand, WireFormatOptions};

use crate::waiting::dial;

pub struct MemoryJmsConsumer {
    stream: TcpStream,
    client: OpenwireClient,
    out: Vec<u8>,
}

impl MemoryJmsConsumer {
    pub fn open(port: u16, queue: &str, selector: &str) -> MemoryJmsConsumer {
        let options = WireFormatOptions {
            tight_encoding_enabled: false,
            cache_enabled: false,
            max_inactivity_duration: 0,
            ..WireFormatOptions::broker("5.18.3", "memory", 104_857_600)
        };
        let mut out = Vec::new();
        let mut consumer = MemoryJmsConsumer {
            stream: dial(([127, 0, 0, 1], port)),
            client: OpenwireClient::connect(format!("ID:{queue}-1"), options, &mut out),
            out,
        };
        consumer.read_until(|command| matches!(command, OpenwireCommand::WireFormatInfo(_)));
        let (sender, out) = (&mut consumer.client.sender, &mut consumer.out);
        sender.register("guest", "guest", out);
        let info = ConsumerInfo {
            consumer_id: Some(sender.consumer_id(1)),
            destination: Some(Destination::queue(queue)),
            selector: Some(selector.to_owned().into()),
            prefetch_size: 1000,
            ..ConsumerInfo::default()
        };
        let id = sender.request(OpenwireCommand::ConsumerInfo(info), out);
        consumer.read_until(|command| {
            matches!(command, OpenwireCommand::Response(response) if response.correlation_id == id)
        });
        consumer
    }

    /// Waits for one message.
    pub fn receive(&mut self) {
        self.read_until(|command| matches!(command, OpenwireCommand::MessageDispatch(_)));
    }

    /// Sends the output, and reads until a command matches. Later ones that arrive together with it
    /// are ignored.
    fn read_until(&mut self, is_it: impl Fn(&OpenwireCommand<'_>) -> bool) {
        let mut buffer = vec![0; 64 << 10];
        let mut found = false;
        while !found {
            self.stream.write_all(&self.out).unwrap();
            self.out.clear();
            let count = self.stream.read(&mut buffer).expect("the server answers");
            assert!(count > 0, "the server has closed the connection");
            let read = (self.client).receive(&buffer[..count], &mut self.out, |command, _, _| {
                found |= is_it(&command);
                match command {
                    OpenwireCommand::ExceptionResponse(_) | OpenwireCommand::ConnectionError(_) => {
                        Err(format!("{command:?}"))
                    }
                    _ => Ok(()),
                }
            });
            read.unwrap();
        }
    }
}
