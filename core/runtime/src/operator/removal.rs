//! Removes an instance that will not return.
//!
//! Invariant: its lease ends by itself. An instance that seems dead may be paused, and relies on that time.

use super::protocol::RefusalKind;
use super::server::{Answer, RequestHandler, answer};
use crate::status::name_at;
use quorate_member::MembershipError;

impl RequestHandler {
    pub(super) async fn remove(&self, name: &str) -> Answer {
        let registration = self.registration()?;
        let running = self.instance.maintenance().running();
        let Some(own) = running.iter().find_map(|it| it.durable()) else {
            let reason = format!("{} has no copy of the store", self.instance.name());
            return Err(RefusalKind::Elsewhere.because(reason));
        };
        // A status shows a member by its address until that has published its name.
        let mut members = own.members();
        members.retain(|it| it.name == name || it.name.is_empty() && it.addr == name);
        if members.is_empty() {
            self.check_instance(name)?;
        }

        let live =
            registration.instance_overview().live.into_iter().filter(|info| info.name == name);
        let mut addresses: Vec<_> = live.map(|info| info.address).collect();
        addresses.extend(members.iter().map(|member| member.addr.clone()));
        addresses.dedup();
        for address in addresses {
            let found = name_at(&self.subject, &address).await;
            if found.is_some_and(|found| found == name || address == name) {
                let reason = format!("{name} is running at {address}: stop it first");
                return Err(RefusalKind::Failed.because(reason));
            }
        }

        registration.await_expiry(name).await?;
        for member in members {
            match own.core().remove(member.id).await {
                Ok(_) | Err(MembershipError::NotFound { .. }) => {}
                Err(MembershipError::Store(error)) => return Err(crate::Error::from(error).into()),
                Err(error) => {
                    let reason = format!("{name} remains a member of the store: {error}");
                    return Err(RefusalKind::Failed.because(reason));
                }
            }
        }
        registration.forget_instance(name).await?;
        self.log(format_args!("has removed the instance {name}"));
        answer(())
    }
}
