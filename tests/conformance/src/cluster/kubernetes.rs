//! Runs the pods of `deploy/kubernetes/cluster.yaml` without Kubernetes.
//!
//! Command, environment, volumes, names and probes come from the manifest and the image's recipe. The harness does
//! the work of the kubelet, and `/etc/hosts` that of the DNS. It does not apply the security context, the resources,
//! or the hook before a stop, and the clients use the pods' addresses instead of the service's.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use serde_json::Value;

use super::machine::{HOSTS_FILE, SECRET};
use super::nodes::{NODES, TestCluster, expect};
use super::{ClusterCase, ClusterTrial, at_path};
use crate::network::BridgedNetwork;
use crate::toolchain::{self, ScenarioNeed};
use crate::{paths, process};

pub const SCENARIOS: &[ClusterCase] = &[ClusterCase {
    needs: &[ScenarioNeed::Yaml],
    ..ClusterCase::new("kubernetes", pods)
}];

const MANIFEST: &str = "deploy/kubernetes/cluster.yaml";
const RECIPE: &str = "deploy/container/Containerfile";
const IMAGE_FOLDERS: [&str; 2] = ["etc/rabbitmq", "var/lib/rabbitmq"];
const TO_JSON: &str =
    "import json, sys, yaml; json.dump(list(yaml.safe_load_all(open(sys.argv[1]))), sys.stdout)";

const NAMESPACE: &str = "shop";
/// The secret that the manifest's first lines create.
const SECRET_NAME: &str = "troika";
const SECRET_VALUES: [(&str, &str); 3] = [
    ("user", "ann"),
    ("password", "sesame"),
    ("cluster-secret", SECRET),
];
/// What the harness needs: its disks are small, and its load has no password.
const HARNESS_SETTINGS: [(&str, &str); 2] = [
    ("TROIKA__LIMITS__DISK_FREE_BYTES", "4000000"),
    ("TROIKA__ACCESS__ANONYMOUS_NETWORKS", "10.77.0.0/24"),
];
/// No machine has its address at first.
const UNUSED_MACHINE: usize = 100;

fn pods(trial: &mut ClusterTrial) -> Result<String, String> {
    let set = StatefulPods::read()?;
    let cluster = &mut trial.cluster;
    for pod in NODES {
        cluster.nodes[pod].name = format!("{}:25672", set.dns_name(pod));
    }
    set.start(cluster, 0)?;
    set.wait_for_probe(cluster, 0, "startupProbe")?;
    cluster.watch("a pod alone is not ready", |cluster| {
        expect(set.probe(cluster, 0, "readinessProbe").is_err(), "it is")
    })?;
    set.wait_for_probe(cluster, 0, "livenessProbe")?;
    set.start(cluster, 1)?;
    set.start(cluster, 2)?;
    for pod in NODES {
        set.wait_for_probe(cluster, pod, "readinessProbe")?;
    }
    trial.found_with_load()?;

    // A rolling update. The first pod gets a new address, and each later one that of the pod before it.
    let mut address = BridgedNetwork::address(UNUSED_MACHINE);
    for pod in NODES.into_iter().rev() {
        let cluster = &mut trial.cluster;
        cluster.nodes[pod].stop()?;
        set.publish_names(cluster, None)?;
        address = change_address(cluster, pod, address)?;
        set.start(cluster, pod)?;
        set.wait_for_probe(cluster, pod, "readinessProbe")?;
        trial.wait_for_recovery()?;
    }

    // A pod loses its volume.
    let cluster = &mut trial.cluster;
    cluster.kill(0);
    cluster.nodes[0].wipe()?;
    set.start(cluster, 0)?;
    set.wait_for_probe(cluster, 0, "readinessProbe")?;
    trial.wait_for_recovery()?;
    Ok(String::new())
}

/// Returns the old address.
fn change_address(cluster: &mut TestCluster, pod: usize, new: String) -> Result<String, String> {
    let shell = |script: &str| {
        let mut shell = Command::new("sh");
        shell.args(["-ec", script]);
        shell
    };
    let change = format!("ip -4 address flush dev cable; ip address add {new}/24 dev cable");
    process::output(&mut cluster.nodes[pod].inside(&shell(&change)))?;
    let forget = shell("ip neighbour flush dev cable");
    let nodes = cluster.nodes.iter().map(|node| node.inside(&forget));
    for mut command in nodes.chain([cluster.at_clients(&forget)]) {
        process::output(&mut command)?;
    }
    Ok(std::mem::replace(&mut cluster.nodes[pod].address, new))
}

/// The StatefulSet, and the recipe of its image.
struct StatefulPods {
    set: Value,
    recipe: String,
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn named<'a>(list: &'a Value, name: &Value) -> Option<&'a Value> {
    items(list).iter().find(|item| item["name"] == *name)
}

fn secret_value(secret: &Value, key: &Value) -> Result<&'static str, String> {
    let mut values = SECRET_VALUES.into_iter();
    let found = values.find(|(name, _)| *secret == SECRET_NAME && key == name);
    found
        .map(|(_, value)| value)
        .ok_or_else(|| format!("the secret {secret} has no key {key}"))
}

impl StatefulPods {
    /// Also checks what the harness takes for granted.
    fn read() -> Result<StatefulPods, String> {
        let mut python = toolchain::python(&ScenarioNeed::Yaml.installed()?)?;
        python.args(["-c", TO_JSON]);
        let json = process::output(python.arg(paths::root().join(MANIFEST)))?;
        let objects: Vec<Value> = serde_json::from_str(&json).map_err(|error| error.to_string())?;
        let of_kind = |kind: &'static str| objects.iter().filter(move |it| it["kind"] == kind);
        let set = of_kind("StatefulSet").next().ok_or("no StatefulSet")?;
        let spec = &set["spec"];
        expect(
            spec["replicas"] == NODES.len() && spec["podManagementPolicy"] == "Parallel",
            "three pods must start in parallel",
        )?;
        let names = of_kind("Service").find(|it| it["metadata"]["name"] == spec["serviceName"]);
        let names = &names.ok_or("no service names the pods")?["spec"];
        expect(
            names["clusterIP"] == "None"
                && names["publishNotReadyAddresses"] == true
                && names["selector"] == spec["template"]["metadata"]["labels"],
            "a pod must have its name before it is ready",
        )?;
        let recipe = paths::root().join(RECIPE);
        Ok(StatefulPods {
            set: set.clone(),
            recipe: fs::read_to_string(&recipe).map_err(at_path(&recipe))?,
        })
    }

    fn pod(&self) -> &Value {
        &self.set["spec"]["template"]["spec"]
    }

    fn container(&self) -> &Value {
        &self.pod()["containers"][0]
    }

    fn pod_name(&self, pod: usize) -> String {
        format!("{}-{pod}", text(&self.set["metadata"]["name"]))
    }

    /// Without the cluster's domain, which a pod's resolver adds.
    fn dns_name(&self, pod: usize) -> String {
        let service = text(&self.set["spec"]["serviceName"]);
        format!("{}.{service}.{NAMESPACE}.svc", self.pod_name(pod))
    }

    /// Only a pod that exists has a name.
    fn publish_names(&self, cluster: &TestCluster, starting: Option<usize>) -> Result<(), String> {
        let mut hosts = String::from("127.0.0.1 localhost\n");
        for (pod, node) in cluster.nodes.iter().enumerate() {
            if node.is_awake() || starting == Some(pod) {
                hosts += &format!("{} {}\n", node.address, self.dns_name(pod));
            }
        }
        let file = cluster.dir.join(HOSTS_FILE);
        fs::write(&file, hosts).map_err(at_path(&file))
    }

    /// The rest of each line of the recipe that begins with this word.
    fn instructions(&self, word: &'static str) -> impl Iterator<Item = &str> {
        let lines = self.recipe.lines();
        lines.filter_map(move |line| line.strip_prefix(word)?.strip_prefix(' '))
    }

    fn environment(&self, pod: usize) -> Result<BTreeMap<String, String>, String> {
        let of_image = self.instructions("ENV").flat_map(|line| line.split(' '));
        let of_image = of_image.filter_map(|word| word.split_once('='));
        // With its variable, the server would look for volumes among the mounts of this machine.
        let pairs = of_image.flat_map(|(name, value)| match name {
            "PATH" => Vec::new(),
            "TROIKA_IMAGE_VOLUME" => vec![
                ("TROIKA__DATA_DIR", value),
                ("TROIKA__LISTENERS__BIND", "0.0.0.0"),
            ],
            _ => vec![(name, value)],
        });
        let mut all: BTreeMap<String, String> = (pairs.chain(HARNESS_SETTINGS))
            .map(|(name, value)| (name.into(), value.into()))
            .collect();
        for variable in items(&self.container()["env"]) {
            let from = &variable["valueFrom"];
            let secret = &from["secretKeyRef"];
            let value = match text(&from["fieldRef"]["fieldPath"]) {
                "metadata.name" => self.pod_name(pod),
                "metadata.namespace" => NAMESPACE.into(),
                _ if from.is_object() => match secret_value(&secret["name"], &secret["key"]) {
                    Err(_) if secret["optional"] == true => continue,
                    value => value?.into(),
                },
                _ => all.iter().fold(
                    text(&variable["value"]).to_owned(),
                    |so_far, (name, value)| so_far.replace(&format!("$({name})"), value),
                ),
            };
            all.insert(text(&variable["name"]).into(), value);
        }
        Ok(all)
    }

    /// Makes the volumes. Returns the path of each in the container, and that on the machine.
    fn mount(&self, cluster: &TestCluster, pod: usize) -> Result<Vec<(&str, PathBuf)>, String> {
        let (dir, mut mounts) = (&cluster.nodes[pod].dir, Vec::new());
        let claims = items(&self.set["spec"]["volumeClaimTemplates"]);
        for mount in items(&self.container()["volumeMounts"]) {
            let (name, path) = (&mount["name"], text(&mount["mountPath"]));
            if claims.iter().any(|it| it["metadata"]["name"] == *name) {
                mounts.push((path, dir.join("disk/data")));
                continue;
            }
            let volume = named(&self.pod()["volumes"], name);
            let secret = &volume.ok_or_else(|| format!("no volume {name}"))?["secret"];
            let folder = dir.join("volumes").join(text(name));
            fs::create_dir_all(&folder).map_err(at_path(&folder))?;
            for item in items(&secret["items"]) {
                let value = secret_value(&secret["secretName"], &item["key"])?;
                fs::write(folder.join(text(&item["path"])), value).map_err(at_path(&folder))?;
            }
            mounts.push((path, folder));
        }
        Ok(mounts)
    }

    fn start(&self, cluster: &mut TestCluster, pod: usize) -> Result<(), String> {
        cluster.tell(&format!("start {}", self.pod_name(pod)));
        self.publish_names(cluster, Some(pod))?;
        let container = self.container();
        expect(container["command"].is_null(), "the image's is expected")?;
        let of_image = self.instructions("CMD").next().unwrap_or_default();
        let of_image: Value = serde_json::from_str(of_image).map_err(|error| error.to_string())?;
        let mut server = Command::new(&cluster.nodes[pod].binary);
        let words = container.get("args").unwrap_or(&of_image);
        server.args(items(words).iter().map(text));
        let mounts = self.mount(cluster, pod)?;
        let image = cluster.nodes[pod].dir.join("image");
        for folder in IMAGE_FOLDERS {
            fs::create_dir_all(image.join(folder)).map_err(at_path(&image))?;
        }
        for (name, mut value) in self.environment(pod)? {
            // Paths outside the volumes lead into an empty image, never to this machine's files.
            if value.starts_with('/') {
                let mut inside = mounts.iter().filter_map(|(path, folder)| {
                    Some(format!("{}{}", folder.display(), value.strip_prefix(path)?))
                });
                value = (inside.next()).unwrap_or_else(|| format!("{}{value}", image.display()));
            }
            server.env(name, value);
        }
        cluster.nodes[pod].launch(&server)
    }

    /// Asks the pod's address from another machine, as the kubelet does.
    fn probe(&self, cluster: &TestCluster, pod: usize, kind: &str) -> Result<(), String> {
        let request = &self.container()[kind]["httpGet"];
        let port = named(&self.container()["ports"], &request["port"]);
        let port = &port.ok_or_else(|| format!("{kind} has no port"))?["containerPort"];
        let (address, path) = (&cluster.nodes[pod].address, text(&request["path"]));
        let mut curl = Command::new("curl");
        curl.args(["-fsS", "--noproxy", "*", "--max-time", "6"]);
        curl.arg(format!("http://{address}:{port}{path}"));
        process::output(&mut cluster.at_clients(&curl)).map(drop)
    }

    fn wait_for_probe(
        &self,
        cluster: &mut TestCluster,
        pod: usize,
        kind: &str,
    ) -> Result<(), String> {
        let what = format!("the {kind} of {} passes", self.pod_name(pod));
        cluster.wait(&what, |cluster| self.probe(cluster, pod, kind))
    }
}
