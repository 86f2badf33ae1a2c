//! The cost of an idle control plane.

use crate::Outcome;
use crate::cluster::builder;
use crate::figure::Figure;
use crate::usage::{cpu_seconds, resident_mib};
use std::time::Duration;

const MEASURE_TIME: Duration = Duration::from_secs(10);

/// CPU use in percent of a core and resident memory of this process, with three members and three
/// nodes. Measured for ten seconds, after ten seconds of rest.
pub(crate) async fn control_plane() -> Outcome<Vec<Figure>> {
    let mut figures = Vec::new();
    for (members, cpu, memory) in [
        (1, "idle CPU, 1 member, 1 node", "idle memory, 1 member, 1 node"),
        (3, "idle CPU, 3 members, 1 node", "idle memory, 3 members, 1 node"),
    ] {
        let dir = tempfile::tempdir()?;
        let cluster = builder(&dir, members, 1).start().await?;
        cluster.ready(MEASURE_TIME).await?;
        tokio::time::sleep(Duration::from_secs(5)).await;
        let before = cpu_seconds(&[std::process::id()])?;
        tokio::time::sleep(MEASURE_TIME).await;
        let share =
            (cpu_seconds(&[std::process::id()])? - before) / MEASURE_TIME.as_secs_f64() * 100.0;
        figures.push(Figure {
            name: cpu,
            unit: "%",
            target: "<= 1 % of a core",
            values: vec![share],
        });
        let values = vec![resident_mib(&[std::process::id()])?];
        figures.push(Figure { name: memory, unit: "MiB", target: "<= 100 MiB", values });
        cluster.shutdown().await?;
    }
    Ok(figures)
}
