//! Invalid input is rejected with a reason, and nothing runs.

use crate::failure::{ended_with, holds, same};
use crate::{Bench, Case, Failure, Verdict};
use quorate_executor::{Error, ExitCause, Observed, Pull, PullPolicy, Stop, TaskConfig};

pub(super) const CASES: &[Case] = &[
    case!("errors.a_missing_image_is_an_answer", image),
    case!("errors.a_task_of_a_missing_image_is_not_created", image_task),
    case!("errors.a_missing_program_is_a_failed_start", program),
    case!("errors.a_failed_start_fails_the_same_way_again", fails_again),
    case!("errors.a_failed_start_can_be_removed", fails_removed),
    case!("errors.an_unknown_task_cannot_be_started", unknown_start),
    case!("errors.an_unknown_task_needs_no_stop_and_no_removal", unknown),
    case!("errors.a_removed_task_cannot_be_started", removed_start),
    case!("errors.a_name_with_a_slash_is_refused", slash),
    case!("errors.an_empty_name_is_refused", empty),
    case!("errors.a_zero_byte_is_refused", zero),
    case!("errors.a_variable_with_an_equals_sign_is_refused", variable),
    case!("errors.a_relative_log_is_refused", relative),
    case!("errors.an_odd_identity_is_no_panic", odd),
];

async fn image(b: &Bench<'_>) -> Verdict {
    let image = &b.subject().missing_image;
    let mut answer =
        b.executor().pull(image, &Pull { policy: PullPolicy::Never, ..Pull::default() }).await;
    // A file is not fetched, and only a task says with whose rights to look for it.
    if answer.is_ok() && image.starts_with("file://") {
        answer = create_missing(b).await.1;
    }
    let Err(error) = answer else { return Err(Failure::differs("pulling it", "Err", answer)) };
    holds("it is an artefact's error", matches!(error, Error::Artifact { .. }), &error)?;
    holds("trying again is no use", !error.is_transient(), &error)?;
    holds("it names the image", error.to_string().contains(image), &error)
}

async fn create_missing(b: &Bench<'_>) -> (TaskConfig, Result<(), Error>) {
    let mut spec = b.new_task("main", &["exit=0"]);
    spec.image.clone_from(&b.subject().missing_image);
    let answer = b.try_create(&spec).await;
    (spec, answer)
}

async fn image_task(b: &Bench<'_>) -> Verdict {
    let (spec, answer) = create_missing(b).await;
    holds("it is refused", matches!(answer, Err(Error::Artifact { .. })), &answer)?;
    same("the task", Observed::Absent, b.observe(&spec.id).await)
}

/// Creates a task whose program does not exist.
pub(super) async fn without_program(b: &Bench<'_>) -> Result<TaskConfig, Failure> {
    let mut spec = b.new_task("main", &["exit=0"]);
    spec.command = vec!["/nonexistent/program".to_owned()];
    b.create(&spec).await?;
    Ok(spec)
}

async fn program(b: &Bench<'_>) -> Verdict {
    let spec = without_program(b).await?;
    let answer = b.executor().start(&spec.id).await;
    let Err(error) = answer else { return Err(Failure::differs("starting it", "Err", answer)) };
    holds("it is a failed start", matches!(error, Error::Start { .. }), &error)?;
    holds("trying again is no use", !error.is_transient(), &error)?;
    holds("it names the task", error.to_string().contains(&spec.id.to_string()), &error)?;
    let record = b.exit(&spec.id).await?;
    let failed = matches!(&record.cause, ExitCause::StartFailed(reason) if !reason.is_empty());
    holds("the record says that it never ran, and why", failed, &record)?;
    ended_with(None, None, &record)
}

async fn fails_again(b: &Bench<'_>) -> Verdict {
    let spec = without_program(b).await?;
    for _ in 0..2 {
        let answer = b.executor().start(&spec.id).await;
        holds("it is a failed start", matches!(answer, Err(Error::Start { .. })), &answer)?;
    }
    Ok(())
}

async fn fails_removed(b: &Bench<'_>) -> Verdict {
    let spec = without_program(b).await?;
    let answer = b.executor().start(&spec.id).await;
    holds("it does not start", answer.is_err(), answer)?;
    b.remove(&spec.id).await?;
    same("the task", Observed::Absent, b.observe(&spec.id).await)
}

async fn unknown_start(b: &Bench<'_>) -> Verdict {
    let spec = b.new_task("main", &["exit=0"]);
    let answer = b.executor().start(&spec.id).await;
    holds("it is absent", matches!(answer, Err(Error::Absent(_))), &answer)?;
    same("the task", Observed::Absent, b.observe(&spec.id).await)
}

async fn unknown(b: &Bench<'_>) -> Verdict {
    let spec = b.new_task("main", &["exit=0"]);
    b.stop(&spec.id, Stop::Kill).await?;
    b.stop(&spec.id, Stop::Graceful { grace: std::time::Duration::from_secs(1) }).await?;
    b.remove(&spec.id).await?;
    let freed = b.executor().remove_pod(&spec.id.pod).await;
    freed.map_err(Failure::call("freeing a pod that never was"))
}

async fn removed_start(b: &Bench<'_>) -> Verdict {
    let spec = b.created(&["out=ran"]).await?;
    b.remove(&spec.id).await?;
    let answer = b.executor().start(&spec.id).await;
    holds("it is absent", matches!(answer, Err(Error::Absent(_))), &answer)
}

/// Fails unless a specification is rejected as invalid and no task is left.
async fn refused(b: &Bench<'_>, spec: &TaskConfig) -> Verdict {
    let answer = b.executor().create_task(spec).await;
    if answer.is_ok() {
        b.keep(&spec.id);
    }
    holds("it is refused as invalid", matches!(answer, Err(Error::Invalid { .. })), &answer)?;
    same("the task", Observed::Absent, b.observe(&spec.id).await)
}

async fn slash(b: &Bench<'_>) -> Verdict {
    refused(b, &b.new_task("../up", &["exit=0"])).await
}

async fn empty(b: &Bench<'_>) -> Verdict {
    refused(b, &b.new_task("", &["exit=0"])).await
}

async fn zero(b: &Bench<'_>) -> Verdict {
    refused(b, &b.new_task("main", &["out=a\0b"])).await?;
    let mut spec = b.new_task("main", &["exit=0"]);
    spec.env = vec![("A".to_owned(), "a\0b".to_owned())];
    refused(b, &spec).await
}

async fn variable(b: &Bench<'_>) -> Verdict {
    for name in ["", "A=B"] {
        let mut spec = b.new_task("main", &["exit=0"]);
        spec.env = vec![(name.to_owned(), "value".to_owned())];
        refused(b, &spec).await?;
    }
    Ok(())
}

async fn relative(b: &Bench<'_>) -> Verdict {
    let mut spec = b.new_task("main", &["exit=0"]);
    spec.log_path = "log".into();
    refused(b, &spec).await
}

async fn odd(b: &Bench<'_>) -> Verdict {
    for name in ["..", "/", "a b", "\n", "ü"] {
        let task = b.new_task(name, &["exit=0"]).id;
        same("a task that cannot be", Observed::Absent, b.observe(&task).await)?;
        b.stop(&task, Stop::Kill).await?;
        b.remove(&task).await?;
    }
    Ok(())
}
