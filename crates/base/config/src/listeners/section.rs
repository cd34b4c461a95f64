//! The section `[listeners]`, whose ports are the rows of the table.

/// Defines `ListenerName` and `ListenersConfig` from the rows in `table.rs`.
macro_rules! listeners {
    ($($name:ident($key:ident: $type:ty = $default:expr, $protocol:expr) { $($field:ident: $value:expr,)* })*) => {
        /// The addresses, and the port of each listener. With port 0 the system chooses one.
        #[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
        #[serde(default, deny_unknown_fields)]
        pub struct ListenersConfig {
            #[serde(deserialize_with = "one_or_more", serialize_with = "texts")]
            pub bind: Vec<ListenHost>,
            /// These listeners have addresses of their own, in place of `bind`.
            #[serde(skip_serializing_if = "PerListener::is_empty")]
            pub bind_of: PerListener<ListenHosts>,
            /// The most connections that these listeners of a node accept.
            #[serde(skip_serializing_if = "PerListener::is_empty")]
            pub connections_of: PerListener<usize>,
            $(pub $key: $type,)*
            /// The dialect of the listeners for STOMP whose row has none.
            pub stomp_dialect: ConfiguredDialect,
            /// Web pages that may use the rights of the browser's address and certificate.
            #[serde(deserialize_with = "one_or_more")]
            pub web_origins: Vec<String>,
            /// The only web pages that may open a WebSocket. Empty: any.
            #[serde(deserialize_with = "one_or_more")]
            pub allowed_origins: Vec<String>,
            /// These listeners refuse connections without TLS.
            #[serde(deserialize_with = "one_or_more", serialize_with = "texts")]
            pub tls_required: Vec<ListenerName>,
            /// The virtual host of OpenWire clients, which cannot choose one.
            pub openwire_vhost: String,
            /// The virtual host of RocketMQ clients.
            pub remoting_vhost: String,
            /// On these listeners every connection must begin with a PROXY header, which has the client's
            /// address.
            #[serde(deserialize_with = "one_or_more", serialize_with = "texts")]
            pub proxy_protocol: Vec<ListenerName>,
            /// Networks of trusted proxies: a PROXY header can contain any address.
            #[serde(deserialize_with = "one_or_more", serialize_with = "texts")]
            pub proxies: Vec<Network>,
            /// These listeners stay closed, whatever their ports are.
            #[serde(skip)]
            pub closed: Vec<ListenerName>,
            /// For these listeners, `access.trust` takes the place of the default of `bind`.
            #[serde(skip)]
            pub opened_by_trust: Vec<ListenerName>,
            /// The listeners that are not optional, and whose port is `false`.
            #[serde(skip)]
            pub turned_off: Vec<ListenerName>,
            /// Another broker's file names their ports. They are skipped like defaults that are not available.
            #[serde(skip)]
            pub skippable: Vec<ListenerName>,
        }

        impl Default for ListenersConfig {
            fn default() -> ListenersConfig {
                ListenersConfig {
                    bind: vec![ListenHost::Name(ListenHost::LOCALHOST.into())],
                    bind_of: PerListener::default(),
                    connections_of: PerListener::default(),
                    $($key: $default,)*
                    stomp_dialect: ConfiguredDialect::default(),
                    web_origins: Vec::new(),
                    allowed_origins: Vec::new(),
                    tls_required: Vec::new(),
                    openwire_vhost: "/".into(),
                    remoting_vhost: "/".into(),
                    proxy_protocol: Vec::new(),
                    proxies: Network::loopback(),
                    closed: Vec::new(),
                    opened_by_trust: Vec::new(),
                    turned_off: Vec::new(),
                    skippable: Vec::new(),
                }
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
