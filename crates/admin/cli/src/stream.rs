//! `troika stream`: the clients of a stream, and what they have stored in it.

use api::fields;
use api::request::ChangeRequest;
use api::streams::{
    self, ShownStream, StreamAction, StreamChange, StreamTrackingRow, TrackingChange, TrackingType,
};
use clap::{Args, Subcommand};
use terminal::say::say;

use super::vhost::VhostOption;
use super::{ServerOptions, list};
use crate::failure::CommandFailure;

const TRACKING: &[&str] = &fields!(StreamTrackingRow: r#type, name, value, lag);

/// Show a stream's clients, or change its stored offsets
#[derive(Subcommand)]
pub enum StreamVerb {
    /// Show bounds, publishers, consumers and stored offsets
    Show(NamedStream),
    /// Store the offset of the last message that a consumer has processed
    SetOffset {
        #[command(flatten)]
        stream: NamedStream,
        name: String,
        offset: u64,
    },
    /// Delete a stored offset
    Forget {
        #[command(flatten)]
        stream: NamedStream,
        name: String,
        /// Delete a publisher's sequence instead, which ends its de-duplication
        #[arg(long)]
        publisher: bool,
    },
}

#[derive(Args)]
pub struct NamedStream {
    stream: String,
    #[command(flatten)]
    within: VhostOption,
}

impl NamedStream {
    fn track(self, r#type: TrackingType, name: String, value: Option<u64>) -> ChangeRequest {
        ChangeRequest::Stream(StreamChange {
            vhost: self.within.vhost,
            name: self.stream,
            action: StreamAction::Track(vec![TrackingChange {
                r#type,
                name,
                value,
            }]),
        })
    }
}

pub fn change_stream(verb: StreamVerb, server: &ServerOptions) -> Result<(), CommandFailure> {
    match verb {
        StreamVerb::Show(named) => {
            let question = streams::show_stream(named.within.vhost, named.stream);
            let shown = server.ask_printing_result(&question)?;
            if !server.is_json() {
                print_stream(&shown);
            }
            Ok(())
        }
        StreamVerb::SetOffset {
            stream,
            name,
            offset,
        } => server.change(stream.track(TrackingType::Offset, name, Some(offset))),
        StreamVerb::Forget {
            stream,
            name,
            publisher,
        } => {
            let kind = if publisher {
                TrackingType::Writer
            } else {
                TrackingType::Offset
            };
            let question = streams::tracking(stream.within.vhost.clone(), stream.stream.clone());
            let stored = server.ask(&question)?.rows;
            if !stored.iter().any(|it| it.r#type == kind && it.name == name) {
                return Err(
                    format!("nothing of this kind is stored under the name {name:?}").into(),
                );
            }
            server.change(stream.track(kind, name, None))
        }
    }
}

fn print_stream(shown: &ShownStream) {
    say!("first offset: {}", shown.first_offset);
    say!("next offset: {}", shown.next_offset);
    say!("readers: {}", shown.readers);
    // The first column is the stream.
    list::print_below(&list::columns("stream-publishers")[1..], &shown.publishers);
    list::print_below(&list::columns("stream-consumers")[1..], &shown.consumers);
    list::print_below(TRACKING, &shown.tracking);
    if shown.has_more_tracking {
        say!("more are stored: see `troika rabbitmq-streams list_stream_tracking`");
    }
}
