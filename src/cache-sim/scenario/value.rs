//! Values that scenario files write as text: durations (`30s`) and probabilities (`1/1000`).

pub use crate::harness::value::{Odds, OddsError, Span, SpanError};
