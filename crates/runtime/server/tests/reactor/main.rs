//! Tests the reactor, the broker and the log together, with real sockets and files.

mod audited;
mod closing;
mod dial_frontend;
mod dialled;
mod dialled_tls;
mod encrypted;
mod fuzz_corpus;
mod lead;
mod line_frontend;
mod panics;
mod planted_frontend;
mod proxied;
mod restart;
mod slow_sync;
mod threaded;
mod unauthenticated;

use std::any::Any;
use std::fs;
use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use config::{DataDir, ServerConfig, UserConfig};
use control::service::{ControlService, ControlState};
use gateway::frontend::{Frontend, Protocol};
use gateway::frontends::Frontends;
use rustix::process::{Pid, Signal, kill_process};
use server::parts::ServiceContext;
use server::{Server, ServerError, ServerHandle, ServerParts};
use store::{Disk, FileDisk};

use line_frontend::{FrontendProbe, LineFrontend};

/// Maximum wait in these tests.
const DEADLINE: Duration = Duration::from_secs(120);

fn frontends(probe: &FrontendProbe) -> [Box<dyn Frontend>; 3] {
    [0; 3].map(|_| Box::new(LineFrontend::new(probe.clone())) as Box<dyn Frontend>)
}

/// Gives the front ends to AMQP, OpenWire and RocketMQ.
fn served(frontends: [Box<dyn Frontend>; 3]) -> Frontends {
    Protocol::ALL.into_iter().zip(frontends).collect()
}

fn line_parts() -> ServerParts {
    ServerParts::without_services(|_| served(frontends(&FrontendProbe::default())))
}

fn start_control(context: ServiceContext<'_>) -> Result<Box<dyn Any>, ServerError> {
    let service = ControlService::start(ControlState::new(&context));
    Ok(Box::new(service.expect("a control socket")))
}

fn config(data_dir: &Path) -> ServerConfig {
    let mut config = ServerConfig {
        data_dir: DataDir(data_dir.into()),
        io_threads: Some(threaded::IO_THREADS.get()),
        ..ServerConfig::default()
    };
    let listeners = &mut config.listeners;
    listeners.bind = vec!["127.0.0.1".parse().unwrap()];
    for port in [
        &mut listeners.amqp,
        &mut listeners.openwire,
        &mut listeners.nameserver,
        &mut listeners.remoting,
        &mut listeners.management,
        &mut listeners.metrics,
        &mut listeners.activemq_api,
    ] {
        *port = 0;
    }
    config
}

/// A server on a thread of this process.
struct TestServer {
    address: SocketAddr,
    /// Of the listeners for messages, in the order of [`ListenerName::ALL`].
    addresses: Vec<SocketAddr>,
    http_addresses: Vec<SocketAddr>,
    probe: FrontendProbe,
    handle: ServerHandle,
    thread: JoinHandle<Result<(), ServerError>>,
}

impl TestServer {
    fn start(config: ServerConfig) -> TestServer {
        TestServer::start_with(config, frontends)
    }

    /// Starts a server with these front ends.
    fn start_with(
        config: ServerConfig,
        frontends: fn(&FrontendProbe) -> [Box<dyn Frontend>; 3],
    ) -> TestServer {
        let disk = Arc::new(FileDisk::new(config.data_dir.0.as_path()));
        TestServer::start_on(disk, config, frontends)
    }

    fn start_on(
        disk: Arc<dyn Disk>,
        config: ServerConfig,
        frontends: fn(&FrontendProbe) -> [Box<dyn Frontend>; 3],
    ) -> TestServer {
        let probe = FrontendProbe::default();
        let (tell, told) = mpsc::channel();
        let its_probe = probe.clone();
        let thread = std::thread::spawn(move || {
            let server = Server::open_on(
                disk,
                &config,
                ServerParts {
                    create_frontends: Rc::new(move |_| served(frontends(&its_probe))),
                    start_services: start_control,
                    ..line_parts()
                },
            )?;
            let addresses = [false, true].map(|is_http| {
                let listeners = server.addresses().filter(|it| it.0.is_http() == is_http);
                Vec::from_iter(listeners.map(|(_, address)| address))
            });
            tell.send((addresses, server.handle())).unwrap();
            server.run()
        });
        let ([all, http_addresses], handle) = told.recv_timeout(DEADLINE).expect("it starts");
        TestServer {
            address: all[0],
            addresses: all,
            http_addresses,
            probe,
            handle,
            thread,
        }
    }

    fn connect(&self) -> LineClient {
        LineClient::connect(self.address)
    }

    fn stop(self) {
        self.handle.stop();
        self.thread.join().unwrap().unwrap();
    }
}

struct LineClient {
    lines: BufReader<TcpStream>,
}

impl LineClient {
    /// Waits until the port is open: it is closed between two leads.
    fn connect(address: SocketAddr) -> LineClient {
        let mut socket = None;
        wait_until("the port opens", || {
            socket = TcpStream::connect(address).ok();
            socket.is_some()
        });
        let socket = socket.expect("it is connected");
        socket.set_read_timeout(Some(DEADLINE)).unwrap();
        socket.set_write_timeout(Some(DEADLINE)).unwrap();
        socket.set_nodelay(true).unwrap();
        LineClient {
            lines: BufReader::new(socket),
        }
    }

    fn send(&mut self, line: &str) {
        let mut bytes = line.as_bytes().to_vec();
        bytes.push(b'\n');
        self.lines.get_mut().write_all(&bytes).unwrap();
    }

    /// The next line without its end. Empty if the server has closed the connection.
    fn line(&mut self) -> String {
        let mut line = String::new();
        self.lines.read_line(&mut line).unwrap();
        line.trim_end_matches('\n').to_owned()
    }

    fn has_input(&self) -> bool {
        let socket = self.lines.get_ref();
        socket.set_nonblocking(true).unwrap();
        let has_bytes = socket.peek(&mut [0]).is_ok();
        socket.set_nonblocking(false).unwrap();
        has_bytes || !self.lines.buffer().is_empty()
    }

    fn request(&mut self, line: &str) -> String {
        self.send(line);
        self.line()
    }
}

fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    let limit = Instant::now() + DEADLINE;
    while !holds() {
        assert!(Instant::now() < limit, "{what}");
        std::thread::sleep(Duration::from_millis(1));
    }
}

#[test]
fn what_is_stored_is_delivered() {
    let dir = tempfile::tempdir().unwrap();
    let server = TestServer::start(config(dir.path()));
    for (queue, address) in [
        ("jobs", server.addresses[0]),
        ("vjobs", server.addresses[1]),
    ] {
        let mut publisher = LineClient::connect(address);
        let mut consumer = LineClient::connect(address);
        assert_eq!(publisher.request(&format!("PUB {queue} before")), "STORED");
        assert_eq!(consumer.request(&format!("SUB {queue}")), "OK");
        assert_eq!(consumer.line(), "MSG before");
        assert_eq!(publisher.request(&format!("PUB {queue} after")), "STORED");
        assert_eq!(consumer.line(), "MSG after");
    }
    // From another front end.
    let mut far = LineClient::connect(server.addresses[3]);
    assert_eq!(far.request("PUB jobs far"), "STORED");
    server.stop();
}

#[test]
fn commands_behind_a_barrier_wait_for_it() {
    let dir = tempfile::tempdir().unwrap();
    let server = TestServer::start(config(dir.path()));
    let mut client = server.connect();
    client.send("SLOW\nPING\nSLOW\nPUB jobs x\nSLOW\nPING");
    let answers: Vec<_> = (0..6).map(|_| client.line()).collect();
    assert_eq!(answers, ["OK", "PONG", "OK", "STORED", "OK", "PONG"]);
    server.stop();
}

#[test]
fn many_messages_keep_their_order_and_are_read_back_from_the_log() {
    const COUNT: usize = 20_000;
    let dir = tempfile::tempdir().unwrap();
    let server = TestServer::start(config(dir.path()));
    for queue in ["jobs", "vjobs"] {
        let mut publisher = server.connect();
        // Twenty megabytes: more than is kept in memory.
        let padding = "p".repeat(1000);
        let writer = std::thread::spawn({
            let mut socket = publisher.lines.get_ref().try_clone().unwrap();
            move || {
                for number in 0..COUNT {
                    let line = format!("PUB {queue} {number} {padding}\n");
                    socket.write_all(line.as_bytes()).unwrap();
                }
            }
        });
        for _ in 0..COUNT {
            assert_eq!(publisher.line(), "STORED");
        }
        writer.join().unwrap();
        let mut consumer = server.connect();
        assert_eq!(consumer.request(&format!("SUB {queue}")), "OK");
        for number in 0..COUNT {
            let line = consumer.line();
            assert_eq!(
                line.split(' ').nth(1),
                Some(number.to_string().as_str()),
                "{queue}"
            );
        }
    }
    server.stop();
}

#[test]
fn a_command_split_over_many_reads_arrives_whole() {
    let dir = tempfile::tempdir().unwrap();
    let server = TestServer::start(config(dir.path()));
    let mut client = server.connect();
    let text = "0123456789".repeat(300_000);
    assert_eq!(client.request(&format!("PUB jobs {text}")), "STORED");
    assert_eq!(client.request("PING"), "PONG");
    assert_eq!(client.request("SUB jobs"), "OK");
    assert!(client.line() == format!("MSG {text}"));
    server.stop();
}

#[test]
fn deliveries_pause_while_a_consumer_does_not_read() {
    const COUNT: usize = 40_000;
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(dir.path());
    config.limits.outbox_bytes = 64 << 10;
    let server = TestServer::start(config);
    let mut consumer = server.connect();
    assert_eq!(consumer.request("SUB jobs"), "OK");
    let mut publisher = server.connect();
    let padding = "p".repeat(1000);
    let mut batch = String::new();
    for number in 0..COUNT {
        batch += &format!("PUB jobs {number} {padding}\n");
        if number % 1000 == 999 {
            publisher
                .lines
                .get_mut()
                .write_all(batch.as_bytes())
                .unwrap();
            batch.clear();
            for _ in 0..1000 {
                assert_eq!(publisher.line(), "STORED");
            }
        }
    }
    // Forty megabytes were published. The sockets hold some of them, and one step may exceed the
    // limit.
    let unsent_max = server.probe.unsent_max.load(Ordering::Relaxed);
    assert!(unsent_max < 8 << 20, "{unsent_max} bytes waited");
    for number in 0..COUNT {
        let line = consumer.line();
        assert_eq!(line.split(' ').nth(1), Some(number.to_string().as_str()));
    }
    server.stop();
}

#[test]
fn unread_answers_pause_reading() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(dir.path());
    config.limits.outbox_bytes = 64 << 10;
    let server = TestServer::start(config);
    let mut greedy = server.connect();
    // The commands fit into one read, but their answers have a gigabyte.
    const COMMANDS: usize = 10_000;
    greedy
        .lines
        .get_mut()
        .write_all(&b"FILL 99999\n".repeat(COMMANDS))
        .unwrap();
    let mut other = server.connect();
    assert_eq!(other.request("PING"), "PONG");
    // The client reads a part of the answers.
    let mut received = 0;
    let mut buffer = vec![0; 1 << 20];
    while received < 100_000 * COMMANDS / 20 {
        received += greedy.lines.read(&mut buffer).unwrap();
    }
    let unsent_max = server.probe.unsent_max.load(Ordering::Relaxed);
    assert!(unsent_max < 1 << 20, "{unsent_max} bytes waited");
    server.stop();
}

/// Writes until the socket is blocked for half a second. Returns the number of written bytes.
fn write_until_blocked(socket: &mut TcpStream, bytes: &[u8]) -> usize {
    socket
        .set_write_timeout(Some(Duration::from_millis(500)))
        .unwrap();
    let mut written = 0;
    while written < bytes.len() {
        match socket.write(&bytes[written..]) {
            Ok(count) => written += count,
            Err(e) if matches!(e.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => break,
            Err(e) => panic!("{e}"),
        }
    }
    socket.set_write_timeout(Some(DEADLINE)).unwrap();
    written
}

#[test]
fn publishers_are_blocked_until_consumers_free_memory() {
    const COUNT: usize = 96;
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(dir.path());
    config.limits.memory_bytes = Some(16 << 20);
    let server = TestServer::start(config);
    let mut watcher = server.connect();
    assert_eq!(watcher.request("WATCH"), "ALARM none");
    let mut publisher = server.connect();
    let padding = "p".repeat(1 << 20);
    let line = |number: usize| format!("PUB vjobs {number} {padding}\n");
    let bytes = String::from_iter((0..COUNT).map(line)).into_bytes();
    let socket = publisher.lines.get_mut();
    let mut written = 0;
    // A server that is only slow blocks a write, too.
    wait_until("the alarm", || {
        let has_alarm = watcher.has_input();
        written += write_until_blocked(socket, &bytes[written..]);
        has_alarm
    });
    // Includes the bytes in the socket buffers.
    assert!(written < 48 << 20, "{written} bytes were taken");
    assert_eq!(watcher.line(), "ALARM memory");
    // A session that publishes now is blocked afterwards. Others are not.
    let mut late = server.connect();
    assert_eq!(late.request("PUB vother x"), "STORED");
    late.send("PING");
    assert_eq!(watcher.request("PING"), "PONG");
    let writer = std::thread::spawn({
        let mut socket = publisher.lines.get_ref().try_clone().unwrap();
        move || socket.write_all(&bytes[written..]).unwrap()
    });
    let mut consumer = server.connect();
    assert_eq!(consumer.request("SUB vjobs"), "OK");
    for number in 0..COUNT {
        let line = consumer.line();
        assert_eq!(line.split(' ').nth(1), Some(number.to_string().as_str()));
    }
    writer.join().unwrap();
    for _ in 0..COUNT {
        assert_eq!(publisher.line(), "STORED");
    }
    assert_eq!(late.line(), "PONG");
    // The alarm may have been raised again while the rest was sent, but it must end.
    assert_eq!(watcher.line(), "ALARM none");
    server.stop();
}

#[test]
fn a_volatile_backlog_is_spilled() {
    const COUNT: usize = 50_000;
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(dir.path());
    config.limits.volatile_bytes = Some(1 << 20);
    // Fifty megabytes are published. If all of them were in memory, publishers would be blocked.
    config.limits.memory_bytes = Some(40 << 20);
    let server = TestServer::start(config);
    let mut watcher = server.connect();
    assert_eq!(watcher.request("WATCH"), "ALARM none");
    let mut publisher = server.connect();
    let padding = "p".repeat(1000);
    for batch in 0..COUNT / 1000 {
        let numbers = batch * 1000..(batch + 1) * 1000;
        let lines: String = numbers
            .map(|n| format!("PUB vjobs {n} {padding}\n"))
            .collect();
        publisher
            .lines
            .get_mut()
            .write_all(lines.as_bytes())
            .unwrap();
        for _ in 0..1000 {
            assert_eq!(publisher.line(), "STORED");
        }
    }
    assert_eq!(watcher.request("PING"), "PONG", "and no alarm before it");
    let folder = dir.path().join("volatile");
    assert!(fs::read_dir(&folder).unwrap().count() > 1);
    // A queue with a fast consumer is not affected.
    let mut quick = server.connect();
    assert_eq!(quick.request("SUB vquick"), "OK");
    assert_eq!(publisher.request("PUB vquick x"), "STORED");
    assert_eq!(quick.line(), "MSG x");
    let mut consumer = server.connect();
    assert_eq!(consumer.request("SUB vjobs"), "OK");
    for number in 0..COUNT {
        let line = consumer.line();
        let expected = number.to_string();
        assert_eq!(line.split(' ').nth(1), Some(expected.as_str()));
        assert_eq!(
            line.len(),
            "MSG ".len() + expected.len() + 1 + padding.len()
        );
    }
    assert_eq!(publisher.request("COUNT vjobs"), "COUNT 0");
    wait_until("the files go", || {
        fs::read_dir(&folder).unwrap().count() == 0
    });
    assert_eq!(watcher.request("PING"), "PONG", "and no alarm before it");
    server.stop();
    assert!(!folder.exists());
}

#[test]
fn publishers_are_blocked_while_the_disk_is_short() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(dir.path());
    config.limits.disk_free_bytes = u64::MAX;
    let server = TestServer::start(config);
    let mut watcher = server.connect();
    assert_eq!(watcher.request("WATCH"), "ALARM disk");
    let mut publisher = server.connect();
    assert_eq!(publisher.request("PUB jobs first"), "STORED");
    publisher.send("PUB jobs second");
    let mut consumer = server.connect();
    assert_eq!(consumer.request("SUB jobs"), "OK");
    assert_eq!(consumer.line(), "MSG first");
    assert_eq!(consumer.request("PING"), "PONG", "and nothing before it");
    server.stop();
    // The second command was never read.
    assert_eq!(publisher.line(), "STOPPING");
}

#[test]
fn unsettled_messages_of_a_closed_session_are_requeued() {
    let dir = tempfile::tempdir().unwrap();
    let server = TestServer::start(config(dir.path()));
    for queue in ["jobs", "vjobs"] {
        let mut holder = server.connect();
        assert_eq!(holder.request(&format!("PUB {queue} one")), "STORED");
        assert_eq!(holder.request(&format!("HOLD {queue}")), "OK");
        assert_eq!(holder.line(), "MSG one");
        drop(holder);
        let mut next = server.connect();
        assert_eq!(next.request(&format!("SUB {queue}")), "OK");
        assert_eq!(next.line(), "MSG one again");
    }
    server.stop();
}

#[test]
fn connections_are_closed_as_the_frontend_asks() {
    let dir = tempfile::tempdir().unwrap();
    let server = TestServer::start(config(dir.path()));
    let closed = |count: usize| {
        wait_until("the front end sees it", || {
            server.probe.closed.load(Ordering::SeqCst) == count
        });
    };
    let mut client = server.connect();
    client.send("CLOSE now");
    let mut rest = Vec::new();
    // The peer may get a reset or an end, but no more data.
    let _ = client.lines.read_to_end(&mut rest);
    assert!(b"BYE\n".starts_with(&rest));
    closed(1);

    let mut client = server.connect();
    client.send("FILL 3000000\nCLOSE sent");
    assert_eq!(client.line().len(), 3_000_000);
    assert_eq!(
        (client.line().as_str(), client.line().as_str()),
        ("BYE", "")
    );
    closed(2);

    let mut client = server.connect();
    assert_eq!(client.request("CLOSE grace"), "BYE");
    // Further input is discarded, and the connection stays open.
    client
        .lines
        .get_mut()
        .write_all(&vec![b'x'; 1 << 20])
        .unwrap();
    assert_eq!(server.probe.closed.load(Ordering::SeqCst), 2);
    drop(client);
    closed(3);

    let mut client = server.connect();
    assert_eq!(client.request("CLOSE 50"), "BYE");
    assert_eq!(client.line(), "");
    closed(4);
    server.stop();
}

#[test]
fn many_connections_and_one_too_many() {
    const MANY: usize = 400;
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(dir.path());
    config.limits.connections = Some(MANY);
    let server = TestServer::start(config);
    let mut clients: Vec<_> = (0..MANY).map(|_| server.connect()).collect();
    for round in 0..3 {
        for client in &mut clients {
            client.send(&format!("PUB jobs {round}"));
        }
        for client in &mut clients {
            assert_eq!(client.line(), "STORED");
        }
    }
    let mut refused = server.connect();
    let mut rest = Vec::new();
    let _ = refused.lines.read_to_end(&mut rest);
    assert!(rest.is_empty());
    clients.truncate(MANY / 2);
    wait_until("their ends are heard", || {
        server.probe.closed.load(Ordering::SeqCst) == MANY / 2
    });
    assert_eq!(server.connect().request("PING"), "PONG");
    assert_eq!(clients[0].request("PING"), "PONG");
    server.stop();
}

#[test]
fn an_orderly_stop_says_goodbye_and_keeps_everything() {
    let dir = tempfile::tempdir().unwrap();
    let server = TestServer::start(config(dir.path()));
    let mut client = server.connect();
    for number in 0..10 {
        assert_eq!(client.request(&format!("PUB jobs {number}")), "STORED");
        assert_eq!(client.request(&format!("PUB vjobs {number}")), "STORED");
    }
    let probe = server.probe.clone();
    server.stop();
    assert_eq!(
        (client.line().as_str(), client.line().as_str()),
        ("STOPPING", "")
    );
    let heard = [&probe.opened, &probe.closed].map(|count| count.load(Ordering::SeqCst));
    assert_eq!(heard, [1, 1]);

    for _ in 0..2 {
        let server = TestServer::start(config(dir.path()));
        let mut client = server.connect();
        assert_eq!(client.request("HOLD jobs"), "OK");
        for number in 0..10 {
            let line = client.line();
            assert_eq!(line.split(' ').nth(1), Some(number.to_string().as_str()));
        }
        assert_eq!(client.request("PING"), "PONG");
        server.stop();
    }
}

#[test]
fn a_second_server_is_locked_out() {
    let dir = tempfile::tempdir().unwrap();
    let server = TestServer::start(config(dir.path()));
    let refused = Server::open(&config(dir.path()), line_parts());
    assert!(matches!(
        refused,
        Err(ServerError::Engine(engine::EngineError::Store(
            store::StoreError::Locked { .. }
        )))
    ));
    server.stop();
}

#[test]
fn an_open_listener_needs_a_user() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(dir.path());
    config.listeners.bind = vec!["0.0.0.0".parse().unwrap()];
    let refused = Server::open(&config, line_parts()).err().expect("refused");
    assert!(refused.to_string().contains("[[users]]"), "{refused}");
    config.users.push(UserConfig::new("ann", "sesame"));
    assert!(Server::open(&config, line_parts()).is_ok());
}

/// Runs in a separate process, started by [`ServerProcess::start`]. Without the variable it does
/// nothing.
#[test]
fn serve_in_a_process_of_its_own() {
    let Ok(data_dir) = std::env::var("TROIKA_TEST_DATA_DIR") else {
        return;
    };
    let disk = Arc::new(FileDisk::new(&data_dir));
    let served = server::serve(
        disk,
        &config(Path::new(&data_dir)),
        line_parts(),
        Arc::default(),
    );
    served.unwrap_or_else(|fault| panic!("{fault}"));
}

struct ServerProcess {
    child: Child,
    address: SocketAddr,
    /// Keeps the pipe open, so that the process can write to it.
    _stdout: std::io::Lines<BufReader<ChildStdout>>,
}

impl ServerProcess {
    fn start(data_dir: &Path) -> ServerProcess {
        let mut child = Command::new(std::env::current_exe().unwrap())
            .args(["--exact", "serve_in_a_process_of_its_own", "--nocapture"])
            .env("TROIKA_TEST_DATA_DIR", data_dir)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let ready = lines
            .by_ref()
            .map_while(Result::ok)
            .find_map(|line| Some(line.split_once("troika ready")?.1.to_owned()))
            .expect("it says that it is ready");
        let amqp = ready
            .split(' ')
            .find_map(|word| word.strip_prefix("amqp="))
            .unwrap();
        ServerProcess {
            child,
            address: amqp.parse().unwrap(),
            _stdout: lines,
        }
    }

    fn kill(mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }

    /// Sends SIGTERM and expects an exit without an error.
    fn stop(mut self) {
        kill_process(Pid::from_child(&self.child), Signal::TERM).unwrap();
        assert!(self.child.wait().unwrap().success());
    }
}

impl Drop for ServerProcess {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Every confirmed number must be there, in order. Unconfirmed ones may be there, too.
fn check_numbers(address: SocketAddr, confirmed: &[usize]) {
    let mut holder = LineClient::connect(address);
    assert_eq!(holder.request("HOLD jobs"), "OK");
    let mut previous = None;
    for wanted in confirmed {
        loop {
            let line = holder.line();
            let number: usize = line.split(' ').nth(1).expect("a message").parse().unwrap();
            assert!(previous < Some(number), "{number} after {previous:?}");
            previous = Some(number);
            if number == *wanted {
                break;
            }
            assert!(
                !confirmed.contains(&number),
                "{number} came before {wanted}"
            );
        }
    }
}

#[test]
fn what_was_confirmed_survives_a_kill() {
    let dir = tempfile::tempdir().unwrap();
    let mut confirmed = Vec::new();
    let mut next = 0;
    for round in 0..5 {
        let process = ServerProcess::start(dir.path());
        check_numbers(process.address, &confirmed);
        let mut client = LineClient::connect(process.address);
        let (start, count) = (next, 300 + 123 * round);
        // The last ones are in transit when the process is killed.
        for _ in 0..count + 50 {
            client.send(&format!("PUB jobs {next}"));
            next += 1;
        }
        for number in start..start + count {
            assert_eq!(client.line(), "STORED");
            confirmed.push(number);
        }
        process.kill();
    }
    let process = ServerProcess::start(dir.path());
    check_numbers(process.address, &confirmed);
    process.stop();
    let process = ServerProcess::start(dir.path());
    check_numbers(process.address, &confirmed);
    process.kill();
}
