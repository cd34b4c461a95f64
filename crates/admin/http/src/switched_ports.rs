//! The HTTP ports, which close and open while the server runs, with the plugins that they belong to.

use std::sync::{Mutex, PoisonError};

use config::ListenerName;
use server::parts::HttpPort;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

/// Spawns the task that accepts connections. They end with it.
pub(super) type ServePort = Box<dyn Fn(TcpListener) -> JoinHandle<()> + Send>;

pub(super) struct SwitchedPorts {
    runtime: Handle,
    ports: Mutex<Vec<SwitchedPort>>,
}

struct SwitchedPort {
    port: HttpPort,
    serve: ServePort,
    /// `None` while the port is closed.
    task: Option<JoinHandle<()>>,
}

impl SwitchedPorts {
    /// All are closed at first.
    pub fn new(runtime: Handle, ports: Vec<(HttpPort, ServePort)>) -> SwitchedPorts {
        let ports = ports.into_iter().map(|(port, serve)| SwitchedPort {
            port,
            serve,
            task: None,
        });
        SwitchedPorts {
            runtime,
            ports: Mutex::new(ports.collect()),
        }
    }

    /// Closes these ports, and opens all others that it can.
    pub fn close_only(&self, closed: &[ListenerName]) -> Result<(), String> {
        let mut result = Ok(());
        let mut ports = self.ports.lock().unwrap_or_else(PoisonError::into_inner);
        for switched in ports.iter_mut() {
            if closed.contains(&switched.port.name) {
                switched.task.take().iter().for_each(JoinHandle::abort);
            } else if switched.task.is_none() {
                let _inside = self.runtime.enter();
                result = result.and(switched.open());
            }
        }
        result
    }
}

impl SwitchedPort {
    fn open(&mut self) -> Result<(), String> {
        let listener = self.port.listen().map_err(|error| error.to_string())?;
        let listener = TcpListener::from_std(listener).map_err(|error| error.to_string())?;
        self.task = Some((self.serve)(listener));
        Ok(())
    }
}
