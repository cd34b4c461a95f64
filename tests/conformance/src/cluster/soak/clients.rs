//! The dialogue with the client programs. They get `hosts=A,B,C`, obey commands, and judge only the bodies.
//!
//! | line | from | meaning |
//! |---|---|---|
//! | `flow NAME KIND BYTES LIFETIME_MS` | harness | starts a flow |
//! | `send NAME COUNT` | harness | send this many more messages, each again until it is confirmed |
//! | `come NAME`, `leave NAME` | harness | the consumer connects, or disconnects |
//! | `subscribed NAME` | program | the destination keeps messages for the consumer from now on |
//! | `confirmed NAME ID` | program | the server has confirmed this message |
//! | `received NAME ID`, `damaged NAME ID` | program | a delivery with the right body, or with another one |
//! | `failed NAME REASON` | program | a client will try again |

use super::flows::{FLOWS, PROGRAMS, SoakFlow};
use super::ledger::FlowLedger;
use crate::cluster::nodes::TestCluster;
use crate::program::{self, RunningProgram};

pub struct SoakClients {
    pub ledgers: Vec<FlowLedger>,
    programs: Vec<RunningProgram>,
}

impl SoakClients {
    pub fn start(cluster: &TestCluster) -> Result<SoakClients, String> {
        let hosts = Vec::from_iter(cluster.nodes.iter().map(|node| node.address.as_str()));
        let mut programs = Vec::new();
        for client in PROGRAMS {
            let mut command =
                program::command(client.language, client.program, client.set, &cluster.dir)?;
            command.arg(format!("hosts={}", hosts.join(",")));
            programs.push(RunningProgram::start(
                cluster.at_clients(&command),
                program::ends_a_step,
            )?);
        }
        for flow in FLOWS {
            let (bytes, lifetime) = (flow.message_bytes, flow.lifetime.millis());
            programs[flow.program].send_line(&format!(
                "flow {} {} {bytes} {lifetime}",
                flow.name, flow.kind
            ));
        }
        let ledgers = FLOWS.iter().map(FlowLedger::new).collect();
        Ok(SoakClients { ledgers, programs })
    }

    pub fn ledger(&mut self, name: &str) -> &mut FlowLedger {
        let found = self.ledgers.iter_mut().find(|it| it.flow.name == name);
        found.expect("the name of a flow")
    }

    pub fn send(&mut self, name: &str, count: u64, today: u32) {
        let ledger = self.ledger(name);
        ledger.order(count, today);
        let program = ledger.flow.program;
        self.programs[program].send_line(&format!("send {name} {count}"));
    }

    /// Orders a day's messages of the chosen flows.
    pub fn send_daily(&mut self, today: u32, is_chosen: impl Fn(&SoakFlow) -> bool) {
        for flow in FLOWS.iter().filter(|it| it.per_day > 0 && is_chosen(it)) {
            self.send(flow.name, flow.per_day, today);
        }
    }

    /// Connects the consumers of the chosen flows, and disconnects the others.
    pub fn consume(&mut self, is_chosen: impl Fn(&SoakFlow) -> bool) {
        for ledger in &mut self.ledgers {
            let flow = ledger.flow;
            if ledger.is_present != is_chosen(flow) {
                ledger.is_present = !ledger.is_present;
                let verb = if ledger.is_present { "come" } else { "leave" };
                self.programs[flow.program].send_line(&format!("{verb} {}", flow.name));
            }
        }
    }

    /// Enters the programs' new lines in the ledgers. Failures and other output go to the story.
    pub fn listen(&mut self, cluster: &TestCluster, today: u32) -> Result<(), String> {
        for program in &mut self.programs {
            for line in program.take_lines() {
                let mut words = line.splitn(3, ' ');
                let [event, name, detail] = [(); 3].map(|()| words.next().unwrap_or_default());
                let ledger = self.ledgers.iter_mut().find(|it| it.flow.name == name);
                if ledger.is_none() || event == "failed" {
                    cluster.tell(&line);
                }
                if let Some(ledger) = ledger {
                    ledger.note(event, detail, today)?;
                }
            }
            if !program.is_running() {
                program.finish();
                return Err(format!("a client has ended:\n{}", program.tail()));
            }
        }
        Ok(())
    }

    pub fn live_bytes(&self, today: u32) -> u64 {
        self.ledgers.iter().map(|it| it.live_bytes(today)).sum()
    }
}
