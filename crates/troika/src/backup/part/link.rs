//! The requests of a restore to the running server.

use std::path::PathBuf;
use std::thread::sleep;
use std::time::Duration;

use api::answer::{NodeDisk, ServerStatus};
use api::client::{ControlClient, ControlClientError};
use api::question;
use api::request::ControlRequest;
use api::restore::{RestoreAnswer, RestoreRequest};
use cli::ServerOptions;
use cli::failure::CommandFailure;
use serde::de::DeserializeOwned;
use serde_json::Value;
use terminal::say::complain;

/// Between two attempts during an alarm or an election.
const PAUSE: Duration = Duration::from_millis(250);

/// Connects for each call, because the server closes a connection while a person thinks.
pub struct ServerLink<'s> {
    server: &'s ServerOptions,
    data_dir: PathBuf,
}

impl<'s> ServerLink<'s> {
    /// Fails if no server is running.
    pub fn open(server: &'s ServerOptions) -> Result<ServerLink<'s>, CommandFailure> {
        let data_dir = server.data_dir()?;
        ControlClient::connect(&data_dir).map_err(|error| server.failure(error))?;
        Ok(ServerLink { server, data_dir })
    }

    pub fn status(&self) -> Option<ServerStatus> {
        let mut client = ControlClient::connect(&self.data_dir).ok()?;
        serde_json::from_value(client.call(&ControlRequest::Status, &mut |_| {}).ok()?).ok()
    }

    pub fn disks(&self) -> Option<Vec<NodeDisk>> {
        let mut client = ControlClient::connect(&self.data_dir).ok()?;
        Some(client.ask(&question::disk()).ok()?.result.nodes)
    }

    /// The ready and unacknowledged messages of a queue.
    pub fn queue_length(&self, vhost: &str, name: &str) -> Option<u64> {
        let mut client = ControlClient::connect(&self.data_dir).ok()?;
        let shown = client.ask(&question::show_queue(vhost.into(), name.into()));
        let queue = shown.ok()?.result.queue;
        Some(queue.ready + queue.unacknowledged)
    }

    /// Returns the result or the refusal of each request. They must have different targets.
    pub fn ask_together<T: DeserializeOwned>(
        &self,
        requests: Vec<RestoreRequest>,
    ) -> Result<Vec<Result<T, String>>, CommandFailure> {
        let mut results: Vec<Option<T>> = Vec::new();
        if requests.len() > 1 {
            let together = RestoreRequest::Together(requests.clone());
            results = self.try_ask(&[together])?.unwrap_or_default();
        }
        results.resize_with(requests.len(), || None);
        let complete = |(result, request): (Option<T>, RestoreRequest)| match result {
            Some(result) => Ok(Ok(result)),
            None => self.try_ask(&[request]),
        };
        results.into_iter().zip(requests).map(complete).collect()
    }

    /// Like [`ServerLink::try_ask`], where a refusal ends the restore.
    pub fn ask<T: DeserializeOwned>(
        &self,
        requests: &[RestoreRequest],
    ) -> Result<T, CommandFailure> {
        Ok(self.try_ask(requests)??)
    }

    /// Returns the result of the last request, or the first refusal. If the server says to wait, all requests are
    /// repeated for as long as it takes.
    pub fn try_ask<T: DeserializeOwned>(
        &self,
        requests: &[RestoreRequest],
    ) -> Result<Result<T, String>, CommandFailure> {
        let mut said = String::new();
        loop {
            match self.call(requests) {
                Ok(RestoreAnswer::Done(result)) => {
                    return Ok(Ok(serde_json::from_value(result).map_err(unreadable)?));
                }
                Ok(RestoreAnswer::Wait(why)) => {
                    if why != said {
                        complain(format_args!("waiting: {why}"));
                        said = why;
                    }
                    sleep(PAUSE);
                }
                Err(error) if error.to_string().contains("unknown variant `restore`") => {
                    let text = "the running server is too old for this restore; upgrade it first";
                    return Err(text.to_owned().into());
                }
                Err(error) if self.is_refusal(&error) => return Ok(Err(error.to_string())),
                Err(error @ ControlClientError::Invalid(_)) => {
                    return Err(self.server.failure(error));
                }
                Err(error) => {
                    let mut failure = self.server.failure(error);
                    failure.text += "; the same command continues the restore";
                    return Err(failure);
                }
            }
        }
    }

    fn call(
        &self,
        requests: &[RestoreRequest],
    ) -> Result<RestoreAnswer<Value>, ControlClientError> {
        let mut client = ControlClient::connect(&self.data_dir)?;
        let mut answer = RestoreAnswer::Done(Value::Null);
        for request in requests {
            let result = client.call(&ControlRequest::Restore(request.clone()), &mut |_| {})?;
            let read = serde_json::from_value(result);
            answer = read.map_err(|error| ControlClientError::Invalid(unreadable(error)))?;
            if let RestoreAnswer::Wait(_) = answer {
                break;
            }
        }
        Ok(answer)
    }

    /// A lost connection has the same kind of error as a refusal.
    fn is_refusal(&self, error: &ControlClientError) -> bool {
        matches!(
            error,
            ControlClientError::Refused(_) | ControlClientError::Missing(_)
        ) && ControlClient::finds_server(&self.data_dir)
    }
}

fn unreadable(error: serde_json::Error) -> String {
    format!("the server's answer cannot be read: {error}")
}
