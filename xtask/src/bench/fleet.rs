//! Devices with generated passwords connect by MQTT, all at once, to a broker that has just started.
//!
//! RabbitMQ gets its users from Troika's exported definitions, so both check the same hashes.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use std::{fs, thread};

use super::BenchPlan;
use super::load::median;
use crate::peers::brokers::RunningBroker;
use crate::peers::brokers::mqtt::MqttBroker;
use crate::peers::install::CONDA_RABBITMQ;
use crate::peers::usage::UsageDelta;

const DEVICES: usize = 2000;
/// A broker finishes the work of its start in this time, which is not measured.
const SETTLING: Duration = Duration::from_secs(5);
const ANSWER_MAX: Duration = Duration::from_secs(30);
/// The CONNACK of MQTT 3.1.1 for a new session.
const ACCEPTED: [u8; 4] = [0x20, 2, 0, 0];

pub fn run(plan: &BenchPlan, binary: &Path) -> Result<(), String> {
    super::mqtt::allow_all_files()?;
    let mut troika = MqttBroker::Troika.start(binary)?;
    let names = String::from_iter((0..DEVICES).map(|number| format!(" device-{number}")));
    let data = troika.data_dir();
    let users = output(
        binary,
        &data,
        &format!("user generate{names} --permission .* .* .*"),
    )?;
    let definitions = data.with_file_name("definitions.json");
    fs::write(&definitions, output(binary, &data, "definitions export")?)
        .map_err(|error| error.to_string())?;
    let (mut own, mut other) = (Vec::new(), Vec::new());
    for _ in 0..plan.rounds {
        troika = troika.restart_with_mqtt(binary)?;
        own.push(connect_all(&troika, &users).map_err(|error| format!("Troika: {error}"))?);
        let rabbitmq = RunningBroker::rabbitmq_for_fleet(&definitions)?;
        other.push(connect_all(&rabbitmq, &users).map_err(|error| format!("RabbitMQ: {error}"))?);
    }
    println!("| {DEVICES} devices | CPU, s | until all are in, s |\n|---|---:|---:|");
    let rows = [
        ("Troika".to_owned(), own),
        (format!("RabbitMQ {CONDA_RABBITMQ}"), other),
    ];
    let [own, other] = rows.map(|(name, rounds)| {
        let cpu_s = median(rounds.iter().map(|it| it.cpu_s).collect());
        let elapsed_s = median(rounds.iter().map(|it| it.elapsed_s).collect());
        println!("| {name} | {cpu_s:.2} | {elapsed_s:.2} |");
        cpu_s
    });
    let verdict = if own <= other { "met" } else { "missed" };
    println!("\nThe goal, at most RabbitMQ's CPU time, is {verdict}.");
    Ok(())
}

fn output(troika: &Path, data: &Path, words: &str) -> Result<String, String> {
    let mut command = Command::new(troika);
    command.args(words.split(' ')).arg("--data-dir").arg(data);
    let output = command.output().map_err(|error| error.to_string())?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into());
    }
    Ok(String::from_utf8_lossy(&output.stdout).into())
}

/// `users` is the output of `troika user generate`. Fails unless each one is admitted.
fn connect_all(broker: &RunningBroker, users: &str) -> io::Result<UsageDelta> {
    thread::sleep(SETTLING);
    let (before, mut devices) = (broker.tree.usage(), Vec::new());
    for (name, password) in users.lines().skip(1).filter_map(|it| it.split_once(',')) {
        let mut device = TcpStream::connect((broker.host, broker.ports.mqtt()))?;
        device.set_read_timeout(Some(ANSWER_MAX))?;
        device.write_all(&connect_packet(name, password))?;
        devices.push(device);
    }
    assert_eq!(devices.len(), DEVICES);
    for device in &mut devices {
        let mut answer = [0; 4];
        device.read_exact(&mut answer)?;
        if answer != ACCEPTED {
            return Err(io::Error::other(format!("a device got {answer:?}")));
        }
    }
    Ok(before.until(&broker.tree.usage()))
}

/// Asks for a clean session, with the name as the client id. The packet must have less than 128 bytes.
fn connect_packet(name: &str, password: &str) -> Vec<u8> {
    let mut body = b"\0\x04MQTT\x04\xc2\0\0".to_vec();
    for text in [name, name, password] {
        body.extend([0, text.len() as u8]);
        body.extend(text.bytes());
    }
    [vec![0x10, body.len() as u8], body].concat()
}
