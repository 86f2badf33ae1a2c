//! Writes the pods of a workload. Each pod is created or deleted independently, so that a rejected
//! write does not block the others; as many as fit share a transaction. Successes and rejections
//! are recorded as events of the workload, with the reasons that Kubernetes uses.

use crate::objects::separate_commits::is_not_found;
use crate::workload::events::{self, PodChange};
use quorate_reconcile::{Context, Error, EventType};
use quorate_resources::{Change, Committed, Object};
use quorate_types::ObjectKey;
use std::collections::BTreeSet;

/// Why a pod could not be created or deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    /// `FailedCreate` or `FailedDelete`.
    pub(crate) reason: &'static str,
    /// A message for people.
    pub(crate) message: String,
}

/// The results of a workload's changes.
#[derive(Debug, Default)]
pub(crate) struct Written {
    /// For each group of changes, whether it was committed.
    pub(crate) made: Vec<bool>,
    /// The names of the new pods.
    pub(crate) created: Vec<String>,
    /// The first rejection that is not due to an outdated snapshot.
    pub(crate) failure: Option<Failure>,
    /// The error because of which the reconcile has to be repeated.
    error: Option<Error>,
    events: Vec<Change>,
}

/// Commits each group of changes completely or not at all.
///
/// # Errors
/// The store is unreachable, or another leader was elected.
pub(crate) async fn write(
    cx: &Context,
    owner: &Object,
    groups: Vec<Vec<Change>>,
) -> Result<Written, Error> {
    let planned: Vec<Vec<PodChange>> =
        groups.iter().map(|group| group.iter().map(PodChange::of).collect()).collect();
    let results = cx.objects().write_each(groups).await?;
    let mut written = Written::default();
    let (mut created, mut deleted) = (Vec::new(), Vec::new());
    for (result, changes) in results.into_iter().zip(planned) {
        let result = written.note(&changes, result.map_err(Error::from));
        for (object, change) in result.into_iter().flat_map(|it| it.objects).zip(changes) {
            match (change, object) {
                // The commit has generated its name.
                (PodChange::Created, Some(pod)) => created.push(pod.metadata.name),
                (PodChange::Deleted(name), _) => deleted.push(name),
                _ => {}
            }
        }
    }
    for (reason, verb, names) in
        [("SuccessfulCreate", "Created", &created), ("SuccessfulDelete", "Deleted", &deleted)]
    {
        if !names.is_empty() {
            let message = events::pods(verb, names);
            written.events.push(cx.event_change(owner, EventType::Normal, reason, message));
        }
    }
    written.created = created;
    if let Some(Failure { reason, message }) = &written.failure {
        written.events.push(cx.event_change(owner, EventType::Warning, reason, message.as_str()));
    }
    Ok(written)
}

impl Written {
    fn note(
        &mut self,
        changes: &[PodChange],
        result: Result<Committed, Error>,
    ) -> Option<Committed> {
        let deletes = matches!(changes, [PodChange::Deleted(_)]);
        // Deleting a pod that is already gone succeeds.
        let is_made = result.as_ref().err().is_none_or(|error| deletes && is_not_found(error));
        self.made.push(is_made);
        let error = match result {
            Err(error) if !is_made => error,
            result => return result.ok(),
        };
        let concerns_pods = changes.iter().any(|change| *change != PodChange::None);
        if error.is_stale() || !concerns_pods {
            self.error.get_or_insert(error);
        } else if self.failure.is_none() {
            let (reason, verb) =
                if deletes { ("FailedDelete", "deleting") } else { ("FailedCreate", "creating") };
            self.failure = Some(Failure { reason, message: format!("Error {verb}: {error}") });
            self.error = Some(error);
        }
        None
    }

    /// Adds an event of the workload, which is recorded with the others.
    pub(crate) fn add_event(&mut self, event: Change) {
        self.events.push(event);
    }

    /// Whether the reconcile has to be repeated.
    pub(crate) fn is_incomplete(&self) -> bool {
        self.error.is_some()
    }

    /// Makes the last changes of a reconcile, such as the workload's status, in one transaction,
    /// and records the events.
    ///
    /// # Errors
    /// The changes were not made. Events that cannot be recorded are left out.
    pub(crate) async fn record(&mut self, cx: &Context, last: Vec<Change>) -> Result<(), Error> {
        // Events with the same name are equal, so one is enough.
        let mut names = BTreeSet::new();
        let events = std::mem::take(&mut self.events).into_iter();
        let events = events.filter(|event| names.insert(name(event))).map(|event| vec![event]);
        let own = (!last.is_empty()).then_some(last);
        let has_own = own.is_some();
        let groups: Vec<Vec<Change>> = own.into_iter().chain(events).collect();
        if groups.is_empty() {
            return Ok(());
        }
        let mut results = cx.commit_each(groups).await?.into_iter();
        let result = if has_own { results.next() } else { None };
        for error in results.filter_map(Result::err) {
            tracing::debug!(%error, "cannot record an event");
        }
        result.map_or(Ok(()), |result| result.map(drop))
    }

    /// The result of the reconcile: an error if a write was rejected, so that it is repeated.
    pub(crate) fn result(self) -> Result<(), Error> {
        self.error.map_or(Ok(()), Err)
    }
}

/// The name of the object that a change creates or updates.
fn name(change: &Change) -> Option<ObjectKey> {
    match change {
        Change::Create(object) | Change::Update { object, .. } => Some(object.key()),
        _ => None,
    }
}
