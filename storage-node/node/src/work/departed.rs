//! Periodically checks for replicas of shards in which this node is no longer a voter. They are not notified of their removal, so
//! they would start elections forever, and each attempt costs a sync. `shard::departure` has the query and its consequences.

use super::WorkContext;

/// Looks again and again.
pub(super) async fn run(context: WorkContext) {
    loop {
        tokio::time::sleep(context.options.seats_pause).await;
        let nodes = context.client.book().nodes();
        context.shards.look_for_departures(&nodes).await;
    }
}
