//! Watchers share events, memory and reads of the history.

use super::*;

#[test]
fn watchers_without_previous_keys_share_the_events_too() {
    let mvcc = open(&Arc::default(), 100);
    let mut streams = [0, 1].map(|_| mvcc.watch(WatchRequest::new(KeyRange::all())));
    apply(&mvcc, &[put("a", "1"), put("a", "2")]);
    let [first, second] = streams.each_mut().map(|stream| batches(stream).remove(1).events);
    assert_eq!(first[0].prev_kv, None);
    assert!(Arc::ptr_eq(&first, &second));
}

#[test]
fn watchers_of_the_same_range_share_the_events() {
    let mvcc = open(&Arc::default(), 100);
    let mut streams = [KeyRange::all(), KeyRange::prefix("a"), KeyRange::all()]
        .map(|range| mvcc.watch(WatchRequest::new(range)));
    apply(&mvcc, &[Command::Txn(Txn::ops([Op::put("a", "1"), Op::put("a/1", "2")]))]);
    let [first, second, third] = streams.each_mut().map(|stream| batches(stream).remove(0).events);
    assert!(Arc::ptr_eq(&first, &second) && Arc::ptr_eq(&first, &third));
}

/// A view that counts the changes that are read from the history.
struct Counting(SharedView, Arc<AtomicUsize>);

impl View for Counting {
    fn value(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.1.fetch_add(1, Ordering::Relaxed);
        self.0.value(family, key)
    }

    fn scan(
        &self,
        family: Family,
        start: &[u8],
        end: Option<&[u8]>,
        visit: &mut Visit<'_>,
    ) -> Result<(), Error> {
        self.0.scan(family, start, end, &mut |key, value| {
            self.1.fetch_add(1, Ordering::Relaxed);
            visit(key, value)
        })
    }
}

#[derive(Debug, Default)]
struct CountingDb(MemoryDb, Arc<AtomicUsize>);

impl StateDb for CountingDb {
    fn view(&self) -> SharedView {
        Arc::new(Counting(self.0.view(), Arc::clone(&self.1)))
    }

    fn write(&self, batch: &Batch) -> Result<(), Error> {
        self.0.write(batch)
    }

    fn flush(&self) -> Result<(), Error> {
        self.0.flush()
    }

    fn checkpoint(&self, dir: &Path) -> Result<(), Error> {
        self.0.checkpoint(dir)
    }

    fn replace(
        &self,
        dir: &Path,
        accept: &mut dyn FnMut(&dyn View) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.0.replace(dir, accept)
    }

    fn size(&self) -> Result<u64, Error> {
        self.0.size()
    }

    fn defragment(&self) -> Result<(), Error> {
        self.0.defragment()
    }
}

#[tokio::test]
async fn watchers_that_resume_share_one_pass_and_read_nothing_themselves() {
    let db = Arc::new(CountingDb::default());
    let mvcc = Mvcc::open(Arc::clone(&db) as _, Options::default()).unwrap();
    let txn = Command::Txn(Txn::ops((0..100).map(|key| Op::put(format!("{key}/k"), "v"))));
    apply(&mvcc, &vec![txn; 90]);
    db.1.store(0, Ordering::Relaxed);
    let serving = mvcc.serve_watchers(quorate_seams::ManualClock::new());
    let mut watchers = Vec::from_iter((2..62).rev().map(|from| {
        let range = KeyRange::prefix(format!("{}/", from % 3));
        (from, mvcc.watch(WatchRequest::new(range).from(Revision(from))))
    }));
    assert!(watchers.iter_mut().all(|(_, stream)| drain(stream).is_empty()));
    assert_eq!(db.1.load(Ordering::Relaxed), 0);
    let _serving = quorate_seams::spawn(serving);
    for (from, mut stream) in watchers {
        for revision in from..92 {
            let batch = stream.next().await.unwrap().unwrap();
            assert_eq!((batch.revision.0, batch.events.len()), (revision, 1));
        }
    }
    let read = db.1.load(Ordering::Relaxed);
    assert!(read < 9000 + 3 * 90 + 10, "{read} reads");
}

#[test]
fn slow_watchers_hold_few_bytes_and_share_them() {
    for ring in [0, 100] {
        let mvcc = open(&Arc::default(), ring);
        let mut sets = [mvcc.watch_set(), mvcc.watch_set()];
        sets.iter_mut().for_each(|set| set.add(0, WatchRequest::new(KeyRange::all())));
        apply(&mvcc, &vec![Command::Txn(Txn::put("a", vec![0; 300_000])); 10]);
        for revision in 2..12 {
            let [one, other] = sets.each_mut().map(|set| set.next_alike_now().unwrap().1.unwrap());
            assert_eq!((one.len(), one[0].revision.0), (1, revision));
            assert!(Arc::ptr_eq(&one[0].events, &other[0].events));
        }
    }
}
