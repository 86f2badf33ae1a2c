//! Compiles the messages between members, for the test that compares them with the checked-in code.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let folder = "../transport/proto";
    println!("cargo::rerun-if-changed={folder}/peer.proto");
    let descriptors = protox::compile(["peer.proto"], [folder])?;
    tonic_prost_build::configure().bytes(".").compile_fds(descriptors)?;
    Ok(())
}
