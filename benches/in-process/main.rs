//! Sends requests through the handle of an embedded cluster. Each line of the input is `[method, count, object]` in
//! JSON, and is answered with an empty line.

#![allow(clippy::print_stdout, reason = "the bench waits for it")]

use quorate::resources::Object;
use quorate::{Cluster, serde_json};
use std::error::Error;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[quorate::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let cluster = Cluster::builder().data_dir("data").start().await?;
    for line in std::io::stdin().lines() {
        let (method, count, object): (String, usize, Object) = serde_json::from_str(&line?)?;
        let (objects, kind, key) = (cluster.objects().clone(), object.group_kind(), object.key());
        // In a task, like the handlers of an application.
        let requests = quorate::seams::spawn(async move {
            for _ in 0..count {
                match method.as_str() {
                    "GET" => objects.get(&kind, &key).await?,
                    _ => objects.create(object.clone()).await?,
                };
            }
            Ok::<_, quorate::resources::Error>(())
        });
        requests.join().await.ok_or("a request panicked")??;
        println!();
    }
    Ok(())
}
