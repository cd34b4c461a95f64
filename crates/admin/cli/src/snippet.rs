//! `troika snippet`: a first program for this server. The console shows the same ones.

use std::net::IpAddr;

use api::question;
use clap::{Args, ValueEnum};
use serde_json::json;
use terminal::say::{complain, say};

use super::ServerOptions;
use super::output::{OutputFormat, print_json};
use crate::failure::CommandFailure;

const SNIPPETS: &str = include_str!("../../../../console/src/lib/snippets.txt");

/// Print a short program that sends and receives a message, with the address of the running server
///
/// Examples:
///   troika snippet python > hello.py
///   troika snippet java --protocol rocketmq
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct SnippetOptions {
    /// python, node, java, spring, go, .net or php
    language: String,
    #[arg(long, value_enum, default_value_t = SnippetProtocol::Amqp)]
    protocol: SnippetProtocol,
    #[command(flatten)]
    server: ServerOptions,
}

#[derive(Clone, Copy, ValueEnum)]
enum SnippetProtocol {
    Amqp,
    Amqp10,
    Mqtt,
    #[value(alias = "jms")]
    Openwire,
    Rocketmq,
    Stream,
}

struct ClientSnippet {
    protocol: &'static str,
    language: &'static str,
    install: &'static str,
    code: &'static str,
}

fn all() -> impl Iterator<Item = ClientSnippet> {
    SNIPPETS.split("\n== ").skip(1).filter_map(|section| {
        let (title, code) = section.split_once('\n')?;
        let mut words = title.split(" | ");
        Some(ClientSnippet {
            protocol: words.next()?,
            language: words.next()?,
            install: words.next()?,
            code: code.trim_end(),
        })
    })
}

pub fn snippet(options: &SnippetOptions) -> Result<(), CommandFailure> {
    let (protocol, listener) = match options.protocol {
        SnippetProtocol::Amqp => ("amqp", "amqp"),
        SnippetProtocol::Amqp10 => ("amqp10", "amqp"),
        SnippetProtocol::Mqtt => ("mqtt", "mqtt"),
        SnippetProtocol::Openwire => ("openwire", "openwire"),
        SnippetProtocol::Rocketmq => ("nameserver", "nameserver"),
        SnippetProtocol::Stream => ("stream", "stream"),
    };
    let snippet = find(protocol, &options.language)?;
    let (host, port) = address(&options.server, listener)?;
    let code = snippet.code.replace("PORT", &port).replace("HOST", &host);
    if options.server.format() == OutputFormat::Json {
        print_json(
            &json!({ "language": snippet.language, "client": snippet.install, "code": code }),
        );
    } else {
        complain(format_args!("this program needs: {}", snippet.install));
        say!("{code}");
    }
    Ok(())
}

/// The beginning of the name of a language is enough.
fn find(protocol: &str, language: &str) -> Result<ClientSnippet, CommandFailure> {
    let offered = || all().filter(|snippet| snippet.protocol == protocol);
    let wanted = language.to_lowercase();
    let found = offered().find(|snippet| snippet.language.to_lowercase().starts_with(&wanted));
    found.ok_or_else(|| {
        let languages: Vec<_> = offered().map(|snippet| snippet.language).collect();
        CommandFailure {
            text: format!(
                "there is no snippet in {language:?} for this protocol, only in {}",
                languages.join(", ")
            ),
            exit_code: 2,
        }
    })
}

/// Where clients on this machine reach a listener.
fn address(server: &ServerOptions, listener: &str) -> Result<(String, String), CommandFailure> {
    let status = server.ask(&question::status())?.result;
    let found = status.listeners.iter().find(|one| one.name == listener);
    let found = found.ok_or_else(|| format!("the server has no listener {listener}"))?;
    let host = match (server.profile(), found.address) {
        (Some(profile), _) => server.remote_server(&profile)?.host(),
        (None, IpAddr::V4(address)) if !address.is_unspecified() => address.to_string(),
        (None, IpAddr::V6(address)) if !address.is_unspecified() => format!("[{address}]"),
        (None, _) => "localhost".to_owned(),
    };
    Ok((host, found.port.to_string()))
}
