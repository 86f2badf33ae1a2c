use super::{Restored, directory, file};
use crate::scratch::Scratch;
use crate::snapshot::tests::state_with;
use crate::snapshot::{Checksums, OutgoingSnapshot};
use crate::types::Vote;
use crate::wire::decode_vote;
use crate::wire::lineage::{Lineage, encode_vote_in};
use quorate_seams::WallTime;
use quorate_seams::disk::Unfinished;
use quorate_types::{LogIndex, MemberId, Term};
use std::os::unix::fs::PermissionsExt;

#[test]
fn only_its_owner_can_read_a_backup_in_a_directory() {
    let root = tempfile::tempdir().unwrap();
    let state = state_with(1);
    let scratch = Scratch::open(&root.path().join("scratch")).unwrap();
    let (checksums, vote) = (Checksums::default(), Vote::new_committed(1, 1));
    let copied = OutgoingSnapshot::copy(&state, &scratch, &checksums, vote, 0).unwrap();
    let directory = root.path().join("directory");
    assert!(directory::write(&copied, Unfinished::new(&directory).unwrap()).unwrap() > 0);

    let mut left = vec![directory];
    while let Some(path) = left.pop() {
        let found = std::fs::metadata(&path).unwrap();
        let (mode, wanted) =
            (found.permissions().mode() & 0o777, if found.is_dir() { 0o700 } else { 0o600 });
        assert_eq!(mode, wanted, "{}: {mode:o}", path.display());
        let entries = std::fs::read_dir(&path).into_iter().flatten();
        left.extend(entries.map(|entry| entry.unwrap().path()));
    }
}

#[test]
fn a_backup_of_a_newer_format_is_refused_by_its_number() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("BACKUP");
    for (first, of_file, of_directory) in [
        ("quorate backup 12\n", "backup of format 12", "is not a backup"),
        ("quorate backup directory 2\n", "is not a backup", "backup of format 2"),
        ("quorate backup 1", "is not a backup", "is not a backup"),
        ("PK\x03\x04", "unpack it first", "is not a backup"),
        ("", "the file is empty", "is not a backup"),
    ] {
        std::fs::write(&path, first).unwrap();
        let error = file::Frames::open(&path).err().unwrap().to_string();
        assert!(error.contains(of_file), "{first:?}: {error}");
        let error = directory::frames(root.path()).err().unwrap().to_string();
        assert!(error.contains(of_directory), "{first:?}: {error}");
    }
}

#[test]
fn a_backup_that_ends_early_is_reported_as_truncated() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for rest in ["", "\x05\0", "\x05\0\0\0ab"] {
        std::fs::write(file.path(), format!("quorate backup 1\n{rest}")).unwrap();
        let error = file::Frames::open(file.path()).unwrap().next().unwrap().unwrap_err();
        assert_eq!(error.kind(), std::io::ErrorKind::UnexpectedEof);
        assert!(error.to_string().contains("truncated: copy the file again"), "{rest:?}: {error}");
    }
}

#[test]
fn a_restored_member_votes_for_itself_in_the_term_of_its_restore() {
    let last = quorate_log::LogId { term: Term(1), index: LogIndex(1) };
    let vote = encode_vote_in(Lineage::default().successor(), &Vote::new(1, 7));
    let now = WallTime(std::time::Duration::from_secs(5));
    let restored = Restored { last, vote }.at(now, MemberId(8)).unwrap();
    assert_eq!(decode_vote(restored.vote).unwrap(), Vote::new(5000, 8));
}
