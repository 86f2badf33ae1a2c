//! Writes its argument and `$GREETING` to `/data/out`, and exits with code 3.

use std::{env, fs, process};

fn main() {
    let words = [env::var("GREETING").unwrap(), env::args().nth(1).unwrap()];
    fs::write("/data/out", words.join(" ")).unwrap();
    println!("written");
    process::exit(3);
}
