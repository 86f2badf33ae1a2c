//! `quorate-bench showcase`: the figures of the movie recommender.
//!
//! The program `showcase`, which must be in the same directory as this one, measures them with its
//! own cluster. This module prints them.

use crate::Outcome;
use crate::figure::print;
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
    while let Some(line) = lines.next_line().await? {
        match read(&line) {
            Some((name, unit, values)) => print(name, unit, values),
            None => last = line,
        }
    }
    match showcase.wait().await?.success() {
        true => Ok(()),
        false => Err(last.into()),
    }
}

/// Parses fields that are separated by tabs: `figure`, name and unit come first, the values last.
fn read(line: &str) -> Option<(&str, &str, Vec<f64>)> {
    let mut fields = line.strip_prefix("figure\t")?.split('\t');
    let values = fields.next_back()?.split(' ').map(|value| value.parse().ok());
    Some((fields.next()?, fields.next()?, values.collect::<Option<_>>()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_are_read_as_the_showcase_writes_them() {
        let figure = read("figure\tanswers: p99\tms\t\t4.50 12.00");
        assert_eq!(figure, Some(("answers: p99", "ms", vec![4.5, 12.0])));
        assert!(read("  3.1 s  manifests: 20 objects").is_none());
        assert!(read("figure\tanswers\tms\t\tmany").is_none());
    }
}
