//! The section `[listeners]`, whose ports are the rows of the table.

/// Defines `ListenerName` and `ListenersConfig` from the rows in `table.rs`.
macro_rules! listeners {
    ($(
        $(#[doc = $description:literal])*
        $name:ident($key:ident: $type:ty = $default:expr, $protocol:expr) { $($field:ident: $value:expr,)* }
    )*) => {
        section! {
            /// The addresses, and the port of each listener. With port 0 the system chooses one.
            pub struct ListenersConfig {
                /// All listeners use these addresses or host names.
                #[serde(with = "list")]
                bind: Vec<ListenHost> = vec![ListenHost::Name(ListenHost::LOCALHOST.into())], kind(Kind::ADDRESSES);
                /// This table gives single listeners other addresses: `{ openwire = "0.0.0.0" }`.
                #[serde(skip_serializing_if = "PerListener::is_empty")]
                bind_of: PerListener<ListenHosts>, file_only;
                /// This table limits the connections of single listeners on this node: `{ stomp = 1000 }`.
                #[serde(skip_serializing_if = "PerListener::is_empty")]
                connections_of: PerListener<usize>, file_only;
                /// This table limits only the AMQP 1.0 connections at each address of a listener: `{ amqp = 1000 }`.
                #[serde(skip_serializing_if = "PerListener::is_empty")]
                amqp10_connections_of: PerListener<usize>, file_only;
                $(
                    $(#[doc = $description])*
                    $key: $type = $default, kind(ListenerName::$name.port_kind());
                )*
                /// While `listeners.mqtt` is open, it also serves these ports, such as `["1884", "127.0.0.1:1885"]`.
                #[serde(with = "list")]
                further_mqtt: Vec<FurtherPort>, kind(FurtherPort::KIND);
                /// While `listeners.mqtts` is open, it also serves these ports.
                #[serde(with = "list")]
                further_mqtts: Vec<FurtherPort>, kind(FurtherPort::KIND);
                /// This table gives any open listener further ports: `{ stomp = ["61612", "10.0.0.1:61613"] }`.
                #[serde(skip_serializing_if = "PerListener::is_empty")]
                further_of: PerListener<FurtherPorts>, file_only;
                /// The STOMP ports other than `web_stomp` speak this [dialect](../protocols/stomp.md). The default is
                /// `rabbitmq` if the server is [set up like RabbitMQ](rabbitmq-conf.md).
                stomp_dialect: ConfiguredDialect;
                /// These web pages, such as `https://shop.example`, are trusted like other clients with the browser's
                /// address and certificate.
                #[serde(with = "list")]
                web_origins: Vec<String>, kind(Kind::ORIGINS);
                /// Under `access.activemq_anonymous`, the web pages of all sites need no credentials either.
                anonymous_pages: bool;
                /// Only these web pages may open a WebSocket.
                #[serde(with = "list")]
                allowed_origins: Vec<String>, kind(Kind::ORIGINS), unset("all");
                /// These listeners refuse connections without TLS.
                #[serde(with = "list")]
                tls_required: Vec<ListenerName>, kind(Kind::LISTENERS);
                /// OpenWire and STOMP clients whose user has no home use this virtual host, which is created if it is
                /// missing.
                openwire_vhost: String = "/".into(), shared;
                /// RocketMQ clients use this virtual host unless their user has a home. It is created if it is missing.
                remoting_vhost: String = "/".into(), shared;
                /// Connections to these listeners must begin with a PROXY header of version 1 or 2. Listeners for HTTP
                /// cannot be among them.
                #[serde(with = "list")]
                proxy_protocol: Vec<ListenerName>, kind(Kind::LISTENERS);
                /// A start waits this long before it opens any port.
                startup_delay: Option<u32>, range(0..=86_400), unit("seconds"), unset("no delay");
                /// Only these networks may connect to the listeners in `listeners.proxy_protocol`.
                #[serde(with = "list")]
                proxies: Vec<Network> = Network::loopback(), kind(Kind::NETWORKS);
            }
            computed {
                /// These listeners stay closed, whatever their ports are.
                closed: Vec<ListenerName>;
                /// For these listeners, `access.trust` takes the place of the default of `bind`.
                opened_by_trust: Vec<ListenerName>;
                /// The listeners that are not optional, and whose port is `false`.
                turned_off: Vec<ListenerName>;
                /// Another broker's file names their ports. They are skipped like defaults that are not available.
                skippable: Vec<ListenerName>;
            }
        }

        impl ListenersConfig {
            /// The port as it is set. `port` says whether the listener is open.
            pub(super) fn setting(&self, name: ListenerName) -> OptionalPort {
                match name {
                    $(ListenerName::$name => self.$key.into_port(),)*
                }
            }

            pub(super) fn set(&mut self, name: ListenerName, port: OptionalPort) {
                match name {
                    $(ListenerName::$name => self.$key = PortField::from_port(port),)*
                }
            }
        }

        /// A listener, named like the key of its port.
        #[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
        pub enum ListenerName {
            $($name,)*
        }

        impl ListenerName {
            pub const ALL: [ListenerName; [$(ListenerName::$name),*].len()] = [$(ListenerName::$name),*];

            /// The listener's row in the table.
            pub fn spec(self) -> &'static ListenerSpec {
                match self {
                    $(ListenerName::$name => &ListenerSpec {
                        key: concat!("listeners.", stringify!($key)),
                        is_optional: <$type as PortField>::IS_OPTIONAL,
                        protocol: $protocol,
                        $($field: $value,)*
                        ..ListenerSpec::PLAIN
                    },)*
                }
            }
        }
    };
}
