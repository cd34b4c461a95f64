//! The unused end of a link: the source in a test of a peer, or the target of a source that stores its messages itself.

use broker::record::Record;

use crate::end::{
    EndResult, EndState, LinkEnd, MessageNumber, Source, SourceOutcome, SourceReceipt, Target,
};
use crate::end_context::EndContext;

pub(crate) struct IdleEnd;

impl LinkEnd for IdleEnd {
    fn state(&self) -> EndState<'_> {
        EndState::Ready
    }

    fn finish(&mut self, _: &mut EndContext<'_, '_>) -> EndResult {
        Ok(())
    }
}

impl Source for IdleEnd {
    fn settle(&mut self, _: SourceReceipt, _: SourceOutcome, _: &mut EndContext<'_, '_>) {
        unreachable!("it puts nothing into the window")
    }
}

impl Target for IdleEnd {
    fn send(&mut self, _: MessageNumber, _: &Record<'_>, _: &mut EndContext<'_, '_>) -> EndResult {
        unreachable!("its source puts nothing into the window")
    }
}
