#!/usr/bin/env python3
"""Faults of real processes under a mixed load of unmodified clients, checked by an oracle.

  run.py --halo PATH                 the selection and times of every change
  run.py --halo PATH --full          every case, full times
  run.py --halo PATH --only kill_leader --only cut_one_way
"""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from cases import (  # noqa: E402
    added_shards,
    admission,
    backups,
    continuous,
    cuts,
    disks,
    expiring_keys,
    filled,
    five_voters,
    grown_stores,
    growth,
    held_data,
    kills,
    machines,
    membership,
    metering,
    moved_machines,
    rebalance,
    recoveries,
    refusals,
    rings,
    sizes,
    slow_nodes,
    stores,
    unmounted,
    upgrade_access,
    upgrade_leases,
    upgrades,
    versions,
    volume_clients,
    volume_restore,
    volume_writes,
    ways_out,
    zones,
)
from kit import apart  # noqa: E402
from kit.runner import Figures, OwnClusters, Runner, resolved  # noqa: E402

CASES = {
    "metering_full_disk": metering.full_disk,
    "upgrade_metering": metering.upgrade,
    "kill_leader": kills.kill_leader,
    "kill_follower": kills.kill_follower,
    "kill_proxy": kills.kill_proxy,
    "kill_all": kills.kill_all,
    "stop_node": kills.stop_node,
    "pause_leader": kills.pause_leader,
    "pause_each": kills.pause_each,
    "disk_full": disks.full,
    "disk_read_only": disks.read_only,
    "disk_damaged": disks.damaged,
    "disk_replaced_empty": disks.vanished,
    "disk_rots": disks.rots,
    "disk_hangs": disks.hangs,
    "disks_filled": filled.filled,
    "disks_unmounted": unmounted.unmounted,
    "store_damaged": stores.damaged,
    "store_emptied": stores.emptied,
    "store_majority_lost": stores.majority_lost,
    "store_restored": stores.restored,
    "clients_after_restore": admission.after_restore,
    "clients_during_recovery": admission.during_recovery(loses_system_shard=False),
    "clients_during_recovery_of_system_shard": admission.during_recovery(loses_system_shard=True),
    "store_majority_lost_of_4": grown_stores.majority_lost(4),
    "store_majority_lost_of_5": grown_stores.majority_lost(5),
    "store_restored_of_4": grown_stores.restored(4),
    "store_restored_of_5": grown_stores.restored(5),
    "store_lost_after_replacement": grown_stores.lost_after_replacement,
    "store_recovered_twice": grown_stores.recovered_twice,
    "store_restored_after_reclaim": stores.restored_after_reclaim,
    "store_restored_after_reclaim_of_4": lambda world: stores.restored_after_reclaim(world, 4),
    "store_restored_after_reclaim_of_5": lambda world: stores.restored_after_reclaim(world, 5),
    "store_restored_with_older_ring": stores.restored_with_older_ring,
    "recovered_volume_of_3": recoveries.with_volume(3),
    "recovered_volume_of_4": recoveries.with_volume(4),
    "recovered_volume_of_5": recoveries.with_volume(5),
    "shard_from_backup_of_3": recoveries.refused_backups,
    "shard_from_backup_of_4": recoveries.from_backup(4),
    "shard_from_backup_of_5": recoveries.from_backup(5),
    "backups_scheduled": backups.scheduled,
    "backup_killed": backups.killed,
    "backup_before_growth": backups.before_growth,
    "backups_restored_in_turn": backups.restored_in_turn,
    "backups_bad_files": backups.bad_files,
    "backup_during_ring_change": backups.during_ring_change,
    "backup_of_earlier_release": backups.of_earlier_release,
    **{f"backup_holds_data_of_{nodes}": held_data.restored(nodes) for nodes in (3, 4, 5)},
    "backup_by_hand_holds_data": held_data.manual,
    "backup_holds_one_version": held_data.bounded,
    "backup_released": held_data.released,
    **{f"full_cluster_trimmed_of_{nodes}": held_data.trimmed(nodes) for nodes in (3, 4, 5)},
    **{f"continuous_restored_of_{nodes}": continuous.restored(nodes) for nodes in (1, 3, 4)},
    "continuous_destination": continuous.destination,
    "continuous_bad_files": continuous.bad_files,
    "continuous_shard_lost": continuous.shard_lost,
    "cut_leader": cuts.leader_alone,
    "cut_two": cuts.two_apart,
    "cut_one_way": cuts.one_way,
    "cut_proxy": cuts.from_proxy,
    **{f"slow_syncs_with_{nodes}": slow_nodes.all_slow(nodes) for nodes in (1, 3, 4, 5)},
    **{f"one_slow_node_of_{nodes}": slow_nodes.one_slow(nodes) for nodes in (3, 4, 5)},
    **{f"refusing_follower_of_{nodes}": slow_nodes.refusing_follower(nodes) for nodes in (3, 4, 5)},
    "mixed_version": versions.mixed,
    "upgrade_waits": upgrades.waits,
    "upgrade_with_old_proxy": upgrades.old_proxy,
    "upgrade_access_with_old_proxy": upgrade_access.old_proxy,
    "scoped_key_with_old_proxy": upgrade_access.scoped_key,
    "upgrade_shared_lease": upgrade_leases.shared,
    "upgrade_finished": upgrades.finished,
    "downgrade_too_late": versions.too_late,
    "downgrade_of_one_away": versions.missed_it,
    "downgrade_with_expiring_key": expiring_keys.downgrade,
    "commands_with_1": sizes.commands(1),
    "commands_with_4": sizes.commands(4),
    "commands_with_5": sizes.commands(5),
    "five_voters_changed": five_voters.changed,
    "five_voters_lose_any_two": five_voters.any_two,
    "five_voters_recovered": five_voters.recovered,
    "upgrade_five_voters": five_voters.after_upgrade,
    **{f"shards_added_to_{nodes}": added_shards.added(nodes) for nodes in (1, 3, 5)},
    "shards_by_size": added_shards.by_size,
    "upgrade_added_shards": added_shards.after_upgrade,
    "many_nodes": added_shards.many_nodes,
    "zone_lost": zones.zone_lost,
    "grow": growth.grow,
    "rebalance": rebalance.rebalance,
    "machines_move": moved_machines.machines_move,
    "refusals": refusals.refusals,
    "ring_refusals": rings.ring_refusals,
    "device_vanishes": membership.device_vanishes,
    "device_by_hand": membership.device_by_hand,
    "device_added": membership.device_added,
    "node_drained": membership.node_drained,
    "node_lost": membership.node_lost,
    "policies_follow": membership.policies_follow,
    **{f"rollback_with_{nodes}": ways_out.rollback(nodes) for nodes in (3, 4, 5)},
    "rollback_before_disk_is_failed": ways_out.rollback(3, fails_first=False),
    **{f"half_drained_with_{nodes}": ways_out.half_drained(nodes) for nodes in (3, 4, 5)},
    "nodes_return": ways_out.nodes_return,
    "disks_return": ways_out.disks_return,
    "disks_swapped": machines.disks_swapped,
    "machine_replaced": machines.machine_replaced,
    "machine_emptied": machines.machine_emptied,
    "volume_clients": volume_clients.clients,
    "volume_restarts": volume_writes.restarts,
    "volume_restored": volume_restore.restored(3),
    "volume_restored_of_4": volume_restore.restored(4),
    "volume_restored_of_5": volume_restore.restored(5),
    "volume_recovered": volume_restore.recovered(3, from_backup=False),
    "volume_recovered_of_4": volume_restore.recovered(4, from_backup=False),
    "volume_recovered_of_5": volume_restore.recovered(5, from_backup=False),
    "volume_shard_from_backup_of_4": volume_restore.recovered(4, from_backup=True),
    "volume_shard_from_backup_of_5": volume_restore.recovered(5, from_backup=True),
    "volume_waits": volume_writes.waits,
}
SMALL = ("kill_leader", "kill_proxy", "kill_all", "stop_node", "cut_leader")
SMALL += ("disk_full", "disk_damaged", "disk_replaced_empty", "store_majority_lost", "store_restored", "clients_after_restore")


def main() -> int:
    runner = Runner("faults", __doc__, tuple(CASES), SMALL)
    previous = "an earlier release's executable, for mixed_version, upgrade_*, downgrade_* and backup_of_earlier_release; may be repeated"
    runner.flags.add_argument("--previous", type=resolved, action="append", default=[], help=previous)
    options = runner.options()
    # In a shared network, another run could take the ports of a node while it is down.
    if apart.enter():
        apart.close()
    else:
        apart.enter_mounts()

    def case(name: str, own: Path) -> Figures:
        return {"what": CASES[name].__doc__, **CASES[name](OwnClusters(options, own))}

    with runner.folder(options) as folder:
        return runner.run(options, folder, case)


if __name__ == "__main__":
    sys.exit(main())
