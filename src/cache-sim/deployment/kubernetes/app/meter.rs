//! Measures how long a container waits for its FUSE mount, and writes its calls to the trace.

use std::sync::Arc;

use bytes::Bytes;
use stormglass_cache::fuse::Errno;

use super::tree::{Done, Reading, Writing};
use crate::outcome::outage::{Access, is_answer};
use crate::rt::backend::tell;
use crate::trace::Kind;
use crate::workload::Recorder;

/// The kind of the trace's lines with the calls of pods.
pub(crate) const POD_CALL: &str = "pod";

/// Follows the calls on one path. It is empty for a path that is not on a mount.
#[derive(Clone)]
pub struct Meter(pub Option<Arc<Caller>>);

/// Who makes a call, and on which path.
pub struct Caller {
    pub recorder: Arc<Recorder>,
    /// The name under which the container's stalls are counted.
    pub client: String,
    pub pod: String,
    /// As the container sees it.
    pub path: String,
}

/// Writes the end of a call to the trace, however its future ends.
struct Traced {
    asker: String,
    outcome: String,
}

impl Drop for Traced {
    fn drop(&mut self) {
        tell(|| Kind::Harness { what: POD_CALL, text: format!("{} ends: {}", self.asker, self.outcome) });
    }
}

impl Caller {
    async fn traced<T>(&self, verb: &str, call: impl Future<Output = Result<T, Errno>>) -> Result<T, Errno> {
        let asker = format!("pod/{} operation {}", self.pod, self.recorder.next_pod_call());
        tell(|| Kind::Harness { what: POD_CALL, text: format!("{asker} begins: {verb} {}", self.path) });

        let mut traced = Traced { asker, outcome: "gave up (the process ended)".into() };
        let result = call.await;
        traced.outcome = match &result {
            Ok(_) => "done".into(),
            Err(errno) if is_answer(*errno) => errno.to_string(),
            Err(errno) => format!("gave up ({errno})"),
        };
        result
    }
}

impl Meter {
    /// Makes a call. `verb` names it in the trace.
    pub fn call<'a, T: Send + 'a>(
        self,
        verb: &'static str,
        access: Access,
        call: impl Future<Output = Result<T, Errno>> + Send + 'a,
    ) -> Done<'a, T> {
        let Some(caller) = self.0 else { return Box::pin(call) };
        Box::pin(async move {
            let recorder = &caller.recorder;
            let now = || recorder.now();
            let traced = caller.traced(verb, call);
            let measured = recorder.stalls.measure((caller.client.clone(), access), &now, is_answer, traced);

            // A wait for the final scan is no outage.
            if access == Access::Write { recorder.pod_writes.pass(measured).await } else { measured.await }
        })
    }

    /// Makes a change whose wait is not measured.
    pub async fn change(self, verb: &str, call: impl Future<Output = Result<(), Errno>>) -> Result<(), Errno> {
        match self.0 {
            Some(caller) => caller.recorder.pod_writes.pass(caller.traced(verb, call)).await,
            None => call.await,
        }
    }
}

impl Reading for (Box<dyn Reading>, Meter) {
    fn read_at(&self, offset: u64, size: u64) -> Done<'_, Bytes> {
        self.1.clone().call("read", Access::Read, self.0.read_at(offset, size))
    }

    fn close(self: Box<Self>) -> Done<'static, ()> {
        self.0.close()
    }
}

impl Writing for (Box<dyn Writing>, Meter) {
    fn write<'a>(&'a mut self, bytes: &'a [u8]) -> Done<'a, ()> {
        self.1.clone().call("write", Access::Write, self.0.write(bytes))
    }

    fn close(self: Box<Self>) -> Done<'static, ()> {
        self.1.call("close", Access::Write, self.0.close())
    }
}
