//! How long a control plane takes to start in this process: in memory, with controllers, a scheduler and a node.

use crate::Outcome;
use crate::figure::print;
use quorate_testing::ControlPlane;
use std::time::Instant;

const ROUNDS: usize = 200;

/// From the start of the control plane until the response to the first API request.
pub(crate) async fn ready() -> Outcome<()> {
    let mut values = Vec::new();
    for _ in 0..ROUNDS {
        let start = Instant::now();
        let plane = ControlPlane::start().await?;
        plane.client().apiserver_version().await?;
        values.push(start.elapsed().as_secs_f64() * 1000.0);
    }
    print("control plane in memory ready", "ms", values);
    Ok(())
}
