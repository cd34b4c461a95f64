//! The requests of `mqadmin`: those to one address share a connection. They are signed if `tools.yml` has keys.

use std::collections::BTreeMap;
use std::env;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use config::SecretKey;
use config::foreign::rocketmq::name_servers;
use config::plain_acl::{TOOLS_FILE, conf_folder_with, tool_keys};
use remoting::body::{BrokerData, ClusterInfo, TopicList, TopicRouteData, from_slice};
use remoting::client::RemotingClient;
use remoting::json::Json;
use remoting::{RequestCode, ResponseCode, Version};
use terminal::say::say;

use crate::connection::{RemotingAnswer, RemotingConnection};

pub const MASTER: i64 = 0;
/// A change waits for the broker's disk, and in a cluster perhaps for an election.
pub const ANSWER_WAIT_MAX: Duration = Duration::from_secs(20);
/// Scripts look for this line of Apache's tool.
const NO_CLUSTER: &str = "[error] Make sure the specified clusterName exists or the name server connected to is \
                          correct.";

pub type RequestFields<'a> = [(&'a str, &'a str)];

pub struct AdminClient {
    /// It is copied for each connection.
    unconnected: RemotingClient,
    name_servers: Vec<String>,
    /// Whether `-n` has named them.
    pub has_option: bool,
    /// By address. A peer is taken out for the time of a request.
    peers: Mutex<BTreeMap<String, Peer>>,
}

enum Peer {
    Connected(RemotingConnection),
    /// It is left alone for as long as its failure has taken, so that a survey does not wait for it in each topic.
    Failed {
        why: String,
        until: Instant,
    },
}

impl AdminClient {
    /// `option` is the value of `-n`.
    pub fn new(option: Option<String>) -> Result<AdminClient, String> {
        let has_option = option.is_some();
        let list = option.unwrap_or_else(config::foreign::rocketmq::default_name_servers);
        let name_servers = name_servers(&list);
        let mut unconnected = RemotingClient::new(Version::V5_3_3);
        if let Some((access_key, secret_key)) = read_keys()? {
            unconnected.sign_with(&access_key, &secret_key.0);
        }
        let wants_tls =
            |name: &&str| env::var(name).is_ok_and(|it| it.contains("-Dtls.enable=true"));
        if let Some(name) = ["JAVA_OPT", "JAVA_OPT_EXT"].into_iter().find(wants_tls) {
            return Err(format!(
                "{name} has -Dtls.enable=true, but only Apache's mqadmin has TLS; use that, or unset {name} to \
                 connect without TLS"
            ));
        }
        Ok(AdminClient {
            unconnected,
            name_servers: name_servers.map_err(|why| format!("-n or NAMESRV_ADDR: {why}"))?,
            has_option,
            peers: Mutex::default(),
        })
    }

    pub fn name_servers(&self) -> Result<&[String], String> {
        if self.name_servers.is_empty() {
            return Err("no name server is named by -n or NAMESRV_ADDR".into());
        }
        Ok(&self.name_servers)
    }

    /// A connection that no other request uses.
    pub fn connect(&self, address: &str, limit: Duration) -> Result<RemotingConnection, String> {
        let opened = RemotingConnection::open(self.unconnected.clone(), address, limit);
        opened.map_err(|why| unreachable(address, &why))
    }

    /// The answer, whatever its code.
    pub fn exchange(
        &self,
        address: &str,
        code: RequestCode,
        fields: &RequestFields<'_>,
        body: &[u8],
    ) -> Result<RemotingAnswer, String> {
        let peers = || self.peers.lock().expect("no request panics");
        let (start, known) = (Instant::now(), peers().remove(address));
        let connection = match known {
            Some(Peer::Failed { why, until }) if start < until => {
                peers().insert(
                    address.into(),
                    Peer::Failed {
                        why: why.clone(),
                        until,
                    },
                );
                return Err(why);
            }
            Some(Peer::Connected(connection)) if connection.is_idle() => Ok(connection),
            Some(Peer::Connected(_) | Peer::Failed { .. }) | None => {
                self.connect(address, ANSWER_WAIT_MAX)
            }
        };
        let answer = connection.and_then(|mut connection| {
            let answer = connection.call((code, fields, body));
            let answer = answer.map_err(|why| unreachable(address, &why))?;
            peers().insert(address.into(), Peer::Connected(connection));
            Ok(answer)
        });
        answer.inspect_err(|why| {
            let (why, until) = (why.clone(), Instant::now() + start.elapsed());
            peers().insert(address.into(), Peer::Failed { why, until });
        })
    }

    /// The body of a successful answer.
    pub fn call(
        &self,
        address: &str,
        code: RequestCode,
        fields: &RequestFields<'_>,
        body: &[u8],
    ) -> Result<Vec<u8>, String> {
        successful(self.exchange(address, code, fields, body)?)
    }

    pub fn read<T: Json>(
        &self,
        address: &str,
        code: RequestCode,
        fields: &RequestFields<'_>,
    ) -> Result<T, String> {
        decoded(&self.call(address, code, fields, &[])?)
    }

    /// The answer of the first name server that can be reached.
    pub fn ask_name_server(
        &self,
        code: RequestCode,
        fields: &RequestFields<'_>,
    ) -> Result<RemotingAnswer, String> {
        let mut failures = Vec::new();
        for address in self.name_servers()? {
            match self.exchange(address, code, fields, &[]) {
                Ok(answer) => return Ok(answer),
                Err(why) => failures.push(why),
            }
        }
        Err(failures.join("; "))
    }

    /// Name servers do not tell each other about a change.
    pub fn tell_name_servers(
        &self,
        code: RequestCode,
        fields: &RequestFields<'_>,
    ) -> Result<(), String> {
        at_each(self.name_servers()?, |address| {
            self.call(address, code, fields, &[]).map(drop)
        })
    }

    /// By name.
    pub fn brokers(&self) -> Result<Vec<BrokerData>, String> {
        let answer = self.ask_name_server(RequestCode::GetBrokerClusterInfo, &[])?;
        let info: ClusterInfo = decoded(&successful(answer)?)?;
        Ok(info.broker_addr_table.into_values().collect())
    }

    /// The brokers of a cluster, at least one.
    pub fn cluster(&self, name: &str) -> Result<Vec<BrokerData>, String> {
        let mut brokers = self.brokers()?;
        brokers.retain(|it| it.cluster == name);
        if brokers.is_empty() {
            say!("{NO_CLUSTER}");
            return Err(format!("the name server lists no cluster {name:?}"));
        }
        Ok(brokers)
    }

    /// The addresses of a cluster's masters, at least one.
    pub fn masters(&self, cluster: &str) -> Result<Vec<String>, String> {
        let brokers = self.cluster(cluster)?.into_iter();
        let masters = Vec::from_iter(brokers.filter_map(|mut it| it.broker_addrs.remove(&MASTER)));
        if masters.is_empty() {
            return Err(format!("the cluster {cluster:?} has no master"));
        }
        Ok(masters)
    }

    /// Sorted.
    pub fn topics(&self) -> Result<Vec<String>, String> {
        let answer = self.ask_name_server(RequestCode::GetAllTopicListFromNameServer, &[])?;
        let mut list: TopicList = decoded(&successful(answer)?)?;
        list.topic_list.sort_unstable();
        Ok(list.topic_list)
    }

    /// In the name server's order, on which that of the queues in Apache's tool depends.
    pub fn unsorted_route(&self, topic: &str) -> Result<TopicRouteData, String> {
        let answer = self.ask_name_server(RequestCode::GetRouteInfoByTopic, &[("topic", topic)])?;
        decoded(&successful(answer)?)
    }

    /// Its brokers are sorted by name.
    pub fn route(&self, topic: &str) -> Result<TopicRouteData, String> {
        self.route_or_refusal(topic)?
    }

    /// The inner error is the name server's answer that it has no such topic.
    pub fn route_or_refusal(&self, topic: &str) -> Result<Result<TopicRouteData, String>, String> {
        let answer = self.ask_name_server(RequestCode::GetRouteInfoByTopic, &[("topic", topic)])?;
        if answer.code == ResponseCode::TopicNotExist.to_wire() {
            return Ok(Err(refusal(&answer)));
        }
        let mut route: TopicRouteData = decoded(&successful(answer)?)?;
        (route.broker_datas).sort_by(|a, b| a.broker_name.cmp(&b.broker_name));
        (route.queue_datas).sort_by(|a, b| a.broker_name.cmp(&b.broker_name));
        Ok(Ok(route))
    }
}

/// The master of each broker in a route, or else a slave.
pub fn readable(route: &TopicRouteData) -> impl Iterator<Item = &str> {
    let brokers = route.broker_datas.iter();
    brokers.filter_map(|it| it.broker_addrs.values().next().map(String::as_str))
}

/// A light queue of Apache's broker has no route. Tools take that of the topic which `-c` names.
pub fn light_parent<'a>(topic: &str, cluster: Option<&'a str>) -> Option<&'a str> {
    cluster.filter(|_| topic.starts_with("%LMQ%"))
}

/// Goes on after a failure, so that one broker that is down does not keep a change from the others.
pub fn for_each<T>(
    all: impl IntoIterator<Item = T>,
    mut run: impl FnMut(T) -> Result<(), String>,
) -> Result<(), String> {
    let mut failures = Vec::new();
    for why in all.into_iter().filter_map(|it| run(it).err()) {
        if !failures.contains(&why) {
            failures.push(why);
        }
    }
    if failures.is_empty() {
        return Ok(());
    }
    Err(failures.join("\n"))
}

pub fn at_each(
    addresses: &[String],
    run: impl FnMut(&str) -> Result<(), String>,
) -> Result<(), String> {
    for_each(addresses.iter().map(String::as_str), run)
}

/// The first success among the brokers of a route, or else the first failure.
pub fn at_any<T>(
    route: &TopicRouteData,
    ask: impl FnMut(&str) -> Result<T, String>,
) -> Result<T, String> {
    let mut answers = readable(route).map(ask);
    let first = answers.next().ok_or("the route has no broker")?;
    first.or_else(|why| answers.find_map(Result::ok).ok_or(why))
}

/// The body, or the refusal in the words of Apache's tool.
pub fn successful(answer: RemotingAnswer) -> Result<Vec<u8>, String> {
    Ok(answer.successful()?.body)
}

fn unreachable(address: &str, why: &str) -> String {
    format!("connect to {address} failed: {why}")
}

pub fn refusal(answer: &RemotingAnswer) -> String {
    format!("CODE: {}  DESC: {}", answer.code, answer.remark)
}

pub fn decoded<T: Json>(body: &[u8]) -> Result<T, String> {
    from_slice(body).map_err(|error| format!("the answer is malformed: {error}"))
}

/// `ROCKETMQ_HOME`, or else the folder above `bin/mqadmin`.
fn home() -> Option<PathBuf> {
    let named = env::var_os("ROCKETMQ_HOME").filter(|it| !it.is_empty());
    named.map(PathBuf::from).or_else(|| {
        let program = PathBuf::from(env::args_os().next()?);
        let folder = program.parent().filter(|it| *it != Path::new(""))?;
        program.ends_with("mqadmin").then(|| folder.join(".."))
    })
}

/// In the container image, the file may be mounted where RocketMQ's image has it.
fn read_keys() -> Result<Option<(String, SecretKey)>, String> {
    let conf = conf_folder_with(TOOLS_FILE).or_else(|| Some(home()?.join("conf")));
    let keys = conf.map_or(Ok(None), |conf| tool_keys(&conf.join(TOOLS_FILE)));
    keys.map_err(|error| error.to_string())
}
