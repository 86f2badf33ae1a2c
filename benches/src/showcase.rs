//! `quorate-bench showcase`: the promised figures of the movie recommender.
//!
//! The program `showcase`, which must be in the same directory as this one, measures them with its
//! own cluster. This module adds them to the table and the report.

use crate::Outcome;
use crate::figure::Figure;
use std::process::Stdio;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

pub(crate) async fn run() -> Outcome<()> {
    let program = std::env::current_exe()?.with_file_name("showcase");
    let unbuilt = |error| {
        format!("{}: {error}; build the package movie-recommender as well", program.display())
    };
    let mut showcase = Command::new(&program);
    showcase.arg("--figures").stdout(Stdio::piped()).kill_on_drop(true);
    let mut showcase = showcase.spawn().map_err(unbuilt)?;
    let output = showcase.stdout.take().ok_or("the showcase has no output")?;
    let (mut lines, mut last) = (BufReader::new(output).lines(), String::new());
    Figure::heading();
    while let Some(line) = lines.next_line().await? {
        match read(&line) {
            Some(figure) => figure.print(),
            None => last = line,
        }
    }
    match showcase.wait().await?.success() {
        true => Ok(()),
        false => Err(last.into()),
    }
}

/// Parses a figure: `figure`, name, unit, target and values, separated by tabs.
fn read(line: &str) -> Option<Figure> {
    let mut parts = line.strip_prefix("figure\t")?.split('\t');
    // Leaking is fine: there are only a few, and they are needed until the program ends.
    let mut next = || Some(&*parts.next()?.to_owned().leak());
    let (name, unit, target) = (next()?, next()?, next()?);
    let values = next()?.split(' ').map(str::parse::<f64>);
    let values = values.collect::<Result<Vec<f64>, _>>().ok()?;
    Some(Figure { name, unit, target, values })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_are_read_as_the_showcase_writes_them() {
        let figure = read("figure\tanswers: p99\tms\t<= 10 ms\t4.50 12.00").unwrap();
        assert_eq!((figure.name, figure.unit, figure.target), ("answers: p99", "ms", "<= 10 ms"));
        assert_eq!(figure.values, [4.5, 12.0]);
        assert!(read("  3.1 s  manifests: 20 objects").is_none());
        assert!(read("figure\tanswers\tms\t\tmany").is_none());
    }
}
