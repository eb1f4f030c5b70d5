//! The history of a system that does not tell journal indexes, for clients that share no path that changes.
//!
//! Their changes commute, so the order in which calls end is a valid order, and stands for the journal's.

use stormglass_cache::wire::OpId;

use super::{Recorder, begins, ends};
use crate::base::lock;
use crate::oracle::history::{Answer, Call, Operation, Outcome};

impl Recorder {
    /// Adds a call that begins now. Returns its place in the history.
    pub(crate) fn begin(&self, client: u32, call: Call) -> usize {
        let (invoked, mut state) = (self.now(), lock(&self.state));
        let at = state.operations.len();
        let op = OpId { client: client.into(), seq: at as u64 };
        begins(client, op, &call);
        state.under_way.insert(op, at);
        state.operations.push(Operation { client, op, call, invoked, attempts: 0, outcome: Outcome::Pending });
        at
    }

    /// Ends that call with an answer, or with an error after which nobody knows its outcome.
    pub(crate) fn end(&self, at: usize, answer: Result<Answer, String>) {
        let mut state = lock(&self.state);
        let (returned, changes) = (self.now(), state.operations[at].call.changes());
        if changes && !matches!(answer, Ok(Answer::Refused(_)) | Err(_)) {
            (state.acked, state.last_ack) = (state.acked + 1, Some(returned));
        }
        // Index 0 would mean that the journal plays no part.
        let index = state.acked + 1;
        let Operation { client, op, outcome, .. } = &mut state.operations[at];
        *outcome = match answer {
            Ok(answer) => Outcome::Acked { returned, index, term: 0, answer },
            Err(error) => Outcome::Unknown { returned, error, documented: true },
        };
        ends(*client, *op, outcome);
        let op = *op;
        state.under_way.remove(&op);
    }
}
