//! `terminate`: SIGTERM, and at the end a kill and a restart.

use serde::{Deserialize, Serialize};

use super::{HostFault, Strike};
use crate::base::Stream;
use crate::sim::Sim;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Terminate {}

impl HostFault for Terminate {
    const NAME: &'static str = "terminate";

    fn draw(_: &mut Stream) -> Self {
        Self {}
    }

    fn inject(self, sim: &Sim, strike: Strike) {
        if sim.running(&strike.target).is_some() {
            sim.terminate(&strike.target).lasts(strike.lasting);
        }
    }
}
