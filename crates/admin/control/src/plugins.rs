//! Stops and starts RabbitMQ's plugins on this node, as its lists say.

use api::bridge::BridgeKind;
use config::ListenerName;
use config::plugins::{DisabledPlugins, FEDERATION, SHOVEL};
use server::mailbox::{ControlHandle, LoopView, WithView};

use crate::error::ControlError;
use crate::service::ControlState;

/// Closes these HTTP ports with their connections, and opens the others. The error is for the operator.
pub type CloseHttpPorts = Box<dyn Fn(&[ListenerName]) -> Result<(), String> + Send + Sync>;

fn read(handle: &ControlHandle) -> Result<DisabledPlugins, ControlError> {
    let config = handle.ask(WithView(|view: &mut LoopView<'_>| view.config.clone()))?;
    let disabled = config.disabled_plugins();
    disabled.map_err(|error| ControlError::Refused(error.to_string()))
}

pub(super) fn apply(state: &ControlState) -> Result<(), ControlError> {
    let closed = read(&state.handle)?.listeners;
    let http = state.close_http_ports.get();
    let applied = http.map_or(Ok(()), |close| close(&closed));
    let close = move |view: &mut LoopView<'_>| {
        view.ports.disabled = closed;
        view.ports.has_new_plugins = true;
    };
    state.handle.ask(WithView(close))?;
    applied.map_err(ControlError::Refused)
}

/// Fails if the plugin for this kind of bridge is disabled.
pub(crate) fn check_bridge(handle: &ControlHandle, kind: BridgeKind) -> Result<(), ControlError> {
    let plugin = match kind {
        BridgeKind::Shovel => SHOVEL,
        BridgeKind::FederationUpstream | BridgeKind::FederationUpstreamSet => FEDERATION,
        BridgeKind::Network => return Ok(()),
    };
    if read(handle)?.has(plugin) {
        let text = format!("the plugin is disabled; run `rabbitmq-plugins enable {plugin}`");
        return Err(ControlError::Refused(text));
    }
    Ok(())
}
