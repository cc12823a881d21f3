# Alerts for Prometheus. Scrape each cluster in a job of its own, with "onefold" in its name.
groups:
  - name: onefold-nodes
    rules:
      - alert: OnefoldNodeDown
        expr: up{job=~".*onefold.*"} == 0
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not answer, or is not part of a cluster yet."
          description: Start it; its log and /readyz say what it waits for.
      - alert: OnefoldNodeRestarting
        expr: resets(onefold_node_uptime_seconds[30m]) >= 3
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.node }} starts again and again.
          description: The last line of its log before each start says why it stopped.
      - alert: OnefoldNodeUnheard
        expr: max by (job) (onefold_replica_nodes_down) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Some nodes do not hear each other.
          description: Run `onefold doctor`, which names them.
      - alert: OnefoldClockWrong
        expr: abs(onefold_node_time_seconds - timestamp(onefold_node_time_seconds)) > 5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The clock of node {{ $labels.node }} differs from that of Prometheus.
          description: Run NTP on both.
      - alert: OnefoldOpenFilesRunOut
        expr: process_open_fds / process_max_fds > 0.8 and on (job, instance) onefold_node_uptime_seconds
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has most of the files and connections open that it may."
          description: Raise LimitNOFILE to 49152, or spread the clients over more nodes.
      - alert: OnefoldCertificateEnds
        expr: onefold_node_certificate_expiry_seconds - time() < 14 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A certificate of node {{ $labels.node }} ends within two weeks.
          description: Replace its files; the node reads them again by itself.
      - alert: OnefoldUpgradeUnfinished
        expr: max by (job) (onefold_node_level) > min by (job) (onefold_node_level)
        for: 24h
        labels: { severity: info }
        annotations:
          summary: Nodes have run different releases for a day.
          description: Upgrade the others, and run `onefold upgrade finish`.
      - alert: OnefoldStrangersAtPeerPort
        expr: >-
          sum by (job, node, kind) (increase(onefold_transport_handshakes_refused_total[15m])) > 0
          or sum by (job, node, kind) (increase(onefold_transport_frames_malformed_total[15m])) > 0
        for: 30m
        labels: { severity: info }
        annotations:
          summary: Node {{ $labels.node }} keeps ending connections ({{ $labels.kind }}).
          description: Its log names who opens them.

  - name: onefold-disks
    rules:
      - alert: OnefoldDiskStalled
        expr: onefold_log_writing_seconds > 3 or onefold_log_failed == 1
        labels: { severity: critical }
        annotations:
          summary: The disk of node {{ $labels.node }} does not finish a write.
          description: The node leads nothing meanwhile. Look for errors in the kernel's log.
      - alert: OnefoldDiskSlow
        expr: rate(onefold_log_slow_fsyncs_total[10m]) / rate(onefold_log_fsyncs_total[10m]) > 0.01
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The disk of node {{ $labels.node }} often takes over 256 ms for a sync.
          description: Every write waits for that. Give the data directory an SSD of its own.
      - alert: OnefoldDiskFillsUp
        expr: >-
          onefold_node_disk_free_bytes / onefold_node_disk_size_bytes < 0.1
          or predict_linear(onefold_node_disk_free_bytes[1h], 12 * 3600) < 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The disk of node {{ $labels.node }} is nearly full, or will be within 12 hours.
          description: Make room there, or add nodes.
      - alert: OnefoldDiskFull
        expr: onefold_node_disk_free_bytes < 512 * 1024 * 1024 or onefold_node_disk_full == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The disk of node {{ $labels.node }} is too full for new data.
          description: Make room there, or add nodes.
      - alert: OnefoldChunkDiskOutOfService
        expr: onefold_disk_out_of_service == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: The disk {{ $labels.disk }} of node {{ $labels.node }} is missing, hangs or has failed.
          description: Its replicas are made anew. Run `onefold disk list` for the cause; mount or replace it.
      - alert: OnefoldSlow
        expr: onefold_node_slow == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.node }} is much slower than the others ({{ $labels.cause }}).
          description: Requests avoid it where they can. Run `onefold doctor` for the disk or the cause; mend or drain it.
      - alert: OnefoldChunkDiskFillsUp
        expr: onefold_disk_free_bytes / onefold_disk_size_bytes < 0.1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The disk {{ $labels.disk }} of node {{ $labels.node }} is nearly full.
          description: Make room there, or add disks.
      - alert: OnefoldDiskDamagesData
        expr: max_over_time(onefold_files_replicas_damaged[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: The disk of node {{ $labels.node }} returned wrong bytes.
          description: They are repaired. If it happens again, replace the disk.

  - name: onefold-data
    rules:
      - alert: OnefoldNoLeader
        expr: max by (job, group) (onefold_raft_leader_node) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The group {{ $labels.group }} has no leader, and serves nobody.
          description: Start a majority of its nodes; `onefold doctor` names those that are missing.
      - alert: OnefoldLeaderChangesOften
        expr: max by (job, group) (increase(onefold_raft_leader_changes_total[15m])) > 5
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The group {{ $labels.group }} changes its leader again and again.
          description: Look for a slow disk, an overloaded machine or a lossy network.
      - alert: OnefoldReplicaBehind
        expr: max by (job, member) (onefold_raft_member_lag_entries) > 50000
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.member }} does not catch up.
          description: It is down, or its disk or network is too slow for the load.
      - alert: OnefoldReplicasDiffer
        expr: >-
          increase(onefold_raft_divergences_total[1h]) > 0
          or increase(onefold_raft_divergences_undecided_total[1h]) > 0
        labels: { severity: critical }
        annotations:
          summary: The state of {{ $labels.group }} on node {{ $labels.node }} differs from that of others.
          description: The node's log says whether it is rebuilt. If no majority agrees, stop writing.
      - alert: OnefoldChunksUnavailable
        expr: >-
          max by (job) (onefold_files_chunks_unavailable) > 0
          or max by (job) (onefold_files_check_unreadable_files) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Some files cannot be read, since no running node has their data.
          description: Start the nodes that are down.
      - alert: OnefoldChunksShort
        expr: >-
          max by (job) (onefold_files_chunks_short) > 0
          and max by (job) (onefold_files_chunks_short) >= max by (job) (onefold_files_chunks_short offset 15m)
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: Chunks are short of replicas, and do not get fewer.
          description: There is no node with room to copy them to. Start or add one.
      - alert: OnefoldKeyspaceFillsUp
        expr: max by (job, keyspace) ((onefold_kv_live_bytes + onefold_kv_history_bytes) / (onefold_kv_quota_bytes > 0)) > 0.8
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The keyspace {{ $labels.keyspace }} takes over 80 % of its quota.
          description: Raise its quota, compact its history, or delete keys.
      - alert: OnefoldKeyspaceFull
        expr: max by (job, keyspace) (onefold_kv_is_full) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The keyspace {{ $labels.keyspace }} refuses to grow.
          description: Raise its quota, compact its history, or delete keys.
      - alert: OnefoldServiceFaults
        expr: sum by (job, service) (increase(onefold_service_faults_total[10m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The service {{ $labels.service }} keeps failing at requests.
          description: "`onefold service logs` says why."

  - name: onefold-recovery
    rules:
      - alert: OnefoldBackupFailed
        expr: max by (job) (onefold_backup_last_failure_seconds) > max by (job) (onefold_backup_last_success_seconds)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The last scheduled backup failed.
          description: "`onefold backup schedule show` says why."
      - alert: OnefoldBackupOverdue
        expr: >-
          time() - max by (job) (onefold_backup_last_success_seconds > 0
          or (onefold_backup_next_seconds and onefold_backup_last_failure_seconds == 0)
          or onefold_backup_scheduled_since_seconds)
          > max by (job) (2 * onefold_backup_interval_seconds + onefold_backup_last_duration_seconds)
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: Two scheduled backups in a row are missing.
          description: "`onefold backup schedule show` says whether one runs, or why it failed."
      - alert: OnefoldProviderDown
        expr: min by (job, provider) (onefold_identity_provider_up) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A node cannot read the keys of an identity provider, so people may be unable to sign in.
          description: "`onefold doctor` says why."
      - alert: OnefoldWebhookBehind
        expr: max by (job, webhook) (onefold_notifications_lag_seconds) > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A webhook is over five minutes behind a bucket.
          description: "`onefold s3 webhook status` says why."
      - alert: OnefoldVaultUnusable
        expr: onefold_kms_vault_failing > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A node cannot use Vault, so objects under its keys fail within five minutes.
          description: "`onefold doctor` says why."
      - alert: OnefoldAccessLogDropsLines
        expr: increase(onefold_s3_access_log_dropped_lines_total[10m]) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: A node drops lines of its access log.
          description: Give the log's file room or a faster disk, or read the node's standard output.
      - alert: OnefoldStandbyBehind
        expr: max by (job) (onefold_standby_lag_seconds) > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The standby is over five minutes behind, which a switch would lose.
          description: "`onefold standby status` there says why."
      - alert: OnefoldWritesHalted
        expr: max by (job) (onefold_standby_writes_halted) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The cluster refuses writes, since its standby is further behind than it may be.
          description: Let the standby catch up, or run `onefold standby forget`.
