//! Replicas of shards that this node has given up its seat in. Nobody tells them, so they stand for election, in vain and
//! for ever, and each attempt costs a sync. What they ask, and what follows, is in `shard::departure`.

use super::WorkContext;

/// Looks again and again.
pub(super) async fn run(context: WorkContext) {
    loop {
        tokio::time::sleep(context.options.seats_pause).await;
        let nodes = context.client.book().nodes();
        context.shards.look_for_departures(&nodes).await;
    }
}
