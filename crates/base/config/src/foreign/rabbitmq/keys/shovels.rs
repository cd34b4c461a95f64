//! The settings of the shovel plugin.

use serde_json::Value;

use super::{
    ConfLine, ConfTranslator, KeyOutcome, KeyResult, LineSyntax, as_it_is, ignored, omitted,
};
use crate::PeerPattern;
use crate::foreign::rabbitmq::erlang::shovels::KEY;

impl ConfTranslator<'_> {
    pub(super) fn take_shovel_setting(&mut self, line: &ConfLine) -> KeyResult {
        let name = line.key.strip_prefix(KEY);
        match (name.map(|it| it.strip_prefix('.')), &line.syntax) {
            (Some(_), _) if self.around.lacks_shovel_plugin => {
                as_it_is("no static shovel runs, because rabbitmq_shovel is not enabled")
            }
            (Some(Some(name)), LineSyntax::Erlang { .. }) => self.take_static_shovel(name, line),
            (Some(None), _) if line.value == "none" => as_it_is("the list is empty"),
            (Some(_), _) => omitted("static shovels are a list in advanced.config"),
            (None, _) if line.key == "shovel.topology.predeclared" && line.value == "true" => {
                omitted(
                    "a shovel declares a missing queue, unless it has src-predeclared or dest-predeclared",
                )
            }
            (None, _) => Ok(ignored::outcome(&line.key)),
        }
    }

    fn take_static_shovel(&mut self, name: &str, line: &ConfLine) -> KeyResult {
        let definition: Value = serde_json::from_str(&line.value).unwrap_or_default();
        for uris in ["src-uri", "dest-uri"].map(|key| &definition[key]) {
            let uris = uris
                .as_array()
                .map_or(std::slice::from_ref(uris), Vec::as_slice);
            for uri in uris.iter().filter_map(Value::as_str) {
                self.permit_tls_options(uri, line)?;
            }
        }
        self.put_entry("rabbitmq.shovels", &[name], line.value.clone().into(), line);
        Ok(KeyOutcome::Taken("rabbitmq.shovels".into()))
    }

    /// The URI of a bridge may have these options only with the operator's consent, which this file is.
    fn permit_tls_options(&mut self, uri: &str, line: &ConfLine) -> Result<(), String> {
        let Some((place, query)) = uri
            .strip_prefix("amqps://")
            .and_then(|it| it.split_once('?'))
        else {
            return Ok(());
        };
        let authority = place.split('/').next().unwrap_or_default();
        let peer = authority.rsplit('@').next().unwrap_or_default();
        for (name, value) in query.split('&').filter_map(|it| it.split_once('=')) {
            let value = percent_encoding::percent_decode_str(value).decode_utf8_lossy();
            match name {
                "cacertfile" | "certfile" | "keyfile" => {
                    self.add("bridges.tls.files", &value, line)?;
                }
                "verify" if value == "verify_none" && peer.parse::<PeerPattern>().is_ok() => {
                    self.add("bridges.tls.unverified", peer, line)?;
                }
                _ => {}
            }
        }
        Ok(())
    }
}
