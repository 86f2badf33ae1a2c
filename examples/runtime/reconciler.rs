//! A reconciler that keeps a file for each row of a table.
//!
//! Shows: side effects that follow rows. It runs on the leader, for each row that changes, and again after an error.
//! Before: `table.rs`.

#![allow(clippy::print_stdout, reason = "an example speaks to a person")]

use quorate_runtime::{Instance, Next, OpenTables, Table};
use std::error::Error;
use std::path::Path;
use std::{fs, io};

/// The text of each page, by its number.
const PAGES: Table<u32, String> = Table::new("pages");

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let site = tempfile::tempdir()?;
    // Since the schema names the reconciler, that hears of every removed row, also across restarts.
    let tables = OpenTables::new(|schema| schema.open(PAGES).reconciler(PAGES));
    let instance = Instance::in_memory().machine(tables).start().await?;
    let pages = instance.machine::<OpenTables>()?.table(PAGES);

    let (done, mut reports) = tokio::sync::mpsc::unbounded_channel();
    let folder = site.path().to_owned();
    // It stops when `_task` is dropped. It may be called twice for one change, so its effects must be idempotent.
    let _task = instance.reconcile(pages.clone(), move |number, cx| {
        let file = folder.join(format!("{number}.html"));
        let done = done.clone();
        async move {
            match cx.row() {
                Some(text) => replace(&file, text)?,
                None => remove_if_there(&file)?,
            }
            done.send(cx.row().cloned())?;
            Ok(Next::Done)
        }
    });

    let file = site.path().join("1.html");
    for text in ["Hello", "Hello again"] {
        pages.insert(&1, &text.to_owned()).await?;
        while reports.recv().await.ok_or("it has stopped")?.as_deref() != Some(text) {}
        println!("the file says {:?}", fs::read_to_string(&file)?);
    }
    pages.remove(&1).await?;
    while reports.recv().await.ok_or("it has stopped")?.is_some() {}
    println!("without the row, the file exists: {}", file.exists());
    Ok(instance.shutdown().await?)
}

/// Readers see the old text or the new one, and never a part.
fn replace(file: &Path, text: &str) -> io::Result<()> {
    let draft = file.with_extension("draft");
    fs::write(&draft, text)?;
    fs::rename(draft, file)
}

fn remove_if_there(file: &Path) -> io::Result<()> {
    match fs::remove_file(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}
