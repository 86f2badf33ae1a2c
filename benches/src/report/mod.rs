//! `quorate-bench report`: a page with all figures and the systems that they are compared with.
//!
//! Each bench saves the figures that it prints. The page shows the latest value of each, with its
//! command and machine. This module measures nothing.

mod build_times;
mod commands;
mod figures;
mod page;
mod plot;

pub(crate) use figures::{Saved, Side, save};

use figures::{Figures, path};
use std::error::Error;
use std::fs;

/// The default path of the page.
const PAGE: &str = "bench-report.html";

/// Writes the page.
#[allow(clippy::print_stdout, reason = "it says where the page is")]
pub(crate) fn run(arguments: &[String]) -> Result<(), Box<dyn Error>> {
    let file = match arguments {
        [] => PAGE,
        [file] if !file.starts_with('-') => file,
        _ => return Err("usage: quorate-bench report [FILE]".into()),
    };
    let figures = Figures::read(&path()?)?;
    let mut missing = commands::missing(&figures);
    if figures.is_empty() {
        return Err(format!("nothing has been measured yet: run {}", missing.join(", ")).into());
    }
    // Outside the repository, there is no manual.
    let manual = fs::read_to_string(build_times::FILE).unwrap_or_default();
    let build_times = build_times::section(&manual);
    if build_times.is_none() {
        missing.push("benches/build-times".to_owned());
    }
    let page = page::of(&figures, &missing, &build_times.unwrap_or_default());
    fs::write(file, page).map_err(|error| format!("{file}: {error}"))?;
    println!("{file}: {} figures", figures.len());
    if !missing.is_empty() {
        println!("not measured yet: {}", missing.join(", "));
    }
    Ok(())
}
