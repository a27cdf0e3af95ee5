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
          summary: Halo at {{ $labels.instance }} does not answer
          description: Start its process, or mend the network. When the machine never comes back, replace it. See docs/operations.md#a-node-is-lost

      - alert: HaloShardWithoutLeader
        expr: max by (job, shard) (halo_shard_led) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Shard {{ $labels.shard }} has no leader, so its buckets are not served
          description: Start the nodes that are away, or make room on their metadata disks. See docs/operations.md#reading-the-status

      - alert: HaloChunksLost
        expr: sum by (job) (halo_shard_lost_chunks) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: No copy is known of {{ $value }} chunks
          description: Bring back the disks and nodes that are away, since one of them may have a copy. See docs/operations.md#a-disk-fails

      - alert: HaloCopiesMissing
        expr: sum by (job) (halo_shard_short_chunks) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} chunks lack a copy"
          description: Look at what "halo admin repair status" waits for. Until the copies are made anew, another disk that goes may take the last one. See docs/operations.md#reading-the-status

      - alert: HaloNodeQuarantined
        expr: halo_node_quarantined == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The metadata of the node at {{ $labels.instance }} is left out
          description: Do what "halo admin status" says for it. Other nodes serve meanwhile. See docs/operations.md#metadata

      - alert: HaloMetadataDiskFailed
        expr: halo_node_store_failed == 1 or halo_metadata_disk_hangs == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The metadata disk of the node at {{ $labels.instance }} has failed or hangs
          description: Look at the disk and its cable. "halo admin status" says whether the node has to be started again. See docs/operations.md#reading-the-status

      - alert: HaloMetadataDiskFull
        expr: halo_metadata_disk_full == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The metadata disk of the node at {{ $labels.instance }} is full
          description: Make room on it. New data is refused once most nodes are full. See docs/operations.md#a-disk-is-full

      - alert: HaloDiskFailed
        expr: halo_device_state < 2
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Disk {{ $labels.device }} at {{ $labels.instance }} {{ if eq $value 1.0 }}only reads{{ else }}is out{{ end }}
          description: Mount it if it is not mounted, else replace it. Others stand in for it. See docs/operations.md#a-disk-fails

      - alert: HaloDiskFillsUp
        expr: halo_device_used_bytes / halo_device_capacity_bytes > 0.8 unless halo_device_full == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Disk {{ $labels.device }} at {{ $labels.instance }} is {{ $value | humanizePercentage }} full
          description: Add disks before it reaches 90 %, or delete objects. See docs/operations.md#adding-a-node-on-another-computer

      - alert: HaloDiskFull
        expr: halo_device_full == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Disk {{ $labels.device }} at {{ $labels.instance }} is full
          description: Add disks or delete objects. Other disks take new ones as long as they have room. See docs/operations.md#a-disk-is-full

      # The clock that most others find wrong, not those that the wrong one finds so.
      - alert: HaloClockOff
        expr: count by (job, peer) (abs(halo_clock_offset_seconds) > 2) * 2 > count by (job, peer) (halo_clock_offset_seconds)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The clock of node {{ $labels.peer }} differs from the others
          description: Set it, and have NTP keep it. See docs/operations.md#a-clock-is-wrong

      - alert: HaloCertificateEnds
        expr: 0 < halo_certificate_remaining_seconds < 14 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The certificate "{{ $labels.certificate }}" at {{ $labels.instance }} ends in {{ $value | humanizeDuration }}
          description: Put a new one in its place; it is read while the process runs. See docs/operations.md#a-certificate-expires

      - alert: HaloCertificateEnded
        expr: halo_certificate_remaining_seconds <= 0
        labels:
          severity: critical
        annotations:
          summary: The certificate "{{ $labels.certificate }}" at {{ $labels.instance }} has ended
          description: Put a new one in its place, since others refuse this one. See docs/operations.md#a-certificate-expires

      - alert: HaloAuditLogFails
        expr: increase(halo_audit_write_errors_total[10m]) > 0 or sum without (reason) (increase(halo_audit_dropped_lines_total{reason="queue_full"}[10m])) > 0
        labels:
          severity: warning
        annotations:
          summary: The audit log at {{ $labels.instance }} cannot be written, or loses lines
          description: Free space on its disk or fix its folder's permissions; the process's log has the error. See docs/audit.md#when-the-log-cannot-be-written
