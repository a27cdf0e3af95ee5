# promtool test rules: what each fault looks like, and which alerts it brings.
rule_files:
  - ../../packaging/prometheus/halo.rules.yml

evaluation_interval: 1m

tests:
  # Everything is wrong at once; of each alert it is said how often it comes.
  - interval: 1m
    input_series:
      - { series: 'up{job="halo", instance="c"}', values: "0x60" }
      - { series: 'halo_shard_led{job="halo", instance="a", shard="1"}', values: "0x60" }
      - { series: 'halo_shard_led{job="halo", instance="b", shard="1"}', values: "0x60" }
      - { series: 'halo_shard_lost_chunks{job="halo", instance="a", shard="1"}', values: "1x60" }
      - { series: 'halo_shard_short_chunks{job="halo", instance="a", shard="1"}', values: "2x60" }
      - { series: 'halo_shard_short_chunks{job="halo", instance="b", shard="2"}', values: "0x60" }
      - { series: 'halo_node_quarantined{job="halo", instance="a"}', values: "1x60" }
      - { series: 'halo_node_store_failed{job="halo", instance="a"}', values: "1x60" }
      - { series: 'halo_metadata_disk_hangs{job="halo", instance="b"}', values: "1x60" }
      - { series: 'halo_metadata_sync_seconds{job="halo", instance="a"}', values: "1x60" }
      - { series: 'halo_followers_refusing_appends{job="halo", instance="a"}', values: "1x60" }
      - { series: 'halo_followers_refusing_appends{job="halo", instance="b"}', values: "1x60" }
      - { series: 'halo_metadata_disk_full{job="halo", instance="a"}', values: "1x60" }
      - { series: 'halo_metadata_backup_age_seconds{job="halo", instance="a"}', values: "90000+60x60" }
      - { series: 'halo_metadata_backup_age_limit_seconds{job="halo", instance="a"}', values: "3600x60" }
      - { series: 'halo_metadata_backup_unprotected{job="halo", instance="a"}', values: "1x60" }
      - { series: 'halo_metadata_backup_nodes{job="halo-b", instance="x"}', values: "0x60" }
      - { series: 'halo_metadata_backup_nodes{job="halo-d", instance="z"}', values: "0x60" }
      - { series: 'halo_continuous_backup_lag_seconds{job="halo-d", instance="z", place="nodes"}', values: "15x60" }
      - { series: 'halo_continuous_backup_lag_seconds{job="halo-d", instance="z", place="destination"}', values: "0+60x60" }
      - { series: 'halo_metadata_backup_nodes{job="halo-c", instance="y"}', values: "0x60" }
      - { series: 'halo_metadata_backup_age_seconds{job="halo-c", instance="y"}', values: "0+60x60" }
      - { series: 'halo_device_state{job="halo", instance="a", device="0"}', values: "0x60" }
      - { series: 'halo_device_state{job="halo", instance="a", device="1"}', values: "1x60" }
      - { series: 'halo_device_full{job="halo", instance="b", device="2"}', values: "1x60" }
      - { series: 'halo_device_full{job="halo", instance="b", device="3"}', values: "0x60" }
      - { series: 'halo_device_used_bytes{job="halo", instance="b", device="2"}', values: "95x60" }
      - { series: 'halo_device_used_bytes{job="halo", instance="b", device="3"}', values: "81x60" }
      - { series: 'halo_device_capacity_bytes{job="halo", instance="b", device="2"}', values: "100x60" }
      - { series: 'halo_device_capacity_bytes{job="halo", instance="b", device="3"}', values: "100x60" }
      - { series: 'halo_certificate_remaining_seconds{job="halo", instance="a", certificate="cluster"}', values: "3600-60x120" }
      - { series: 'halo_certificate_remaining_seconds{job="halo", instance="b", certificate="cluster"}', values: "864000-60x120" }
      - { series: 'halo_audit_write_errors_total{job="halo", instance="a"}', values: "0+1x60" }
      - { series: 'halo_audit_dropped_lines_total{job="halo", instance="a", reason="queue_full"}', values: "0+1x60" }
      - { series: 'halo_audit_dropped_lines_total{job="halo", instance="b", reason="queue_full"}', values: "0+1x60" }
    promql_expr_test:
      - eval_time: 1h
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="HaloProcessAway"}', value: 1 }
          - { labels: '{alertname="HaloShardWithoutLeader"}', value: 1 }
          - { labels: '{alertname="HaloChunksLost"}', value: 1 }
          - { labels: '{alertname="HaloCopiesMissing"}', value: 1 }
          - { labels: '{alertname="HaloNodeQuarantined"}', value: 1 }
          - { labels: '{alertname="HaloMetadataDiskFailed"}', value: 2 }
          - { labels: '{alertname="HaloMetadataSyncsSlow"}', value: 1 }
          - { labels: '{alertname="HaloFollowerRefusesAppends"}', value: 1 }
          - { labels: '{alertname="HaloMetadataDiskFull"}', value: 1 }
          - { labels: '{alertname="HaloMetadataBackupOld"}', value: 1 }
          - { labels: '{alertname="HaloMetadataBackupMissing"}', value: 1 }
          - { labels: '{alertname="HaloContinuousBackupBehind"}', value: 1 }
          - { labels: '{alertname="HaloMetadataBackupUnprotected"}', value: 1 }
          - { labels: '{alertname="HaloDiskFailed"}', value: 2 }
          - { labels: '{alertname="HaloDiskFillsUp"}', value: 1 }
          - { labels: '{alertname="HaloDiskFull"}', value: 1 }
          - { labels: '{alertname="HaloCertificateEnds"}', value: 1 }
          - { labels: '{alertname="HaloCertificateEnded"}', value: 1 }
          - { labels: '{alertname="HaloAuditLogFails"}', value: 2 }

  # One clock is wrong. Its node finds that of the others, who agree; only the wrong one is named.
  - interval: 1m
    input_series:
      - { series: 'halo_clock_offset_seconds{job="halo", instance="a", peer="2"}', values: "0x60" }
      - { series: 'halo_clock_offset_seconds{job="halo", instance="a", peer="3"}', values: "-30x60" }
      - { series: 'halo_clock_offset_seconds{job="halo", instance="b", peer="1"}', values: "0x60" }
      - { series: 'halo_clock_offset_seconds{job="halo", instance="b", peer="3"}', values: "-30x60" }
      - { series: 'halo_clock_offset_seconds{job="halo", instance="c", peer="1"}', values: "30x60" }
      - { series: 'halo_clock_offset_seconds{job="halo", instance="c", peer="2"}', values: "30x60" }
    promql_expr_test:
      - eval_time: 1h
        expr: count by (alertname, peer) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="HaloClockOff", peer="3"}', value: 1 }

  # A task alerts from its first panic until it has recovered.
  - interval: 1m
    input_series:
      - { series: 'halo_task_failing{job="halo", instance="a", task="scrub"}', values: "_x4 1x9 0x45" }
      - { series: 'halo_task_failing{job="halo", instance="b", task="reclaim"}', values: "1x60" }
    promql_expr_test:
      - eval_time: 5m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="HaloTaskFails"}', value: 2 }
      - eval_time: 30m
        expr: count by (alertname, task) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="HaloTaskFails", task="reclaim"}', value: 1 }

  # Every proxy reports the same lifecycle gauges; each alert fires once.
  - interval: 1m
    input_series:
      - { series: 'halo_lifecycle_stopped{job="halo", instance="a"}', values: "1x60" }
      - { series: 'halo_lifecycle_stopped{job="halo", instance="b"}', values: "1x60" }
      - { series: 'halo_lifecycle_waiting_seconds{job="halo", instance="a"}', values: "86401x60" }
      - { series: 'halo_lifecycle_waiting_seconds{job="halo", instance="b"}', values: "86401x60" }
    promql_expr_test:
      - eval_time: 1h
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="HaloLifecycleStopped"}', value: 1 }
          - { labels: '{alertname="HaloLifecycleBehind"}', value: 1 }

  - interval: 1m
    input_series:
      - { series: 'halo_encryption_key_file_wrong{job="halo", instance="a"}', values: "1x60" }
      - { series: 'halo_encryption_key_file_wrong{job="halo", instance="b"}', values: "0x60" }
      - { series: 'halo_encryption_key_backup_missing{job="halo", instance="a"}', values: "1x60" }
      - { series: 'halo_encryption_key_backup_missing{job="halo", instance="b"}', values: "1x60" }
      - { series: 'halo_encryption_key_failures_total{job="halo", instance="a"}', values: "0+1x60" }
      - { series: 'halo_encryption_key_failures_total{job="halo", instance="b"}', values: "3x60" }
    promql_expr_test:
      - eval_time: 1h
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="HaloKeyFileWrong"}', value: 1 }
          - { labels: '{alertname="HaloKeysNotBackedUp"}', value: 1 }
          - { labels: '{alertname="HaloKeyRequestsFail"}', value: 1 }

  - interval: 1m
    input_series:
      - { series: 'halo_network_host_errors{job="halo", instance="a"}', values: "1x60" }
      - { series: 'halo_network_balancers_inactive{job="halo", instance="a"}', values: "1x60" }
      - { series: 'halo_network_host_errors{job="halo", instance="b"}', values: "1x60" }
      - { series: 'halo_compute_hosts_lost{job="halo", instance="a"}', values: "1x60" }
      - { series: 'halo_host_up{job="halo", instance="a", host="dead"}', values: "0x60" }
      - { series: 'halo_host_disabled{job="halo", instance="a", host="dead"}', values: "0x60" }
      - { series: 'halo_host_forced_down{job="halo", instance="a", host="dead"}', values: "0x60" }
      - { series: 'halo_host_up{job="halo", instance="a", host="disabled"}', values: "0x60" }
      - { series: 'halo_host_disabled{job="halo", instance="a", host="disabled"}', values: "1x60" }
      - { series: 'halo_host_forced_down{job="halo", instance="a", host="disabled"}', values: "0x60" }
    promql_expr_test:
      - eval_time: 1h
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="HaloHostNetworkFails"}', value: 1 }
          - { labels: '{alertname="HaloHostLost"}', value: 1 }
          - { labels: '{alertname="HaloBalancerInactive"}', value: 1 }
          - { labels: '{alertname="HaloHostDown"}', value: 1 }

  # Volumes: lasting trouble fires, and a single failover does not.
  - interval: 1m
    input_series:
      - { series: 'halo_volume_damaged{job="halo", instance="a", volume="v"}', values: "0x20 1x40" }
      - { series: 'halo_volume_waits_total{job="halo", instance="a"}', values: "0 9x19 9+1x40" }
      - { series: 'halo_volume_maintenance_errors_total{job="halo", instance="a"}', values: "0 1x19 1+1x40" }
    promql_expr_test:
      - eval_time: 7m
        expr: ALERTS{alertstate="firing", alertname=~"HaloVolume.*"}
        exp_samples: []
      - eval_time: 1h
        expr: count by (alertname) (ALERTS{alertstate="firing", alertname=~"HaloVolume.*"})
        exp_samples:
          - { labels: '{alertname="HaloVolumeDamaged"}', value: 1 }
          - { labels: '{alertname="HaloVolumesWait"}', value: 1 }
          - { labels: '{alertname="HaloVolumeMaintenanceFails"}', value: 1 }

  # An overdue backup is named, also across a change of the leader, until one succeeds.
  - interval: 1m
    input_series:
      - { series: 'halo_volume_backup_overdue{job="halo", instance="a", kind="server", id="s", project="p"}', values: "1x9 stale" }
      - { series: 'halo_volume_backup_overdue{job="halo", instance="b", kind="server", id="s", project="p"}', values: "_x10 1x9 stale" }
    promql_expr_test:
      - eval_time: 12m
        expr: count by (kind, id) (ALERTS{alertstate="firing", alertname="HaloVolumeBackupOverdue"})
        exp_samples:
          - { labels: '{kind="server", id="s"}', value: 1 }
      - eval_time: 22m
        expr: ALERTS{alertname="HaloVolumeBackupOverdue"}
        exp_samples: []

  # Usage: an hour is written after its end, so the time is always behind.
  - interval: 1m
    input_series:
      - { series: 'halo_usage_metered_until_seconds{job="halo", instance="a"}', values: "0x240" }
    promql_expr_test:
      - eval_time: 2h
        expr: ALERTS{alertname="HaloUsageIsNotMetered"}
        exp_samples: []
      - eval_time: 4h
        expr: count(ALERTS{alertstate="firing", alertname="HaloUsageIsNotMetered"})
        exp_samples:
          - { labels: "{}", value: 1 }

  # Declarations: a Secret that comes a moment late does not fire.
  - interval: 1m
    input_series:
      - { series: 'halo_declarations_failed{job="halo", instance="a"}', values: "1x2 0x20" }
      - { series: 'halo_declarations_failed{job="halo", instance="b"}', values: "1x20" }
    promql_expr_test:
      - eval_time: 10m
        expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="HaloDeclarationsFail", instance="b"}', value: 1 }

  # Replicas and events: a short lag and events that were dropped long ago do not fire.
  - interval: 1m
    input_series:
      - { series: 'halo_delivery_lag_seconds{job="halo", endpoint="a"}', values: "60x20" }
      - { series: 'halo_delivery_lag_seconds{job="halo", endpoint="b"}', values: "900+60x20" }
      - { series: 'halo_replicas_failed{job="halo", endpoint="b"}', values: "1x20" }
      - { series: 'halo_events_dropped{job="halo", endpoint="a"}', values: "5x20" }
      - { series: 'halo_events_dropped{job="halo", endpoint="b"}', values: "0x2 5x20" }
    promql_expr_test:
      - eval_time: 10m
        expr: count by (alertname, endpoint) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="HaloDeliveryBehind", endpoint="b"}', value: 1 }
          - { labels: '{alertname="HaloReplicasFailed", endpoint="b"}', value: 1 }
          - { labels: '{alertname="HaloEventsDropped", endpoint="b"}', value: 1 }

  # A cluster that is well, and others' processes that are not: no alert, not even one that waits.
  - interval: 1m
    input_series:
      - { series: 'up{job="halo", instance="a"}', values: "1x60" }
      - { series: 'up{job="node", instance="a"}', values: "0x60" }
      - { series: 'halo_shard_led{job="halo", instance="a", shard="1"}', values: "1x60" }
      - { series: 'halo_lifecycle_stopped{job="halo", instance="a"}', values: "0x60" }
      - { series: 'halo_lifecycle_waiting_seconds{job="halo", instance="a"}', values: "86400x60" }
      - { series: 'halo_network_host_errors{job="halo", instance="a"}', values: "0x60" }
      # A replica that is cut off from the others.
      - { series: 'halo_shard_led{job="halo", instance="b", shard="1"}', values: "0x60" }
      - { series: 'halo_shard_lost_chunks{job="halo", instance="a", shard="1"}', values: "0x60" }
      - { series: 'halo_shard_short_chunks{job="halo", instance="a", shard="1"}', values: "0x60" }
      - { series: 'halo_node_quarantined{job="halo", instance="a"}', values: "0x60" }
      - { series: 'halo_node_store_failed{job="halo", instance="a"}', values: "0x60" }
      - { series: 'halo_metadata_disk_hangs{job="halo", instance="a"}', values: "0x60" }
      - { series: 'halo_metadata_sync_seconds{job="halo", instance="a"}', values: "0.2x60" }
      - { series: 'halo_followers_refusing_appends{job="halo", instance="a"}', values: "0x60" }
      - { series: 'halo_metadata_disk_full{job="halo", instance="a"}', values: "0x60" }
      - { series: 'halo_device_state{job="halo", instance="a", device="0"}', values: "2x60" }
      - { series: 'halo_device_full{job="halo", instance="a", device="0"}', values: "0x60" }
      - { series: 'halo_device_used_bytes{job="halo", instance="a", device="0"}', values: "79x60" }
      - { series: 'halo_device_capacity_bytes{job="halo", instance="a", device="0"}', values: "100x60" }
      - { series: 'halo_clock_offset_seconds{job="halo", instance="a", peer="2"}', values: "1x60" }
      - { series: 'halo_certificate_remaining_seconds{job="halo", instance="a", certificate="cluster"}', values: "9000000-60x60" }
      - { series: 'halo_audit_write_errors_total{job="halo", instance="a"}', values: "3x60" }
      - { series: 'halo_audit_dropped_lines_total{job="halo", instance="a", reason="anonymous"}', values: "0+1x60" }
    promql_expr_test:
      - eval_time: 1h
        expr: ALERTS
        exp_samples: []
