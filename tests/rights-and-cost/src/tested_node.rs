//! One node on threads of this process.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex, mpsc};
use std::thread::{self, JoinHandle};

use config::{ListenerName, ServerConfig};
use control::service::ControlState;
use server::mailbox::ControlHandle;
use server::{Server, ServerHandle};
use store::FileDisk;

use crate::interface::Interface;

/// A node gets new services when it joins a cluster.
type LatestServices = Arc<Mutex<Option<(ControlHandle, Arc<ControlState>)>>>;

thread_local! {
    /// `ServerParts::start_services` is a plain function, and leaves them here.
    static SERVICES: RefCell<LatestServices> = RefCell::default();
}

/// Stops when it is dropped.
pub struct TestedNode {
    pub addresses: BTreeMap<Interface, SocketAddr>,
    pub name_server: SocketAddr,
    services: LatestServices,
    handle: ServerHandle,
    reactor: Option<JoinHandle<()>>,
    /// Its `troika.toml`.
    text: String,
}

impl TestedNode {
    pub fn start(text: String) -> TestedNode {
        let config = ServerConfig::parse(Path::new("troika.toml"), &text, [], []).unwrap();
        let (started, announced) = mpsc::channel();
        let reactor = thread::spawn(move || {
            let mut parts = troika::server_parts();
            parts.start_services = |context| {
                let services = (
                    context.handle.clone(),
                    Arc::new(ControlState::new(&context)),
                );
                SERVICES.with_borrow(|it| *it.lock().unwrap() = Some(services));
                (troika::server_parts().start_services)(context)
            };
            let announce = |addresses: &[(ListenerName, SocketAddr)], handle| {
                let name_server = addresses.iter().find(|it| it.0 == ListenerName::Nameserver);
                let addresses = addresses
                    .iter()
                    .filter_map(|(name, at)| Some((Interface::at(*name)?, *at)));
                let _ = started.send((
                    SERVICES.with_borrow(Arc::clone),
                    addresses.collect(),
                    name_server.expect("it is configured").1,
                    handle,
                ));
            };
            let ended = if config.cluster.is_some() {
                let disk = Arc::new(FileDisk::new(config.data_dir.0.as_path()));
                server::serve_and_announce(disk, &config, parts, Arc::default(), &announce)
            } else {
                let server = Server::open(&config, parts).unwrap();
                announce(&Vec::from_iter(server.addresses()), server.handle());
                server.run()
            };
            ended.expect("no request ends the server");
        });
        let (services, addresses, name_server, handle) =
            announced.recv().expect("the server starts");
        TestedNode {
            addresses,
            name_server,
            services,
            handle,
            reactor: Some(reactor),
            text,
        }
    }

    pub fn services(&self) -> (ControlHandle, Arc<ControlState>) {
        self.services
            .lock()
            .unwrap()
            .clone()
            .expect("they have started")
    }

    /// It keeps its data, and gets other ports.
    pub fn restart(&mut self) {
        self.stop();
        *self = TestedNode::start(self.text.clone());
    }

    pub fn begin_stop(&self) {
        self.handle.stop();
        // That handle cannot wake the event loop of a node that has joined since.
        let _ = self.services().0.tell(|_| {});
    }

    fn stop(&mut self) {
        if let Some(reactor) = self.reactor.take() {
            self.begin_stop();
            let ended = reactor.join();
            assert!(thread::panicking() || ended.is_ok());
        }
    }
}

impl Drop for TestedNode {
    fn drop(&mut self) {
        self.stop();
    }
}
