//! Asks name servers for their brokers: for `mqproxy`, and for the one command of `mqadmin` that health checks use.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};

use clap::Args;
use config::foreign::rocketmq::name_servers;
use remoting::body::{BrokerData, ClusterInfo, from_slice};
use remoting::client::RemotingClient;
use remoting::{RequestCode, ResponseCode, Version};
use terminal::say::say;

/// For a connection, and for an answer.
pub const WAIT_MAX: Duration = Duration::from_secs(3);

/// List the brokers of a name server, as health checks do with RocketMQ's tool
#[derive(Args)]
pub struct MqadminOptions {
    /// Only clusterList; Apache's own mqadmin has all others
    command: String,
    /// Name servers, separated by semicolons [default: NAMESRV_ADDR]
    #[arg(short = 'n', long = "namesrvAddr", value_name = "HOST:PORT")]
    name_servers: Option<String>,
    #[arg(hide = true, trailing_var_arg = true, allow_hyphen_values = true)]
    others: Vec<String>,
}

pub fn admin(options: &MqadminOptions) -> Result<(), String> {
    if !options.command.eq_ignore_ascii_case("clusterList") || !options.others.is_empty() {
        return Err(
            "this mqadmin has only `clusterList -n HOST:PORT`; Apache's own works with Troika"
                .into(),
        );
    }
    let variable = std::env::var("NAMESRV_ADDR").ok();
    let list = options.name_servers.clone().or(variable);
    let all = brokers(&name_servers(&list.unwrap_or_default())?)?;
    say!(
        "{:<23} {:<23} {:<5} #Addr",
        "#Cluster Name",
        "#Broker Name",
        "#BID"
    );
    for broker in all {
        for (id, address) in &broker.broker_addrs {
            let line = format!(
                "{:<23} {:<23} {id:<5} {address}",
                broker.cluster, broker.broker_name
            );
            say!("{}", line.escape_debug());
        }
    }
    Ok(())
}

pub fn connect(address: &str) -> io::Result<TcpStream> {
    let mut last = Err(ErrorKind::AddrNotAvailable.into());
    for found in address.to_socket_addrs()? {
        last = last.or_else(|_| TcpStream::connect_timeout(&found, WAIT_MAX));
    }
    let stream = last?;
    stream.set_read_timeout(Some(WAIT_MAX))?;
    Ok(stream)
}

/// By name, from the first name server that lists any.
pub fn brokers(name_servers: &[String]) -> Result<Vec<BrokerData>, String> {
    let mut found = Err("no name server is named by -n or NAMESRV_ADDR".to_owned());
    for address in name_servers {
        match ask(address) {
            Ok(listed) if !listed.is_empty() => return Ok(listed),
            listed => {
                found = found.or(listed.map_err(|why| format!("name server {address}: {why}")))
            }
        }
    }
    found
}

fn ask(address: &str) -> Result<Vec<BrokerData>, String> {
    let failed = |error: io::Error| error.to_string();
    let (mut client, mut request) = (RemotingClient::new(Version::V5_3_3), Vec::new());
    client.request_fields(RequestCode::GetBrokerClusterInfo, &[], &[], &mut request);
    let mut stream = connect(address).map_err(failed)?;
    stream.write_all(&request).map_err(failed)?;
    let (limit, mut buffer, mut answer) = (Instant::now() + WAIT_MAX, [0; 4096], None);
    loop {
        let count = stream.read(&mut buffer).map_err(failed)?;
        client.receive(&buffer[..count], |response| {
            if response.response_code() != Some(ResponseCode::Success) {
                return Err(response.refusal());
            }
            let info = from_slice::<ClusterInfo>(response.body);
            answer = Some(info.map_err(|_| "its answer is malformed".to_owned())?);
            Ok(())
        })?;
        if let Some(info) = answer {
            return Ok(info.broker_addr_table.into_values().collect());
        }
        if count == 0 || Instant::now() > limit {
            return Err("it has not answered".into());
        }
    }
}
