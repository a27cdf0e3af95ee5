//! The newest plan, whose filters need not wait while an older plan is applied.

use std::sync::{Arc, Mutex, PoisonError};

use compute_protocol::plan::Plan;

#[derive(Clone, Default)]
pub(crate) struct Preview(Arc<Mutex<Option<Arc<Plan>>>>);

impl Preview {
    pub(crate) fn set(&self, plan: Arc<Plan>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(plan);
    }

    /// `current` with the newest plan's filters, if they differ. Generations stay, since the rest is not applied.
    pub(crate) fn take_filters(&self, current: &Plan) -> Option<Plan> {
        let newest = self.0.lock().unwrap_or_else(PoisonError::into_inner).take()?;
        let mut plan = current.clone();
        plan.groups.clone_from(&newest.groups);
        plan.ipv6_groups.clone_from(&newest.ipv6_groups);
        for port in &mut plan.ports {
            if let Some(new) = newest
                .ports
                .iter()
                .find(|new| (new.id, new.machine) == (port.id, port.machine))
            {
                (port.up, port.filter) = (new.up, new.filter.clone());
            }
        }
        (plan != *current).then_some(plan)
    }
}
