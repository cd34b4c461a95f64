//! Runs a [command of version 2](super::commands_2). Like the original, it prints nothing after a change.

use std::io::{self, Read};
use std::path::Path;

use api::definitions::export_shortfall;
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use config::password::{PasswordHashing, to_rabbitmq};
use config::private_file;
use serde_json::{Map, Value, json};
use terminal::say::{printable_json, say};

use super::commands_2::{Command2, CommandOption};
use super::options::AdminOptions;
use super::requests::{AdminRequest, escaped, path_part};
use super::{NOT_FOUND, call, check_import, listing};

pub(super) fn execute(command: &'static Command2, options: &AdminOptions) -> Result<(), String> {
    let mut fields = fields(command, options)?;
    let is_idempotent = fields.remove("idempotently").is_some();
    let (method, template) = command.1.split_once(' ').unwrap_or_default();
    let mut request = AdminRequest::new(method, path(template, &mut fields, options)?);
    match (method, template.split('/').nth(1).unwrap_or_default()) {
        ("GET", "definitions") => return export(&request, &fields, options),
        ("POST", "definitions") => {
            request.body = match (text(&fields, "file"), fields.contains_key("stdin")) {
                (Some(file), false) => read(file)?,
                (None, true) => read("-")?,
                _ => return Err("give either --file or --stdin".into()),
            };
            return check_import(&call(options, &request)?, options);
        }
        ("PUT", "users") => check_password(&mut fields)?,
        ("POST", "exchanges") => {
            if let Some(file) = text(&fields, "payload_file") {
                let payload = BASE64.encode(read(file)?);
                fields.remove("payload_file");
                fields.insert("payload".into(), payload.into());
                fields.insert("payload_encoding".into(), "base64".into());
            }
        }
        ("PATCH", _) => {
            request.method = "GET";
            fields = patched(parsed(&call(options, &request)?)?, &fields)?;
            request.method = "PUT";
        }
        _ => {}
    }
    if matches!(request.method, "PUT" | "POST") {
        request.body = json!(fields).to_string().into_bytes();
    }
    let answer = match (method, template.starts_with("/bindings")) {
        ("DELETE", true) => unbind(request, &fields, options),
        _ => call(options, &request),
    };
    let answer = match answer {
        Err(text) if is_idempotent && text.starts_with(NOT_FOUND) => return Ok(()),
        answer => answer?,
    };
    if !command.3.is_empty() {
        return print(
            parsed(&answer)?,
            command.3,
            text(&fields, "columns"),
            options,
        );
    }
    if template.starts_with("/health") && !options.is_on("quiet") {
        say!("health check passed");
    } else if template.ends_with("/publish") && parsed(&answer)?["routed"] == true {
        say!("Message published and routed successfully");
    } else if template.ends_with("/publish") {
        say!("Message published but NOT routed");
    }
    Ok(())
}

type Fields = Map<String, Value>;

fn text<'f>(fields: &'f Fields, name: &str) -> Option<&'f str> {
    fields.get(name)?.as_str()
}

fn parsed(answer: &str) -> Result<Value, String> {
    serde_json::from_str(answer).map_err(|error| format!("the answer is not JSON: {error}"))
}

/// The given options and the defaults of the others. A key in `--arguments` outranks the option for that key.
fn fields(command: &Command2, options: &AdminOptions) -> Result<Fields, String> {
    let mut fields = Fields::new();
    for option in CommandOption::all_of(command) {
        let name = option.name();
        let value = match options
            .arguments
            .get(name)
            .map(String::as_str)
            .or(option.default)
        {
            None if option.is_mandatory => return Err(format!("the option --{name} is required")),
            None => continue,
            Some(text) if option.is_json => serde_json::from_str(text)
                .map_err(|error| format!("--{name} is not JSON: {error}"))?,
            Some(text) => Value::from(text),
        };
        let (object, key) = match option.field.split_once('.') {
            Some((outer, key)) => {
                let object = fields.entry(outer).or_insert(json!({})).as_object_mut();
                (
                    object.ok_or_else(|| format!("--{outer} must be a JSON object"))?,
                    key,
                )
            }
            None => (&mut fields, &*option.field),
        };
        object.entry(key).or_insert(value);
    }
    Ok(fields)
}

/// Takes the fields that the path has.
fn path(template: &str, fields: &mut Fields, options: &AdminOptions) -> Result<String, String> {
    let mut parts = Vec::new();
    for part in template.split('/') {
        let Some(name) = part.strip_prefix('{').and_then(|it| it.strip_suffix('}')) else {
            parts.push(part.to_owned());
            continue;
        };
        let taken = fields.remove(name);
        let value = match (name, taken.as_ref().and_then(Value::as_str)) {
            ("vhost", _) => options.changed_vhost(),
            ("exchange", Some("")) => "amq.default",
            (_, Some(value)) => value,
            (_, None) => break,
        };
        parts.push(path_part(name, value)?);
    }
    Ok(parts.join("/"))
}

/// `-` is the standard input.
fn read(file: &str) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    let read = match file {
        "-" => io::stdin().read_to_end(&mut bytes).map(|_| bytes),
        file => std::fs::read(file),
    };
    read.map_err(|error| format!("{file}: {error}"))
}

fn export(request: &AdminRequest, fields: &Fields, options: &AdminOptions) -> Result<(), String> {
    let file = text(fields, "file").filter(|it| *it != "-");
    if file.is_some() && fields.contains_key("stdout") {
        return Err("give either --file or --stdout".into());
    }
    let document = call(options, request)?;
    if let Some(file) = file {
        private_file::write(Path::new(file), &document)
            .map_err(|error| format!("{file}: {error}"))?;
    } else {
        private_file::restrict_output();
        document
            .lines()
            .for_each(|it| say!("{}", printable_json(it)));
    }
    let shortfall = export_shortfall(&parsed(&document)?);
    shortfall
        .filter(|_| !options.is_on("partial"))
        .map_or(Ok(()), Err)
}

fn check_password(fields: &mut Fields) -> Result<(), String> {
    fields.retain(|name, value| !name.starts_with("password") || *value != "");
    if fields.contains_key("password") == fields.contains_key("password_hash") {
        return Err("give either --password or --password-hash".into());
    }
    let Some(name) = text(fields, "hashing_algorithm") else {
        return Ok(());
    };
    let name = name.to_lowercase().replace('-', "");
    // The server would hash a password in its own way.
    if let Some(password) = text(fields, "password") {
        let hashing = match &*name {
            "sha256" => PasswordHashing::Sha256,
            "sha512" => PasswordHashing::Sha512,
            _ => return Err("--hashing-algorithm must be SHA256 or SHA512".into()),
        };
        let hash = hashing
            .hash(password.as_bytes())
            .map_err(|error| error.to_string())?;
        fields.remove("password");
        fields.insert("password_hash".into(), to_rabbitmq(&hash).0.into());
    }
    fields.insert(
        "hashing_algorithm".into(),
        format!("rabbit_password_hashing_{name}").into(),
    );
    Ok(())
}

/// A policy with another definition.
fn patched(mut policy: Value, fields: &Fields) -> Result<Fields, String> {
    let definition = policy.get_mut("definition").and_then(Value::as_object_mut);
    let definition = definition.ok_or("the answer is no policy")?;
    if let Some(added) = fields.get("definition") {
        definition.extend(
            added
                .as_object()
                .ok_or("--definition must be a JSON object")?
                .clone(),
        );
    }
    if let Some((key, value)) = text(fields, "definition_key").zip(fields.get("new_value")) {
        definition.insert(key.into(), value.clone());
    }
    for key in text(fields, "definition_keys")
        .into_iter()
        .flat_map(|it| it.split(','))
    {
        definition.remove(key.trim());
    }
    Ok(policy.as_object().cloned().unwrap_or_default())
}

/// The API names a binding by a hash of its arguments, which the list has.
fn unbind(
    mut request: AdminRequest,
    fields: &Fields,
    options: &AdminOptions,
) -> Result<String, String> {
    let listed = parsed(&call(
        options,
        &AdminRequest::new("GET", request.path.clone()),
    )?)?;
    let mut bindings = listed.as_array().into_iter().flatten();
    let found = bindings.find(|it| fields.iter().all(|(name, value)| it[name] == *value));
    let key = found.and_then(|it| it["properties_key"].as_str());
    let key =
        key.ok_or_else(|| format!("{NOT_FOUND}: a binding with this key and these arguments"))?;
    request.path = format!("{}/{}", request.path, escaped(key));
    call(options, &request)
}

fn print(
    answer: Value,
    all: &str,
    named: Option<&str>,
    options: &AdminOptions,
) -> Result<(), String> {
    let all = all
        .split_whitespace()
        .map(|it| it.split_once('>').unwrap_or((it, it)));
    let find = |name: &str| {
        let found = all
            .clone()
            .find(|it| it.0.eq_ignore_ascii_case(name.trim()));
        found.ok_or_else(|| format!("there is no column {name:?}"))
    };
    let columns: Vec<_> = match named {
        Some(named) => named.split(',').map(find).collect::<Result<_, _>>()?,
        None => all.clone().collect(),
    };
    if columns
        .iter()
        .any(|it| matches!(it.0, "password_hash" | "payload"))
    {
        private_file::restrict_output();
    }
    let mut items = match answer {
        Value::Array(items) => items,
        one => vec![one],
    };
    if options.words == ["streams", "list"] {
        items.retain(|it| it["type"] == "stream");
    }
    listing::print_labelled(&items, &columns, options);
    Ok(())
}
