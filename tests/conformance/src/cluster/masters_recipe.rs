//! The guides' recipes `2m-2s-sync` and `2m-2s-async`, run as typed, and then each failure under Apache's clients 4.4.
//!
//! The consumer of the group `shop` is started anew for each failure, so it depends on the stored offsets. That of the
//! group `steady` lives through all of them. It is suspended before a kill: version 4.4 waits 30 seconds for the pulls
//! that a killed broker has not answered.

use rustix::process::Signal;

use super::java_recipes::{DrivenProgram, shows};
use super::load::LoadClient;
use super::masters::SitePart::{Master, NameServer, Slave};
use super::masters::{self, BROKER_NAMES, CLUSTER_NAME, MastersSite, NAME_SERVERS, SitePart};
use super::nodes::{TestCluster, expect};
use super::{ClusterCase, ClusterTrial};

const CLIENTS: LoadClient = LoadClient::driven("cluster.MastersAndSlaves", "rocketmq-4.4");
const TOOL: LoadClient = LoadClient::driven("cluster.BrokerGroups", "rocketmq-5.3");

pub const SCENARIOS: &[ClusterCase] = &[ClusterCase {
    clients: &[CLIENTS, TOOL],
    ..ClusterCase::new("of two, recipe of RocketMQ's masters", |trial| {
        masters::with_site(trial, both_recipes)
    })
}];

const CONFIRMED: &str = "SEND_OK";
const NO_SLAVE: &str = "SLAVE_NOT_AVAILABLE";
const SLOW_SLAVE: &str = "FLUSH_SLAVE_TIMEOUT";

/// Of each broker name.
const QUEUES: usize = 4;

/// A row of `clusterList`: a process, and its `brokerId`.
type ClusterListRow = (SitePart, u8);

const AS_IN_THE_FILES: [ClusterListRow; 4] =
    [(Master(0), 0), (Slave(0), 1), (Master(1), 0), (Slave(1), 1)];

struct MastersRecipe<'a> {
    cluster: &'a mut TestCluster,
    site: &'a mut MastersSite,
    clients: DrivenProgram,
    /// `mqadmin` 5.
    tool: DrivenProgram,
    topic: &'static str,
}

fn both_recipes(trial: &mut ClusterTrial, site: &mut MastersSite) -> Result<String, String> {
    let mut recipe = MastersRecipe {
        clients: DrivenProgram::start(&trial.cluster, &CLIENTS)?,
        tool: DrivenProgram::start(&trial.cluster, &TOOL)?,
        cluster: &mut trial.cluster,
        site,
        topic: "Orders",
    };
    recipe.set_up("SYNC_MASTER")?;
    recipe.read_logs()?;
    recipe.inspect()?;
    recipe.slave_is_down()?;
    recipe.master_is_down()?;
    recipe.machine_is_down()?;
    recipe.master_returns_empty()?;
    recipe.slave_takes_over()?;
    recipe.shut_down()?;
    recipe.topic = "Events";
    recipe.set_up("ASYNC_MASTER")?;
    recipe.group_reads_at_slaves()?;
    recipe.master_does_not_wait()?;
    Ok(String::new())
}

/// The steps of the recipe, and the failures.
impl MastersRecipe<'_> {
    fn set_up(&mut self, role: &str) -> Result<(), String> {
        masters::configure(self.cluster, |file| file.replace("SYNC_MASTER", role))?;
        self.site.start_all(self.cluster)?;
        self.wait_for_list(&AS_IN_THE_FILES)?;
        let topic = self.topic;
        self.mqadmin(
            &format!("updateTopic -c {CLUSTER_NAME} -t {topic} -r {QUEUES} -w {QUEUES}"),
            &["create topic to …:10911 success."; 2],
        )?;
        self.step(&format!("start {} {topic}", NAME_SERVERS.join(";")))?;
        self.wait_for_confirms()
    }

    fn read_logs(&mut self) -> Result<(), String> {
        for machine in 0..2 {
            let boot = "The Name Server boot success. serializeType=JSON";
            let mut of_name_server = vec![boot.to_owned()];
            self.wait_for_output(NameServer(machine), boot)?;
            let registered = |at| format!("to name server {at} OK");
            let mut of_brokers = Vec::from(NAME_SERVERS.map(registered));
            for broker in SitePart::BROKERS {
                let (name, address) = (name_of(broker), broker.address(self.cluster));
                of_name_server.push(format!("new broker registered, {address}"));
                if broker.machine() == machine {
                    let boot = format!(
                        "The broker[{name}, {address}] boot success. serializeType=JSON and name server is {}",
                        NAME_SERVERS.join(";")
                    );
                    self.wait_for_output(broker, &boot)?;
                    of_brokers.push(boot);
                }
            }
            for (file, lines) in [("namesrv.log", of_name_server), ("broker.log", of_brokers)] {
                let command = format!("cat ~/logs/rocketmqlogs/{file}");
                self.site.wait(self.cluster, file, |cluster| {
                    let log = masters::typed(cluster, machine, &command)?;
                    let check = |line| expect(log.contains(line), format!("no {line} in\n{log}"));
                    lines.iter().map(String::as_str).try_for_each(check)
                })?;
            }
        }
        Ok(())
    }

    /// The dashboard's page of the cluster makes the requests of `clusterList` and `getBrokerConfig`.
    fn inspect(&mut self) -> Result<(), String> {
        let rows = self.rows(&AS_IN_THE_FILES);
        let rows = Vec::from_iter(rows.iter().map(String::as_str));
        let command = format!("mqadmin clusterList -n {}", NAME_SERVERS[1]);
        self.wait_for_step(&command, &rows)?;
        self.wait_for_step("create Created", &["… SEND_OK"])?;
        self.step("consume steady")?;
        self.shop(|_| Ok(()))?;
        let (master, slave) = ("rocketmq-master1:10911", "rocketmq-slave1:11011");
        let of_master = format!("#MasterAddr {}:10912", self.cluster.nodes[0].address);
        for (command, output) in [
            (
                format!("getBrokerConfig -b {master}"),
                "brokerRole = SYNC_MASTER",
            ),
            (format!("getBrokerConfig -b {slave}"), "brokerRole = SLAVE"),
            (format!("getBrokerConfig -b {slave}"), "brokerId = 1"),
            (format!("brokerStatus -b {slave}"), "brokerVersionDesc : V…"),
            (format!("haStatus -b {master}"), "#InSyncSlaveNum 1"),
            (format!("haStatus -b {slave}"), &of_master),
            (
                format!("updateTopic -b {slave} -t AtSlave"),
                "…MQClientException: CODE: …",
            ),
        ] {
            self.mqadmin(&command, &[output])?;
        }
        self.mqadmin(
            "topicStatus -t Orders",
            &["broker-a 3 0 …", "broker-b 3 0 …"],
        )
    }

    fn slave_is_down(&mut self) -> Result<(), String> {
        self.site.signal(Slave(0), Signal::STOP);
        self.wait_for_sends_without_slave(0, &[SLOW_SLAVE, NO_SLAVE])?;
        self.site.kill(self.cluster, &[Slave(0)]);
        self.wait_for_sends_without_slave(0, &[NO_SLAVE])?;
        self.wait_for_sends(1, &[CONFIRMED])?;
        self.wait_for_list(&[(Master(0), 0), (Master(1), 0), (Slave(1), 1)])?;
        let command = "haStatus -b rocketmq-master1:10911";
        self.mqadmin(command, &["#InSyncSlaveNum 0"])?;
        self.restore(&AS_IN_THE_FILES)
    }

    /// The group `shop` has not read the messages that the slave has missed, so it proves that the slave has caught up.
    fn master_is_down(&mut self) -> Result<(), String> {
        self.suspend_steady()?;
        self.site.kill(self.cluster, &[Master(0)]);
        self.wait_for_list(&[(Slave(0), 1), (Master(1), 0), (Slave(1), 1)])?;
        self.wait_for_step("spread", &["broker-b SEND_OK"; 2 * QUEUES])?;
        let refused = format!("send-to {}", Slave(0).address(self.cluster));
        self.wait_for_step(&refused, &["code 14"])?;
        self.resume_steady()?;
        self.shop(|_| Ok(()))?;
        self.mqadmin(
            "topicStatus -t Orders",
            &["broker-a 3 0 …", "broker-b 3 0 …"],
        )?;
        self.restore(&AS_IN_THE_FILES)?;
        self.shop(Self::wait_for_confirms)
    }

    fn machine_is_down(&mut self) -> Result<(), String> {
        self.suspend_steady()?;
        self.site.kill(self.cluster, &SitePart::on(1));
        self.wait_for_list(&[(Master(0), 0), (Slave(1), 1)])?;
        self.wait_for_sends_without_slave(0, &[NO_SLAVE])?;
        self.wait_for_step("spread", &["broker-a SLAVE_NOT_AVAILABLE"; 2 * QUEUES])?;
        self.resume_steady()?;
        self.shop(|_| Ok(()))?;
        self.restore(&AS_IN_THE_FILES)?;
        self.shop(Self::wait_for_confirms)
    }

    fn master_returns_empty(&mut self) -> Result<(), String> {
        self.suspend_steady()?;
        self.site.wipe(self.cluster, Master(1))?;
        self.restore(&AS_IN_THE_FILES)?;
        self.resume_steady()?;
        self.read_all("after_return")
    }

    fn slave_takes_over(&mut self) -> Result<(), String> {
        self.suspend_steady()?;
        self.site.wipe(self.cluster, Master(0))?;
        self.site.wait(self.cluster, "the take-over", |cluster| {
            masters::typed(
                cluster,
                Slave(0).machine(),
                "troika cluster take-over --yes",
            )
        })?;
        self.wait_for_list(&[(Slave(0), 0), (Master(1), 0), (Slave(1), 1)])?;
        self.wait_for_sends_without_slave(0, &[NO_SLAVE])?;
        self.read_all("after_take_over")?;
        self.restore(&[(Slave(0), 0), (Master(0), 1), (Master(1), 0), (Slave(1), 1)])?;
        self.resume_steady()?;
        self.step("stop steady").map(drop)
    }

    fn shut_down(&mut self) -> Result<(), String> {
        self.step("end")?;
        for machine in [1, 0] {
            let [name_server, master, slave] = SitePart::on(machine);
            self.mqshutdown("broker", &[master, slave])?;
            if machine == 1 {
                self.wait_for_list(&[(Master(0), 1), (Slave(1), 1)])?;
            }
            self.mqshutdown("namesrv", &[name_server])?;
        }
        Ok(())
    }

    fn group_reads_at_slaves(&mut self) -> Result<(), String> {
        for words in [
            "updateBrokerConfig -k slaveReadEnable -v true",
            "updateSubGroup -g remote -i 1",
        ] {
            self.mqadmin(&format!("{words} -c {CLUSTER_NAME}"), &["…success…"; 2])?;
        }
        self.step("consume remote")?;
        self.site
            .wait(self.cluster, "pulls at the slaves", |cluster| {
                self.clients.step(cluster, "spread")?;
                self.clients
                    .expect_output(cluster, "sources remote", &["[1]"])
            })?;
        self.wait_for_confirms()?;
        self.wait_for_group("remote")?;
        self.step("stop remote").map(drop)
    }

    fn master_does_not_wait(&mut self) -> Result<(), String> {
        self.site.kill(self.cluster, &[Slave(0)]);
        self.wait_for_list(&[(Master(0), 0), (Master(1), 0), (Slave(1), 1)])?;
        self.wait_for_sends(0, &[CONFIRMED])?;
        self.restore(&AS_IN_THE_FILES)?;
        // The columns are the slave's address, its offset, and what it lacks.
        let has_all = format!("{}:… … 0 … OK …", self.cluster.nodes[1].address);
        self.mqadmin("haStatus -b rocketmq-master1:10911", &[&has_all])?;
        self.site.kill(self.cluster, &[Master(0)]);
        self.wait_for_list(&[(Slave(0), 1), (Master(1), 0), (Slave(1), 1)])?;
        self.read_all("at_slave")
    }
}

/// What the steps consist of.
impl MastersRecipe<'_> {
    fn step(&mut self, line: &str) -> Result<String, String> {
        self.clients.step(self.cluster, line)
    }

    fn wait_for_step(&mut self, line: &str, output: &[&str]) -> Result<(), String> {
        self.site.wait(self.cluster, line, |cluster| {
            self.clients.expect_output(cluster, line, output)
        })
    }

    fn mqadmin(&mut self, words: &str, output: &[&str]) -> Result<(), String> {
        let line = format!("mqadmin {words} -n {}", NAME_SERVERS[0]);
        self.site.wait(self.cluster, &line, |cluster| {
            self.tool.expect_output(cluster, &line, output)
        })
    }

    fn mqshutdown(&mut self, word: &str, parts: &[SitePart]) -> Result<(), String> {
        let line = format!("sh mqshutdown {word}");
        let said = masters::typed(self.cluster, parts[0].machine(), &line)?;
        let request = format!("Send shutdown request to mq{word}(");
        expect(said.matches(&request).count() == parts.len(), &said)?;
        (parts.iter()).try_for_each(|part| self.site.wait_for_end(*part))
    }

    fn wait_for_output(&mut self, part: SitePart, line: &str) -> Result<(), String> {
        self.site.wait(self.cluster, line, |cluster| {
            expect(part.log(cluster).contains(line), "it is not printed")
        })
    }

    /// A row has a version only if the broker itself has answered.
    fn rows(&self, brokers: &[ClusterListRow]) -> Vec<String> {
        let row = |(broker, id): &ClusterListRow| {
            let (name, address) = (name_of(*broker), broker.address(self.cluster));
            format!("{CLUSTER_NAME} {name} {id} {address} V…")
        };
        brokers.iter().map(row).collect()
    }

    /// Waits until each name server that runs lists these brokers, and no other.
    fn wait_for_list(&mut self, brokers: &[ClusterListRow]) -> Result<(), String> {
        let rows = self.rows(brokers);
        for (machine, name_server) in NAME_SERVERS.into_iter().enumerate() {
            if !self.site.runs(NameServer(machine)) {
                continue;
            }
            let line = format!("mqadmin clusterList -n {name_server}");
            self.site.wait(self.cluster, &line, |cluster| {
                let list = self.tool.step(cluster, &line)?;
                let listed = list.lines().filter(|row| row.starts_with(CLUSTER_NAME));
                let has_all = (rows.iter()).all(|row| shows(&list, &[row]));
                let is_right = has_all && listed.count() == rows.len();
                expect(is_right, format!("not {rows:?}, but:\n{list}"))
            })?;
        }
        Ok(())
    }

    /// Starts all processes that do not run.
    fn restore(&mut self, brokers: &[ClusterListRow]) -> Result<(), String> {
        self.site.start_all(self.cluster)?;
        self.wait_for_list(brokers)?;
        self.wait_for_confirms()
    }

    fn wait_for_confirms(&mut self) -> Result<(), String> {
        (0..2).try_for_each(|group| self.wait_for_sends(group, &[CONFIRMED]))
    }

    /// Sends to each queue of a broker name, until all answers are among these.
    fn wait_for_sends(&mut self, group: usize, answers: &[&str]) -> Result<(), String> {
        self.send_until(group, answers, None)
    }

    /// The same, but a single `SEND_OK` fails the scenario.
    fn wait_for_sends_without_slave(
        &mut self,
        group: usize,
        answers: &[&str],
    ) -> Result<(), String> {
        self.send_until(group, answers, Some(CONFIRMED))
    }

    fn send_until(
        &mut self,
        group: usize,
        answers: &[&str],
        wrong: Option<&str>,
    ) -> Result<(), String> {
        let line = format!("send {}", BROKER_NAMES[group]);
        self.site.wait(self.cluster, &line, |cluster| {
            let said = self.clients.step(cluster, &line)?;
            cluster.tell(&said);
            if let Some(wrong) = wrong.filter(|wrong| said.contains(wrong)) {
                return Ok(Err(format!("{line}: {wrong} without a slave")));
            }
            let is_awaited = |row: &&str| answers.iter().any(|answer| row.ends_with(answer));
            let awaited = said.lines().filter(is_awaited).count();
            expect(awaited == QUEUES, format!("not {answers:?}, but:\n{said}")).map(Ok)
        })?
    }

    /// Waits until a group has got every message that a broker has stored.
    fn wait_for_group(&mut self, group: &str) -> Result<(), String> {
        self.wait_for_step(&format!("missing {group}"), &["[]"])
    }

    /// A new group reads the topic from its beginning.
    fn read_all(&mut self, group: &str) -> Result<(), String> {
        self.step(&format!("consume {group}"))?;
        self.wait_for_group(group)?;
        self.step(&format!("stop {group}")).map(drop)
    }

    /// A new consumer of the group `shop` gets all that the earlier ones have not, and nothing else. It ends when the
    /// brokers have its offsets.
    fn shop(&mut self, meanwhile: fn(&mut Self) -> Result<(), String>) -> Result<(), String> {
        self.step("consume shop")?;
        meanwhile(self)?;
        self.wait_for_group("shop")?;
        let line = format!("mqadmin consumerProgress -g shop -n {}", NAME_SERVERS[0]);
        let output = [
            "Orders broker-a 3 …",
            "Orders broker-b 3 …",
            "…Diff Total: 0",
        ];
        self.site.wait(self.cluster, &line, |cluster| {
            self.clients.step(cluster, "commit shop")?;
            self.tool.expect_output(cluster, &line, &output)
        })?;
        let repeated = self.step("stop shop")?;
        let complaint = format!("the group has started from old offsets, and got {repeated}");
        expect(repeated.trim() == "[]", complaint)
    }

    /// The first sends end its pulls, and it has not read the second ones.
    fn suspend_steady(&mut self) -> Result<(), String> {
        self.wait_for_group("steady")?;
        self.step("suspend steady")?;
        (0..2).try_for_each(|_| self.wait_for_confirms())
    }

    fn resume_steady(&mut self) -> Result<(), String> {
        self.step("resume steady")?;
        self.wait_for_group("steady")
    }
}

fn name_of(broker: SitePart) -> &'static str {
    broker.group().map_or("", |group| BROKER_NAMES[group])
}
