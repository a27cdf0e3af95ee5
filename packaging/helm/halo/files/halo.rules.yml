# Alerts for a cluster of Halo, by the metrics of docs/monitoring.md. Each says what to do; "docs/..." is a page of Halo's manual.
#
# One job of Prometheus is one cluster, and its name begins with "halo".
groups:
  - name: halo
    rules:
      - alert: HaloProcessAway
        expr: up{job=~"halo.*"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Halo at {{ $labels.instance }} is unreachable
          description: Start the process or check the network. If the node will not come back, replace it. See docs/operations.md#a-node-is-lost

      - alert: HaloShardWithoutLeader
        expr: max by (job, shard) (halo_shard_led) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Shard {{ $labels.shard }} has no leader, so its buckets are unavailable
          description: Start the nodes that are down, or free space on their metadata disks. See docs/operations.md#reading-the-status

      - alert: HaloChunksLost
        expr: sum by (job) (halo_shard_lost_chunks) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} chunks have no known copy"
          description: Run "halo admin status" for the cause. Bring offline disks and nodes back, because one of them may hold a copy; after a restore or a recovery, overwrite or delete the lost objects. See docs/operations.md#a-disk-fails

      - alert: HaloCopiesMissing
        expr: sum by (job) (halo_shard_short_chunks) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} chunks are under-replicated"
          description: Run "halo admin repair status" to see what repair is waiting for. Until the chunks are re-replicated, another disk failure may lose data. See docs/operations.md#reading-the-status

      - alert: HaloNodeQuarantined
        expr: halo_node_quarantined == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The node at {{ $labels.instance }} is quarantined and its metadata is not used
          description: Follow the advice of "halo admin status". The other nodes keep serving requests. See docs/operations.md#metadata

      - alert: HaloMetadataDiskFailed
        expr: halo_node_store_failed == 1 or halo_metadata_disk_hangs == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The metadata disk of the node at {{ $labels.instance }} has failed or is unresponsive
          description: Check the disk and its cable. "halo admin status" shows whether the node needs a restart. See docs/operations.md#reading-the-status

      - alert: HaloMetadataSyncsSlow
        expr: halo_metadata_sync_seconds >= 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Syncs of the metadata disk of the node at {{ $labels.instance }} are slow
          description: Check the disk, take other load off it, or move the metadata to an SSD. See docs/operations.md#reading-the-status

      - alert: HaloFollowerRefusesAppends
        expr: max by (job) (halo_followers_refusing_appends) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A node refuses new metadata, so some shards have one replica less
          description: Run "halo admin status", which names the node. Check its log and its metadata disk, then restart it. See docs/operations.md#reading-the-status

      - alert: HaloMetadataDiskFull
        expr: halo_metadata_disk_full == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The metadata disk of the node at {{ $labels.instance }} is full
          description: Free space on the disk. New data is rejected once a majority of nodes are full. See docs/operations.md#a-disk-is-full

      # Another node reports the age after each election, so the series are merged by job.
      - alert: HaloMetadataBackupOld
        expr: max by (job) (halo_metadata_backup_age_seconds) > max by (job) (halo_metadata_backup_age_limit_seconds)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The newest metadata backup is {{ $value | humanizeDuration }} old
          description: Run "halo admin status" to see why backups fail. A restore would lose all changes since, and the data that it names takes space. See docs/disaster-recovery.md#backups

      - alert: HaloContinuousBackupBehind
        expr: max by (job, place) (halo_continuous_backup_lag_seconds) > 120
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The continuous backup of the metadata ({{ $labels.place }}) is {{ $value | humanizeDuration }} behind
          description: Run "halo admin status" to see why. A restore from it would lose all changes since. See docs/metadata-backups.md#check-the-backup

      - alert: HaloMetadataBackupUnprotected
        expr: max by (job) (halo_metadata_backup_unprotected) > 0
        labels:
          severity: critical
        annotations:
          summary: Filling disks force reclaim of data that the newest metadata backup needs
          description: A restore would damage volumes. Run "halo admin status" to see why new backups fail, and fix that or add disks. See docs/disaster-recovery.md#backups

      - alert: HaloMetadataBackupMissing
        expr: max by (job) (halo_metadata_backup_nodes) == 0 unless max by (job) (halo_metadata_backup_age_seconds) < 86400 unless max by (job) (halo_continuous_backup_lag_seconds)
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: No metadata backup is scheduled, and none was made in the last day
          description: Set "metadata_backup_dir" to a folder on another disk. See docs/disaster-recovery.md#backups

      - alert: HaloDiskFailed
        expr: halo_device_state < 2
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Disk {{ $labels.device }} at {{ $labels.instance }} is {{ if eq $value 1.0 }}read-only{{ else }}offline{{ end }}
          description: Mount the disk if it is unmounted; otherwise replace it. Its partitions fail over to other disks. See docs/operations.md#a-disk-fails

      - alert: HaloDiskFillsUp
        expr: halo_device_used_bytes / halo_device_capacity_bytes > 0.8 unless halo_device_full == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Disk {{ $labels.device }} at {{ $labels.instance }} is {{ $value | humanizePercentage }} full
          description: Add disks or delete objects before the disk reaches 90 %. See docs/operations.md#adding-a-node-on-another-computer

      - alert: HaloDiskFull
        expr: halo_device_full == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Disk {{ $labels.device }} at {{ $labels.instance }} is full
          description: Add disks or delete objects. New objects go to other disks while those have free space. See docs/operations.md#a-disk-is-full

      # The clock that most others find wrong, not those that the wrong one finds so.
      - alert: HaloClockOff
        expr: count by (job, peer) (abs(halo_clock_offset_seconds) > 2) * 2 > count by (job, peer) (halo_clock_offset_seconds)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The clock of node {{ $labels.peer }} differs from the other nodes' clocks
          description: Correct the clock and keep it synchronized with NTP. See docs/operations.md#a-clock-is-wrong

      - alert: HaloLifecycleStopped
        expr: max by (job) (halo_lifecycle_stopped) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Object locks hold and nothing expires after a clock jump or an outage of more than a day
          description: Check the clocks, then run halo admin clock accept. See docs/operations.md#a-clock-is-wrong

      - alert: HaloLifecycleBehind
        expr: max by (job) (halo_lifecycle_waiting_seconds) > 86400
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: A bucket has waited {{ $value | humanizeDuration }} for its lifecycle pass
          description: Check halo admin status and the proxies' logs. See docs/operations.md#quotas-and-lifecycle

      - alert: HaloCertificateEnds
        expr: 0 < halo_certificate_remaining_seconds < 14 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The certificate "{{ $labels.certificate }}" at {{ $labels.instance }} expires in {{ $value | humanizeDuration }}
          description: Renew the certificate. The process reloads it without a restart. See docs/operations.md#a-certificate-expires

      - alert: HaloCertificateEnded
        expr: halo_certificate_remaining_seconds <= 0
        labels:
          severity: critical
        annotations:
          summary: The certificate "{{ $labels.certificate }}" at {{ $labels.instance }} has expired
          description: Renew the certificate now, because clients and peers reject it. See docs/operations.md#a-certificate-expires

      - alert: HaloAuditLogFails
        expr: increase(halo_audit_write_errors_total[10m]) > 0 or sum without (reason) (increase(halo_audit_dropped_lines_total{reason="queue_full"}[10m])) > 0
        labels:
          severity: warning
        annotations:
          summary: The audit log at {{ $labels.instance }} cannot be written or is dropping lines
          description: Free space on its disk or fix its folder's permissions; the process's log has the error. See docs/audit.md#when-the-log-cannot-be-written

      - alert: HaloTaskFails
        expr: halo_task_failing == 1
        labels:
          severity: critical
        annotations:
          summary: The background task {{ $labels.task }} at {{ $labels.instance }} has panicked
          description: halo admin status says whether the process needs a restart. See docs/troubleshooting.md#a-background-task-fails

      - alert: HaloKeyFileWrong
        expr: halo_encryption_key_file_wrong == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: The proxy at {{ $labels.instance }} lacks the cluster's root keys
          description: Copy the key file from another proxy or the key backup. See docs/encryption.md#restore-the-key-file

      - alert: HaloKeysNotBackedUp
        expr: max by (job) (halo_encryption_key_backup_missing) == 1
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: Objects are encrypted with a root key that has no backup
          description: Run halo admin keys backup. See docs/encryption.md#back-up-the-key-file

      - alert: HaloKeyRequestsFail
        expr: increase(halo_encryption_key_failures_total[10m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Requests at {{ $labels.instance }} fail because an encryption key is unavailable
          description: Check halo admin status, Vault and the proxy's token. See docs/encryption.md#vault

      - alert: HaloHostNetworkFails
        expr: max by (job) (halo_network_host_errors) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "VM hosts that cannot apply their networks: {{ $value }}"
          description: Run halo admin compute list, which shows each host's error. See docs/troubleshooting.md#vm-hosts

      - alert: HaloBalancerInactive
        expr: max by (job) (halo_network_balancers_inactive) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Load balancers that are pending or in ERROR: {{ $value }}"
          description: Check with halo admin compute list that an enabled host has haproxy and no error. See docs/load-balancers.md#hosts-and-failures

      - alert: HaloHostLost
        expr: max by (job) (halo_compute_hosts_lost) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "VM hosts that are lost: {{ $value }}"
          description: Run halo admin compute ha, which lists the VMs that have not restarted. See docs/host-maintenance.md#restart-after-a-hosts-loss

      - alert: HaloHostDown
        expr: max by (job, host) (halo_host_up + halo_host_disabled + halo_host_forced_down) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: VM host {{ $labels.host }} is down
          description: Check the computer and its halo-agent, or disable the host. See docs/vm-host-operations.md#watching-hosts

      - alert: HaloDeclarationsFail
        expr: halo_declarations_failed > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot apply its declared buckets and users"
          description: Read the process's log. See docs/declarations.md#what-changes

      - alert: HaloDeliveryBehind
        expr: max by (job, endpoint) (halo_delivery_lag_seconds) > 900
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Replicas or events for {{ $labels.endpoint }} have waited for over 15 minutes
          description: Run halo admin status, which says why. See docs/replication.md#watch-it

      - alert: HaloReplicasFailed
        expr: max by (job, endpoint) (halo_replicas_failed) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Some versions cannot be replicated to {{ $labels.endpoint }}
          description: Run halo admin replication status. See docs/replication.md#watch-it

      - alert: HaloEventsDropped
        expr: max by (job, endpoint) (delta(halo_events_dropped[1h])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Events for {{ $labels.endpoint }} were dropped
          description: Bring the target back. See docs/notifications.md#when-a-target-is-down

      - alert: HaloVolumeDamaged
        expr: max by (job, volume) (halo_volume_damaged) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Volume {{ $labels.volume }} has lost data
          description: Bring missing disks back, or replace the volume. See docs/disaster-recovery.md#damaged-volumes

      - alert: HaloVolumesWait
        expr: sum by (job) (rate(halo_volume_waits_total[3m])) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: VMs wait for their volumes, because the cluster is unavailable or full
          description: Run halo admin status. See docs/volume-operations.md#a-vm-waits-for-a-volume

      - alert: HaloVolumeMaintenanceFails
        expr: rate(halo_volume_maintenance_errors_total[10m]) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot free the space of volumes"
          description: Read the process's log. See docs/volume-operations.md#metrics-and-alerts

      - alert: HaloVolumeBackupOverdue
        expr: max by (job, kind, id, project) (halo_volume_backup_overdue) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The backup of {{ $labels.kind }} {{ $labels.id }} is overdue
          description: Run halo admin status for the reason. See docs/volume-operations.md#overdue-backups

      - alert: HaloUsageIsNotMetered
        expr: time() - max by (job) (halo_usage_metered_until_seconds) > 3 * 3600
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The usage of projects has not been metered for three hours
          description: Run halo admin usage and halo admin status. See docs/usage.md#outages-and-limits
