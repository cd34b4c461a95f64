//! AMQP 1.0: one connection and one session per producer and consumer, with a link for each queue.
//!
//! RabbitMQ and Troika get the addresses `/queues/NAME`, and their queues are declared and removed over
//! AMQP 0-9-1. Any other broker gets bare names, and creates the queues at their first use.

mod consuming;
mod producing;

use std::ops::Range;

use ::amqp10::client::{
    Amqp10Client, Amqp10ClientEvent, Amqp10ClientOptions, Amqp10Credentials, Amqp10LinkId,
};
use ::amqp10::{Attach, Error, Role, SenderSettleMode, Source, Symbols, Target, Value};

use self::consuming::BenchAmqp10Consumer;
use self::producing::BenchAmqp10Producer;
use super::amqp::BenchAmqp;
use super::options::{BenchOptions, Churn};
use super::payload::RunId;
use super::send_pacer::SendPacer;
use super::socket::{Endpoint, SetupSocket};
use super::worker::BenchConnection;
use super::{BenchProtocolClient, ChurnCycle};

const OUTCOMES: &[&str] = &[
    "amqp:accepted:list",
    "amqp:rejected:list",
    "amqp:released:list",
];

#[derive(Clone)]
pub struct BenchAmqp10 {
    options: BenchOptions,
    /// The older protocol, at the same port.
    amqp: BenchAmqp,
    run: RunId,
    has_rabbitmq_dialect: bool,
}

/// An open connection during setup.
struct BenchAmqp10Setup {
    socket: SetupSocket,
    client: Amqp10Client,
    has_rabbitmq_dialect: bool,
}

impl BenchAmqp10Setup {
    fn close(mut self) {
        self.client.close(&mut self.socket.out);
        self.socket.close();
    }
}

impl BenchAmqp10 {
    pub fn new(options: BenchOptions, target: Endpoint, run: RunId) -> BenchAmqp10 {
        BenchAmqp10 {
            amqp: BenchAmqp::new(options.clone(), target, run),
            options,
            run,
            has_rabbitmq_dialect: false,
        }
    }

    /// `name` is unique in the run: ActiveMQ refuses a second connection of a container.
    fn open(&self, name: &str) -> Result<BenchAmqp10Setup, String> {
        let (options, mut socket) = (&self.options, self.amqp.connect()?);
        let login = Amqp10ClientOptions {
            credentials: Amqp10Credentials::Plain {
                user: options.user().into(),
                password: options.password().into(),
            },
            container_id: format!("troika-bench-{:x}-{name}", self.run.0),
            hostname: Some(match &*options.vhost {
                "/" => options.host.clone(),
                vhost => format!("vhost:{vhost}"),
            }),
            properties: vec![("product".into(), "troika bench".into())],
            ..Amqp10ClientOptions::default()
        };
        let mut client = Amqp10Client::connect(login, &mut socket.out);
        let has_rabbitmq_dialect = socket.request("open", |input, out| {
            let mut is_rabbitmq = None;
            client.receive(input, out, |_, event, _| {
                if let Amqp10ClientEvent::Opened(open) = event {
                    let product = open.properties.get("product").and_then(Value::as_str);
                    is_rabbitmq = Some(product == Some("RabbitMQ"));
                }
                check_other(event)
            })?;
            Ok((input.len(), is_rabbitmq))
        })?;
        Ok(BenchAmqp10Setup {
            socket,
            client,
            has_rabbitmq_dialect,
        })
    }

    /// Opens a connection, and waits until it has a link to each of these queues.
    fn attach(
        &self,
        (role, number): (Role, usize),
        snd_settle_mode: SenderSettleMode,
        queues: &[String],
    ) -> Result<(BenchAmqp10Setup, Vec<Amqp10LinkId>), String> {
        let mut opened = self.open(&format!("{role:?}-{number}"))?;
        let BenchAmqp10Setup { socket, client, .. } = &mut opened;
        let session = client.begin(&mut socket.out)?;
        let mut links = Vec::new();
        for queue in queues {
            let (address, capabilities) = match self.has_rabbitmq_dialect {
                true => (
                    format!("/queues/{}", percent_encoded(queue)),
                    Symbols::default(),
                ),
                false => (queue.clone(), Symbols::of(&["queue"])),
            };
            let (mut source, mut target) = (Source::default(), Target::default());
            source.outcomes = Symbols::of(OUTCOMES);
            match role {
                Role::Sender => {
                    (target.address, target.capabilities) = (Some(&*address), capabilities)
                }
                Role::Receiver => {
                    (source.address, source.capabilities) = (Some(&*address), capabilities)
                }
            }
            let attach = Attach {
                name: queue,
                role,
                snd_settle_mode,
                source: Some(source),
                target: Some(target.into()),
                ..Attach::default()
            };
            links.push(client.attach(session, &attach, &mut socket.out)?);
        }
        let mut attached = 0;
        socket.request("attach", |input, out| {
            client.receive(input, out, |_, event, _| {
                attached += usize::from(matches!(event, Amqp10ClientEvent::Attached { .. }));
                check_other(event)
            })?;
            Ok((input.len(), (attached == links.len()).then_some(())))
        })?;
        Ok((opened, links))
    }
}

impl BenchProtocolClient for BenchAmqp10 {
    fn prepare(&mut self) -> Result<(), String> {
        let opened = self.open("setup")?;
        self.has_rabbitmq_dialect = opened.has_rabbitmq_dialect;
        opened.close();
        let options = &self.options;
        match self.has_rabbitmq_dialect {
            true => self.amqp.prepare(),
            false if options.amqp.is_special() || options.volatile_queues || options.convert => {
                Err("--argument, --volatile-queues and --convert need RabbitMQ 4 or Troika".into())
            }
            false => Ok(()),
        }
    }

    fn producers(&self, numbers: Range<usize>) -> Result<Vec<BenchConnection>, String> {
        let producer = |number: usize| {
            let pacer = SendPacer::new(&self.options, number..number + 1, 0);
            let mode = match pacer.is_answered() {
                true => SenderSettleMode::Unsettled,
                false => SenderSettleMode::Settled,
            };
            let queues = self.options.queue_names(number, self.options.producers);
            let (opened, links) = self.attach((Role::Sender, number), mode, &queues)?;
            let producer =
                BenchAmqp10Producer::new(opened.client, links, pacer, &self.options, self.run);
            BenchConnection::new(opened.socket, Box::new(producer))
        };
        numbers.map(producer).collect()
    }

    fn consumer(&self, number: usize) -> Result<BenchConnection, String> {
        if self.options.convert {
            return self.amqp.consumer(number);
        }
        let mode = match self.options.auto_ack {
            true => SenderSettleMode::Settled,
            false => SenderSettleMode::Unsettled,
        };
        let queues = self.options.queue_names(number, self.options.consumers);
        let (mut opened, links) = self.attach((Role::Receiver, number), mode, &queues)?;
        // The credit is sent with the first turn, so that deliveries start in the measured part.
        let consumer = BenchAmqp10Consumer::start(
            opened.client,
            &links,
            &self.options,
            &mut opened.socket.out,
        )?;
        BenchConnection::new(opened.socket, Box::new(consumer))
    }

    fn clear(&mut self) -> Result<(), String> {
        match self.has_rabbitmq_dialect {
            true => self.amqp.clear(),
            false => Ok(()),
        }
    }

    fn cycle(&self, number: usize, churn: Churn) -> Result<ChurnCycle, String> {
        let (parts, mut count) = (self.clone(), 0_u64);
        match churn {
            Churn::Connections => Ok(Box::new(move || {
                count += 1;
                parts.open(&format!("churn-{number}-{count}"))?.close();
                Ok(())
            })),
            Churn::Queues => Err("--churn queues is not for amqp10".into()),
        }
    }
}

fn percent_encoded(name: &str) -> String {
    let encoded = |byte: u8| match byte.is_ascii_alphanumeric() || b"-._".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    name.bytes().map(encoded).collect()
}

fn described(error: Option<Error<'_>>) -> String {
    error.map_or("no reason given".into(), |error| {
        format!(
            "{} {}",
            error.condition.0,
            error.description.unwrap_or_default()
        )
    })
}

/// Handles an event that does not belong to a message.
fn check_other(event: Amqp10ClientEvent<'_>) -> Result<(), String> {
    match event {
        Amqp10ClientEvent::Detached { error, .. }
        | Amqp10ClientEvent::Ended { error, .. }
        | Amqp10ClientEvent::Closed { error } => {
            Err(format!("the broker reports: {}", described(error)))
        }
        Amqp10ClientEvent::Opened(_)
        | Amqp10ClientEvent::Begun { .. }
        | Amqp10ClientEvent::Attached { .. }
        | Amqp10ClientEvent::Flow { .. }
        | Amqp10ClientEvent::Delivery { .. }
        | Amqp10ClientEvent::Drained { .. }
        | Amqp10ClientEvent::Settled { .. }
        | Amqp10ClientEvent::SenderDisposition { .. } => Ok(()),
    }
}
