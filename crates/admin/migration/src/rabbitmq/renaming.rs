//! `--into`: gives the source's virtual host our name in the answers of the management API.

use serde_json::Value;

use crate::plan::moves::local_uri;

/// The keys of a bridge's definition that have one URI, or several.
const URI_KEYS: [&str; 3] = ["src-uri", "dest-uri", "uri"];

#[derive(Clone, Copy)]
pub(super) struct VhostRenaming<'a> {
    pub from: &'a str,
    pub to: &'a str,
}

impl VhostRenaming<'_> {
    /// For an object, a list of them, or definitions. The objects of other virtual hosts are removed, since one of
    /// those may have the new name.
    pub fn apply(self, answer: &mut Value) {
        if let Some(objects) = answer.as_array_mut() {
            return self.rename_all(objects, "vhost");
        }
        self.rename(answer, "vhost");
        for (category, value) in answer.as_object_mut().into_iter().flatten() {
            let key = if category == "vhosts" {
                "name"
            } else {
                "vhost"
            };
            if let Some(objects) = value.as_array_mut() {
                self.rename_all(objects, key);
            }
        }
    }

    fn rename_all(self, objects: &mut Vec<Value>, key: &str) {
        objects.retain(|it| it[key].as_str().is_none_or(|vhost| vhost == self.from));
        for object in objects {
            self.rename(object, key);
            self.rename(object, "home");
            // A consumer names its virtual host only there.
            if let Some(queue) = object.get_mut("queue") {
                self.rename(queue, key);
            }
        }
    }

    fn rename(self, object: &mut Value, key: &str) {
        if object[key] != self.from {
            return;
        }
        object[key] = self.to.into();
        for key in URI_KEYS {
            match object.get_mut("value").and_then(|it| it.get_mut(key)) {
                Some(Value::Array(uris)) => uris.iter_mut().for_each(|it| self.rename_uri(it)),
                Some(uri) => self.rename_uri(uri),
                None => {}
            }
        }
    }

    /// A bridge's URI without a host would lead into the virtual host of another team.
    fn rename_uri(self, uri: &mut Value) {
        let Some((login, path)) = uri.as_str().and_then(local_parts) else {
            return;
        };
        let named = percent_encoding::percent_decode_str(path.unwrap_or("/")).decode_utf8_lossy();
        if named == self.from {
            *uri = local_uri(self.to)
                .replacen("//", &format!("//{login}"), 1)
                .into();
        }
    }
}

/// The login with its `@`, and the virtual host, of a URI without a host.
fn local_parts(uri: &str) -> Option<(&str, Option<&str>)> {
    let rest = uri.strip_prefix("amqp://")?;
    let (login, path) = rest
        .split_once('/')
        .map_or((rest, None), |(login, path)| (login, Some(path)));
    (login.is_empty() || login.ends_with('@')).then_some((login, path))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_renamed_virtual_host_remains() {
        let document = |vhost: &str, uris: [&str; 2]| {
            let value = json!({"src-uri": uris[0], "dest-uri": [uris[1], "amqp://far/%2F"]});
            json!({
                "users": [{"name": "/", "home": vhost}],
                "vhosts": [{"name": vhost}],
                "queues": [{"vhost": vhost, "name": "/", "arguments": {"vhost": "/"}}],
                "parameters": [{"vhost": vhost, "value": value}],
            })
        };
        let mut theirs = document("/", ["amqp://", "amqp://u@/%2f"]);
        for category in ["vhosts", "queues"] {
            let other = json!({"vhost": "blue", "name": "blue"});
            theirs[category].as_array_mut().unwrap().push(other);
        }
        VhostRenaming {
            from: "/",
            to: "blue",
        }
        .apply(&mut theirs);
        assert_eq!(theirs, document("blue", ["amqp:///blue", "amqp://u@/blue"]));
    }
}
