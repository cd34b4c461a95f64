//! A document of definitions: the import ends without a panic, and what it has created survives a
//! checkpoint and can be exported.

use broker::topology::Topology;
use control::rabbitmq::definitions::export;
use control::rabbitmq::definitions::import::Definitions;
use serde_json::Value;

pub fn run(data: &[u8]) {
    if let Ok(document) = serde_json::from_slice::<Value>(data) {
        import(&document);
    }
}

pub fn import(document: &Value) -> Topology {
    let node = engine::node_config();
    let mut topology = Topology::new(&node.addresses, node.implicit_binding, node.limits);
    // Hashing a password is slow on purpose.
    let mut users = document["users"].as_array().into_iter().flatten();
    if !users.any(|user| user["password"].is_string() || user.is_array()) {
        // An import into one virtual host leaves some categories out, so the whole follows.
        for (document, vhost) in [(document, Some("/")), (&with_vhosts(document), None)] {
            if let Ok(definitions) = Definitions::new(document, vhost) {
                let Ok(_) = definitions.import(&mut topology);
            }
        }
    }
    let mut checkpoint = Vec::new();
    topology.encode_checkpoint(&mut checkpoint);
    let restored = Topology::decode_checkpoint(
        &checkpoint,
        &node.addresses,
        node.implicit_binding,
        node.limits,
    );
    let restored = restored.expect("what is accepted survives a restart");
    let exported = |topology: &Topology| export::whole(topology, None);
    assert_eq!(exported(&restored), exported(&topology.durable()));
    topology
}

/// Objects that name no virtual host get the default one.
fn with_vhosts(document: &Value) -> Value {
    let mut document = document.clone();
    for (category, objects) in document.as_object_mut().into_iter().flatten() {
        if !matches!(&**category, "users" | "vhosts" | "global_parameters") {
            let objects = objects.as_array_mut().into_iter().flatten();
            for object in objects.filter_map(Value::as_object_mut) {
                object.entry("vhost").or_insert("/".into());
            }
        }
    }
    document
}
