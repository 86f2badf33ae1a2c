//! The manual in `docs/`: programs that run pods are examples, which `run-all` runs; the others are doctests of this
//! package; tests call functions that are shown without a program; manifests are accepted; pages name the crates that
//! their programs need; every page is in the tables, and no link is dead.

mod fates;
mod finalizer;
mod reasons;
mod simulated;
mod volume_driver;

use quorate::Cluster;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(60);

fn here(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

/// Names and texts of the files in a folder.
fn files(folder: &str, ending: &str) -> Vec<(String, String)> {
    let paths = fs::read_dir(here(folder)).unwrap().map(|entry| entry.unwrap().path());
    let paths = paths.filter(|path| path.extension().is_some_and(|found| found == ending));
    let named = |path: PathBuf| {
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        (name, fs::read_to_string(path).unwrap())
    };
    paths.map(named).collect()
}

/// The code blocks that start with this line.
fn blocks<'t>(page: &'t str, opening: &str) -> Vec<&'t str> {
    let rests = page.split(opening).skip(1);
    rests.filter_map(|rest| rest.split_once("\n```")).map(|(block, _)| block).collect()
}

#[test]
fn programs_that_hold_pods_are_examples() {
    let examples = files(".", "rs");
    let mut count = 0;
    for (page, text) in files("../docs", "md") {
        for program in blocks(&text, "```rust,no_run\n") {
            let shown = examples.iter().any(|(_, example)| example.contains(program));
            assert!(shown, "{page}: this program is in no example:\n{program}");
            count += 1;
        }
    }
    assert!(count > 0);
    let page = fs::read_to_string(here("../docs/getting-started/first-program.md")).unwrap();
    for file in ["app.yaml", "images/hello/latest"] {
        let text = fs::read_to_string(here("06_first_program").join(file)).unwrap();
        assert!(page.contains(&text), "first-program.md does not show {file} as it is");
    }
}

/// Functions that a page shows without a program, and the files that call them. The others need something that tests do
/// not have, such as a second machine, Docker or certain ports.
const FUNCTIONS: [(&str, &str, &str); 8] = [
    ("running-for-years.md", "async fn back_up(", "11_backup_and_restore.rs"),
    ("running-for-years.md", "async fn look_after(", "11_backup_and_restore.rs"),
    ("running-for-years.md", "async fn restore(", "11_backup_and_restore.rs"),
    ("scale.md", "fn fate(", "tests/it/manual/simulated.rs"),
    ("testing-a-controller.md", "async fn failing(", "tests/it/manual/fates.rs"),
    ("volumes.md", "struct Shared", "tests/it/manual/volume_driver.rs"),
    ("why-a-pod-does-not-run.md", "fn reasons(", "tests/it/manual/reasons.rs"),
    ("writing-a-reconciler.md", "async fn finalize(", "tests/it/manual/finalizer.rs"),
];

/// Whether a line at the start of a program is part of a `use` declaration.
fn is_import(line: &str) -> bool {
    line.starts_with("use ") || line.starts_with("    ") || line == "};"
}

#[test]
fn functions_without_a_program_are_called() {
    for (page, function, file) in FUNCTIONS {
        let text = fs::read_to_string(here("../docs").join(page)).unwrap();
        let shown = blocks(&text, "```rust\n").into_iter().find(|block| block.contains(function));
        let lines = shown.expect(page).lines();
        let lines = lines.skip_while(|line| line.is_empty() || is_import(line));
        let lines: Vec<&str> = lines.collect();
        let called = fs::read_to_string(here(file)).unwrap();
        assert!(
            called.contains(&lines.join("\n")),
            "{page} shows another `{function}` than {file}"
        );
    }
}

#[tokio::test]
async fn manifests_are_accepted() {
    let mut count = 0;
    for (page, text) in files("../docs", "md").into_iter().chain(files("..", "md")) {
        // An audit policy, for example, is not an object.
        let is_object = |yaml: &&str| yaml.starts_with("apiVersion") && !yaml.contains("audit.k8s");
        let manifests = blocks(&text, "```yaml\n").into_iter().filter(is_object);
        let manifests: Vec<&str> = manifests.collect();
        if manifests.is_empty() {
            continue;
        }
        let cluster = Cluster::builder().start().await.unwrap();
        for manifest in &manifests {
            cluster.apply(&page, manifest).await.unwrap();
        }
        cluster.shutdown().await.unwrap();
        count += manifests.len();
    }
    assert!(count > 5, "{count}");
}

#[test]
fn every_page_is_in_both_tables_and_every_program_is_compiled() {
    let table = fs::read_to_string(here("../docs/README.md")).unwrap();
    let readme = fs::read_to_string(here("../README.md")).unwrap();
    let doctests = fs::read_to_string(here("src/lib.rs")).unwrap();
    for (page, text) in files("../docs", "md") {
        assert!(page == "README.md" || table.contains(&format!("({page})")), "{page}");
        assert!(readme.contains(&format!("(docs/{page})")), "the README does not lead to {page}");
        let compiled = doctests.contains(&format!("docs/{page}"));
        assert!(compiled || !text.contains("```rust"), "{page} is not in src/lib.rs");
    }
}

/// A reader who copies a program into an empty package finds on the same page which crates to add.
#[test]
fn pages_name_the_crates_that_their_programs_use() {
    let manifest = fs::read_to_string(here("Cargo.toml")).unwrap();
    let known = manifest.lines().filter_map(|line| line.split_once(" = { workspace"));
    let known: Vec<&str> = known.map(|(name, _)| name).filter(|name| *name != "quorate").collect();
    assert!(known.contains(&"futures"), "{known:?}");
    for (page, text) in files("../docs", "md") {
        let added = text.lines().filter(|line| line.starts_with("cargo add "));
        // Some of them have a version.
        let added = added.flat_map(|line| line.split([' ', '@']));
        let added: Vec<&str> = added.collect();
        for program in blocks(&text, "```rust") {
            for name in known.iter().filter(|name| uses(program, &name.replace('-', "_"))) {
                assert!(added.contains(name), "{page} does not say: cargo add {name}");
            }
        }
    }
}

/// Whether a program uses a path that starts with the name of a crate.
fn uses(program: &str, name: &str) -> bool {
    let inside = |sign: char| sign.is_alphanumeric() || sign == '_' || sign == ':';
    let path = format!("{name}::");
    program.match_indices(&path).any(|(at, _)| !program[..at].ends_with(inside))
}

#[test]
fn the_page_of_the_crate_begins_with_the_program_of_the_readme() {
    let readme = fs::read_to_string(here("../README.md")).unwrap();
    let page = fs::read_to_string(here("../core/quorate/README.md")).unwrap();
    for opening in ["```toml\n", "```rust,no_run\n"] {
        assert_eq!(blocks(&page, opening)[0], blocks(&readme, opening)[0]);
    }
}

/// The folders that contain pages.
const FOLDERS: [&str; 8] = [
    "..",
    "../benches",
    "../core",
    "../core/quorate",
    "../docs",
    ".",
    "../executors",
    "../raft-store",
];
/// The start of all links in the page of the crate `quorate`, which is read outside of the repository, too.
const ONLINE: &str = "https://github.com/quorate/quorate/blob/main/";

#[test]
fn links_lead_somewhere() {
    let pages = FOLDERS.iter().flat_map(|folder| {
        files(folder, "md").into_iter().map(move |(page, text)| (here(folder), page, text))
    });
    let (mut links, mut dead) = (0, Vec::new());
    for (folder, page, text) in pages {
        let targets = prose(&text).flat_map(|line| line.split("](").skip(1));
        for target in targets.filter_map(|rest| Some(rest.split_once(')')?.0)) {
            let online = target.strip_prefix(ONLINE);
            let place = if online.is_some() { here("..") } else { folder.clone() };
            let target = online.unwrap_or(target);
            if target.contains("://") {
                continue;
            }
            let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
            let path = place.join(if file.is_empty() { page.as_str() } else { file });
            let text = fs::read_to_string(&path).unwrap_or_default();
            if !path.exists() || !(anchor.is_empty() || anchors(&text).any(|one| one == anchor)) {
                dead.push(format!("{page}: {target}"));
            }
            links += 1;
        }
    }
    assert!(links > 100 && dead.is_empty(), "of {links} links these lead nowhere: {dead:#?}");
}

/// The lines of a page outside its code blocks.
fn prose(page: &str) -> impl Iterator<Item = &str> {
    let mut code = false;
    page.lines().filter(move |line| {
        let fence = line.starts_with("```");
        code ^= fence;
        !code && !fence
    })
}

/// The anchors that GitHub makes from the headings of a page.
fn anchors(page: &str) -> impl Iterator<Item = String> {
    let anchor = |heading: &str| {
        let kept = heading.chars().filter(|sign| sign.is_alphanumeric() || " -_".contains(*sign));
        kept.collect::<String>().trim().to_lowercase().replace(' ', "-")
    };
    prose(page).filter(|line| line.starts_with('#')).map(anchor)
}
