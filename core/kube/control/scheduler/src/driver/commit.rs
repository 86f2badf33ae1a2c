//! Commits the writes of a round, and those of a gang together: if one of its pods is refused, none is bound.

use quorate_resources::{Change, Error, Objects};
use quorate_store::Error as StoreError;
use std::mem::take;

/// Returns a result for each group. `gangs` has the positions of the groups that stand or fall together.
pub(super) async fn commit(
    objects: &Objects,
    mut groups: Vec<Vec<Change>>,
    gangs: Vec<Vec<usize>>,
) -> Result<Vec<Result<(), Error>>, Error> {
    let mut is_alone = vec![true; groups.len()];
    gangs.iter().flatten().for_each(|at| is_alone[*at] = false);
    let alone: Vec<usize> = (0..groups.len()).filter(|at| is_alone[*at]).collect();
    let whole = |gang: &Vec<usize>| gang.iter().flat_map(|at| groups[*at].clone()).collect();
    let mut first: Vec<Vec<Change>> = gangs.iter().map(whole).collect();
    first.extend(alone.iter().map(|at| take(&mut groups[*at])));
    let mut written = objects.write_each(first).await?.into_iter().map(|result| result.map(drop));
    let (mut results, mut split) = (vec![Ok(()); groups.len()], Vec::new());
    for (gang, result) in gangs.into_iter().zip(written.by_ref()) {
        match result {
            Err(error) if needs_several_transactions(&error) => split.extend(gang),
            result => gang.into_iter().for_each(|at| results[at].clone_from(&result)),
        }
    }
    alone.into_iter().zip(written).for_each(|(at, result)| results[at] = result);
    if !split.is_empty() {
        let written =
            objects.write_each(split.iter().map(|at| take(&mut groups[*at])).collect()).await?;
        split.into_iter().zip(written).for_each(|(at, result)| results[at] = result.map(drop));
    }
    Ok(results)
}

/// Whether the bindings of a gang are too many for one transaction, or change the same object.
fn needs_several_transactions(error: &Error) -> bool {
    matches!(
        error,
        Error::Twice { .. }
            | Error::Store(StoreError::TooLarge { .. } | StoreError::TooManyOps { .. })
    )
}
