use super::files::{FILES, File};
use std::collections::BTreeSet;
use std::path::Path;

/// The most bytes of all files together.
const MAX_BYTES: usize = 300 * 1024;

fn scripts() -> impl Iterator<Item = (&'static str, &'static str)> {
    let scripts = FILES.iter().filter(|file| file.name.ends_with(".js"));
    scripts.map(|file| (file.name, str::from_utf8(file.content).unwrap()))
}

fn names(folder: &Path, prefix: &str, found: &mut BTreeSet<String>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let entry = entry.unwrap();
        let name = format!("{prefix}{}", entry.file_name().to_str().unwrap());
        match entry.file_type().unwrap().is_dir() {
            true => names(&entry.path(), &format!("{name}/"), found),
            false => drop(found.insert(name)),
        }
    }
}

#[test]
fn every_file_is_served_and_all_are_small() {
    let mut all = BTreeSet::new();
    names(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src/dashboard/static"), "", &mut all);
    let page = |name: &str| if name.is_empty() { "index.html" } else { name }.to_owned();
    assert_eq!(FILES.iter().map(|file| page(file.name)).collect::<BTreeSet<_>>(), all);
    let bytes: usize = FILES.iter().map(|file| file.content.len()).sum();
    assert!(bytes <= MAX_BYTES, "{bytes} bytes");
}

#[test]
fn few_files_come_before_the_first_frame_and_all_modules_at_once_after_it() {
    let page = str::from_utf8(FILES[0].content).unwrap();
    let (before, rest) = page.split_once("<template id=\"modules\">").unwrap();
    let (modules, body) = rest.split_once("</template>").unwrap();
    let names = |text: &str, file: &File| text.contains(&format!("=\"{}\"", file.name));
    let first = FILES.iter().skip(1).filter(|file| names(before, file)).map(|file| file.name);
    assert_eq!(first.collect::<Vec<_>>(), ["style.css", "icon.svg", "start.js", "theme.js"]);
    for file in FILES.iter().filter(|file| file.name.ends_with(".js")) {
        assert!(names(before, file) != names(modules, file), "{}", file.name);
        assert!(!names(body, file), "{}", file.name);
    }
}

#[test]
fn text_never_becomes_markup() {
    for (name, text) in scripts() {
        for way in ["innerHTML", "outerHTML", "insertAdjacent", "document.write", "srcdoc", "eval("]
        {
            assert!(!text.contains(way), "{name}: {way}");
        }
    }
}
