//! Asks the linker for a smaller program, as far as this machine's linker and C library allow.

use std::env::var;
use std::process::Command;

/// The first merges equal functions, of which generic code has many. The second packs the table of relocations.
const OPTIONS: [&str; 2] = ["-Wl,--icf=all", "-Wl,-z,pack-relative-relocs"];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=build.rs");
    // A program for another machine cannot be tried.
    if var("PROFILE")? != "release" || var("TARGET")? != var("HOST")? {
        return Ok(());
    }
    let (source, program) = (var("OUT_DIR")? + "/probe.rs", var("OUT_DIR")? + "/probe");
    std::fs::write(&source, "fn main() {}")?;
    let flags = var("CARGO_ENCODED_RUSTFLAGS")?;
    for option in OPTIONS {
        let mut rustc = Command::new(var("RUSTC")?);
        rustc.args([&source, "-o", &program, &format!("-Clink-arg={option}")]);
        rustc.args(flags.split_terminator('\x1f'));
        rustc.args(var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")));
        if succeeds(&mut rustc) && succeeds(&mut Command::new(&program)) {
            println!("cargo::rustc-link-arg-bins={option}");
        }
    }
    Ok(())
}

fn succeeds(command: &mut Command) -> bool {
    command.output().is_ok_and(|output| output.status.success())
}
