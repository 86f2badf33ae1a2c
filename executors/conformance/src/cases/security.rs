//! The user that a task runs as, and its restrictions. An executor that supports them may still
//! reject a setting that does not work on this machine, but must not ignore it.

use crate::failure::{holds, same};
use crate::{Bench, Case, Failure, Need, Verdict};
use quorate_executor::{Error, Observed, Seccomp, Security, TaskConfig, TaskMount};

pub(super) const CASES: &[Case] = &[
    case!("security.a_user_and_groups_of_its_own", user).with(LINUX),
    case!("security.what_must_not_be_root_is_not", non_root).with(LINUX),
    case!("security.no_new_privileges", no_new_privileges).with(LINUX),
    case!("security.dropped_capabilities_are_gone", capabilities).with(LINUX),
    case!("security.system_calls_are_filtered", seccomp).with(LINUX),
    case!("security.only_mounts_can_be_written", read_only_root, [Security, Mounts, Unix]),
    case!("security.when_not_offered_it_is_unsupported", unsupported).without(Need::Security),
];

/// For cases that read `/proc/self/status`.
const LINUX: &[Need] = &[Need::Security, Need::Unix];

/// Runs a task to its end and returns its output, or `None` if it was rejected, which is just as
/// good.
async fn said(b: &Bench<'_>, spec: &TaskConfig) -> Result<Option<Vec<String>>, Failure> {
    match b.try_create(spec).await {
        Err(Error::Unsupported { .. }) => return Ok(None),
        created => created.map_err(Failure::call("creating it"))?,
    }
    b.start(&spec.id).await?;
    same("the code", Some(0), b.exit(&spec.id).await?.code)?;
    b.texts(spec).map(Some)
}

/// Fails unless the status of a task's process contains these lines, apart from white space.
async fn status(b: &Bench<'_>, security: Security, lines: &[&str]) -> Verdict {
    let mut spec = b.new_task("main", &["read=/proc/self/status"]);
    spec.security = security;
    let Some(texts) = said(b, &spec).await? else { return Ok(()) };
    for line in lines {
        let there = texts.iter().any(|text| text.split_whitespace().eq(line.split(' ')));
        holds(line, there, &texts)?;
    }
    Ok(())
}

async fn user(b: &Bench<'_>) -> Verdict {
    let mut spec = b.new_task("main", &["read=/proc/self/status"]);
    (spec.security.user, spec.security.group) = (Some(4321), Some(5432));
    spec.security.groups = vec![6543];
    let Some(texts) = said(b, &spec).await? else { return Ok(()) };
    let ids = |name: &str| {
        let line = texts.iter().find_map(|text| text.strip_prefix(name)).unwrap_or_default();
        line.split_whitespace().map(str::to_owned).collect::<Vec<_>>()
    };
    same("its user", vec!["4321"; 4], ids("Uid:").iter().map(String::as_str).collect())?;
    same("its group", vec!["5432"; 4], ids("Gid:").iter().map(String::as_str).collect())?;
    let groups = ids("Groups:");
    // The list may also contain its primary group.
    holds("it is in its further group", groups.contains(&"6543".to_owned()), groups)
}

async fn non_root(b: &Bench<'_>) -> Verdict {
    let mut spec = b.new_task("main", &["read=/proc/self/status"]);
    spec.security.non_root = true;
    if b.try_create(&spec).await.is_err() {
        return same("the task", Observed::Absent, b.observe(&spec.id).await);
    }
    b.start(&spec.id).await?;
    b.exit(&spec.id).await?;
    let texts = b.texts(&spec)?;
    holds("it does not run as root", !texts.iter().any(|text| text.starts_with("Uid:\t0")), texts)
}

async fn no_new_privileges(b: &Bench<'_>) -> Verdict {
    let security = Security { no_new_privileges: true, ..Security::default() };
    status(b, security, &["NoNewPrivs: 1"]).await
}

async fn capabilities(b: &Bench<'_>) -> Verdict {
    let one = vec!["NET_BIND_SERVICE".to_owned()];
    for (name, add_capabilities, left) in [("main", Vec::new(), 0), ("other", one, 0x400)] {
        let mut spec = b.new_task(name, &["read=/proc/self/status"]);
        spec.security.drop_capabilities = vec!["ALL".to_owned()];
        spec.security.add_capabilities = add_capabilities;
        let Some(texts) = said(b, &spec).await? else { continue };
        let has = |line: &str| texts.iter().any(|text| text == line);
        // An unprivileged executor cannot change the bounding set. Its task must have no capability and gain none.
        let is_unprivileged = !texts.iter().any(|text| text.starts_with("Uid:\t0"))
            && has("CapPrm:\t0000000000000000")
            && has("NoNewPrivs:\t1");
        let bounding = format!("CapBnd:\t{left:016x}");
        holds(&bounding, has(&bounding) || is_unprivileged, &texts)?;
    }
    Ok(())
}

async fn seccomp(b: &Bench<'_>) -> Verdict {
    let security = Security { seccomp: Seccomp::RuntimeDefault, ..Security::default() };
    status(b, security, &["Seccomp: 2"]).await
}

async fn read_only_root(b: &Bench<'_>) -> Verdict {
    let volume = b.file("volume");
    std::fs::create_dir_all(&volume).map_err(Failure::kit("make a directory"))?;
    let steps = ["refused=/made-by-a-task", "write=/volume/made:from the task"];
    let mut spec = b.new_task("main", &steps);
    spec.security.read_only_root = true;
    spec.mounts.push(TaskMount::new(volume.clone(), "/volume"));
    let Some(texts) = said(b, &spec).await? else { return Ok(()) };
    same("what it could do", vec!["refused".to_owned()], texts)?;
    let made = std::fs::read_to_string(volume.join("made"));
    same("what it wrote", "from the task", made.map_err(Failure::kit("read a file"))?.as_str())
}

async fn unsupported(b: &Bench<'_>) -> Verdict {
    let mut spec = b.new_task("main", &["exit=0"]);
    spec.security.user = Some(4321);
    let answer = b.try_create(&spec).await;
    holds("it is refused", matches!(answer, Err(Error::Unsupported { .. })), &answer)?;
    same("the task", Observed::Absent, b.observe(&spec.id).await)
}
