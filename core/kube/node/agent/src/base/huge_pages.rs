//! The huge pages that the machine has allocated in advance.

use quorate_types::Quantity;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// Their total size for each supported page size, by the name of the resource, such as `hugepages-2Mi`. `/proc` is at
/// this path, and `/sys` beside it.
pub(crate) fn read(proc: &Path) -> BTreeMap<String, Quantity> {
    let pools = fs::read_dir(proc.with_file_name("sys/kernel/mm/hugepages"));
    pools.into_iter().flatten().flatten().filter_map(|pool| read_pool(&pool.path())).collect()
}

fn read_pool(dir: &Path) -> Option<(String, Quantity)> {
    let kib = dir.file_name()?.to_str()?.strip_prefix("hugepages-")?.strip_suffix("kB")?;
    let page_bytes = kib.parse::<i64>().ok()?.checked_mul(1024)?;
    let pages: i64 = fs::read_to_string(dir.join("nr_hugepages")).ok()?.trim().parse().ok()?;
    let name = format!("hugepages-{}", Quantity::from_units(page_bytes));
    Some((name, Quantity::from_units(pages.checked_mul(page_bytes)?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_page_size_is_a_resource_even_without_pages() {
        let root = tempfile::tempdir().unwrap();
        let proc = root.path().join("proc");
        assert!(read(&proc).is_empty());
        for (pool, pages) in [("hugepages-2048kB", "64\n"), ("hugepages-1048576kB", "0\n")] {
            let dir = root.path().join("sys/kernel/mm/hugepages").join(pool);
            fs::create_dir_all(&dir).unwrap();
            fs::write(dir.join("nr_hugepages"), pages).unwrap();
        }
        let found: Vec<_> = read(&proc).iter().map(|(name, all)| format!("{name}={all}")).collect();
        assert_eq!(found, ["hugepages-1Gi=0", "hugepages-2Mi=128Mi"]);
    }
}
