# For `promtool test rules`. Healthy series stand beside sick ones, and exactly the named alerts fire, once each.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: nodes
    interval: 1m
    input_series:
      - { series: 'up{job="onefold",instance="1"}', values: 1x30 }
      - { series: 'up{job="onefold",instance="2"}', values: 0x30 }
      - { series: 'up{job="other",instance="2"}', values: 0x30 }
      - { series: 'onefold_replica_nodes_down{job="onefold",node="1"}', values: 1x30 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="OnefoldNodeDown"}', value: 1 }
          - { labels: '{alertname="OnefoldNodeUnheard"}', value: 1 }
  - name: a planned restart is no alert
    interval: 1m
    input_series:
      - { series: 'up{job="onefold",instance="1"}', values: 1x9 0 0 1 }
      - { series: 'onefold_replica_nodes_down{job="onefold",node="2"}', values: 0x9 1 1 0 }
      - { series: 'onefold_node_uptime_seconds{job="onefold",node="1"}', values: 0+60x9 _ _ 5 }
      - { series: 'onefold_raft_leader_changes_total{job="onefold",node="2",group="kv"}', values: 1x9 2 2 3 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples: []
  - name: a process
    interval: 1m
    input_series:
      - { series: 'onefold_node_uptime_seconds{job="onefold",node="1",instance="1"}', values: 0+60x30 }
      - { series: 'onefold_node_uptime_seconds{job="onefold",node="2",instance="2"}', values: 9x24 8 7 6 5 4 3 }
      - { series: 'process_open_fds{job="onefold",instance="1"}', values: 10x30 }
      - { series: 'process_max_fds{job="onefold",instance="1"}', values: 100x30 }
      - { series: 'process_open_fds{job="onefold",instance="2"}', values: 90x30 }
      - { series: 'process_max_fds{job="onefold",instance="2"}', values: 100x30 }
      - { series: 'process_open_fds{job="other",instance="2"}', values: 90x30 }
      - { series: 'process_max_fds{job="other",instance="2"}', values: 100x30 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="OnefoldNodeRestarting"}', value: 1 }
          - { labels: '{alertname="OnefoldOpenFilesRunOut"}', value: 1 }
  - name: time
    interval: 1m
    input_series:
      - { series: 'onefold_node_time_seconds{job="onefold",node="1"}', values: 0+60x30 }
      - { series: 'onefold_node_time_seconds{job="onefold",node="2"}', values: 20+60x30 }
      - { series: 'onefold_node_certificate_expiry_seconds{job="onefold",node="1"}', values: 1728000x30 }
      - { series: 'onefold_node_certificate_expiry_seconds{job="onefold",node="2"}', values: 86400x30 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="OnefoldClockWrong"}', value: 1 }
          - { labels: '{alertname="OnefoldCertificateEnds"}', value: 1 }
  - name: levels
    interval: 1m
    input_series:
      - { series: 'onefold_node_level{job="onefold",node="1"}', values: 3x1500 }
      - { series: 'onefold_node_level{job="onefold",node="2"}', values: 2x1500 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 25h
        exp_samples:
          - { labels: '{alertname="OnefoldUpgradeUnfinished"}', value: 1 }
  - name: strangers
    interval: 1m
    input_series:
      - { series: 'onefold_transport_frames_malformed_total{job="onefold",node="1",kind="magic"}', values: 0 1x39 }
      - { series: 'onefold_transport_handshakes_refused_total{job="onefold",node="2",kind="other_cluster"}', values: 0+1x40 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - { labels: '{alertname="OnefoldStrangersAtPeerPort"}', value: 1 }
  - name: a bad disk
    interval: 1m
    input_series:
      - { series: 'onefold_log_writing_seconds{job="onefold",node="1"}', values: 0x30 }
      - { series: 'onefold_log_writing_seconds{job="onefold",node="2"}', values: 0x29 9 }
      - { series: 'onefold_log_fsyncs_total{job="onefold",node="1"}', values: 0+1000x30 }
      - { series: 'onefold_log_slow_fsyncs_total{job="onefold",node="1"}', values: 0+1x30 }
      - { series: 'onefold_log_fsyncs_total{job="onefold",node="2"}', values: 0+1000x30 }
      - { series: 'onefold_log_slow_fsyncs_total{job="onefold",node="2"}', values: 0+50x30 }
      - { series: 'onefold_files_replicas_damaged{job="onefold",node="1"}', values: 0x30 }
      - { series: 'onefold_files_replicas_damaged{job="onefold",node="2"}', values: 0 1 0x28 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="OnefoldDiskStalled"}', value: 1 }
          - { labels: '{alertname="OnefoldDiskSlow"}', value: 1 }
          - { labels: '{alertname="OnefoldDiskDamagesData"}', value: 1 }
  - name: a disk that is half empty and fills fast
    interval: 1m
    input_series:
      - { series: 'onefold_node_disk_size_bytes{job="onefold",node="1"}', values: 1e12x70 }
      - { series: 'onefold_node_disk_free_bytes{job="onefold",node="1"}', values: 6e11-1e8x70 }
      - { series: 'onefold_node_disk_size_bytes{job="onefold",node="2"}', values: 1e12x70 }
      - { series: 'onefold_node_disk_free_bytes{job="onefold",node="2"}', values: 6e11-1e9x70 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - { labels: '{alertname="OnefoldDiskFillsUp"}', value: 1 }
  - name: a full disk
    interval: 1m
    input_series:
      - { series: 'onefold_node_disk_free_bytes{job="onefold",node="1"}', values: 1e9x5 }
      - { series: 'onefold_node_disk_free_bytes{job="onefold",node="2"}', values: 3e8x5 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="OnefoldDiskFull"}', value: 1 }
  - name: disks for chunks
    interval: 1m
    input_series:
      - { series: 'onefold_node_slow{job="onefold",node="1",cause="chunk_disk"}', values: 1x70 }
      - { series: 'onefold_node_slow{job="onefold",node="1",cause="network"}', values: 0x70 }
      - { series: 'onefold_disk_out_of_service{job="onefold",node="1",disk="/a"}', values: 0x70 }
      - { series: 'onefold_disk_size_bytes{job="onefold",node="1",disk="/a"}', values: 100x70 }
      - { series: 'onefold_disk_free_bytes{job="onefold",node="1",disk="/a"}', values: 50x70 }
      - { series: 'onefold_disk_out_of_service{job="onefold",node="1",disk="/b"}', values: 1x70 }
      - { series: 'onefold_disk_size_bytes{job="onefold",node="1",disk="/b"}', values: 0x70 }
      - { series: 'onefold_disk_free_bytes{job="onefold",node="1",disk="/b"}', values: 0x70 }
      - { series: 'onefold_disk_out_of_service{job="onefold",node="1",disk="/c"}', values: 0x70 }
      - { series: 'onefold_disk_size_bytes{job="onefold",node="1",disk="/c"}', values: 100x70 }
      - { series: 'onefold_disk_free_bytes{job="onefold",node="1",disk="/c"}', values: 5x70 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - { labels: '{alertname="OnefoldChunkDiskOutOfService"}', value: 1 }
          - { labels: '{alertname="OnefoldChunkDiskFillsUp"}', value: 1 }
          - { labels: '{alertname="OnefoldSlow"}', value: 1 }
  - name: groups
    interval: 1m
    input_series:
      - { series: 'onefold_raft_leader_node{job="onefold",node="1",group="kv"}', values: 1x40 }
      - { series: 'onefold_raft_leader_node{job="onefold",node="2",group="kv"}', values: 0x40 }
      - { series: 'onefold_raft_leader_node{job="onefold",node="2",group="files"}', values: 0x40 }
      - { series: 'onefold_raft_leader_changes_total{job="onefold",node="2",group="kv"}', values: 0+1x40 }
      - { series: 'onefold_raft_member_lag_entries{job="onefold",node="3",group="kv",member="1"}', values: 100x40 }
      - { series: 'onefold_raft_member_lag_entries{job="onefold",node="3",group="kv",member="2"}', values: 90000x40 }
      - { series: 'onefold_raft_divergences_total{job="onefold",node="1",group="kv"}', values: 0x40 }
      - { series: 'onefold_raft_divergences_total{job="onefold",node="2",group="kv"}', values: 0x20 1x19 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - { labels: '{alertname="OnefoldNoLeader"}', value: 1 }
          - { labels: '{alertname="OnefoldLeaderChangesOften"}', value: 1 }
          - { labels: '{alertname="OnefoldReplicaBehind"}', value: 1 }
          - { labels: '{alertname="OnefoldReplicasDiffer"}', value: 1 }
  - name: chunks
    interval: 1m
    input_series:
      - { series: 'onefold_files_chunks_unavailable{job="onefold",node="2"}', values: 1x60 }
      - { series: 'onefold_files_chunks_short{job="onefold",node="2"}', values: 7x60 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 60m
        exp_samples:
          - { labels: '{alertname="OnefoldChunksUnavailable"}', value: 1 }
          - { labels: '{alertname="OnefoldChunksShort"}', value: 1 }
  - name: a repair that goes on is no alert
    interval: 1m
    input_series:
      - { series: 'onefold_files_chunks_short{job="onefold",node="1"}', values: 900-10x60 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 60m
        exp_samples: []
  - name: keyspaces and services
    interval: 1m
    input_series:
      - { series: 'onefold_kv_live_bytes{job="onefold",keyspace="unbounded"}', values: 90x30 }
      - { series: 'onefold_kv_history_bytes{job="onefold",keyspace="unbounded"}', values: 0x30 }
      - { series: 'onefold_kv_quota_bytes{job="onefold",keyspace="unbounded"}', values: 0x30 }
      - { series: 'onefold_kv_live_bytes{job="onefold",keyspace="a"}', values: 60x30 }
      - { series: 'onefold_kv_history_bytes{job="onefold",keyspace="a"}', values: 40x30 }
      - { series: 'onefold_kv_quota_bytes{job="onefold",keyspace="a"}', values: 100x30 }
      - { series: 'onefold_kv_is_full{job="onefold",keyspace="a"}', values: 1x30 }
      - { series: 'onefold_service_faults_total{job="onefold",service="sound"}', values: 0 1x29 }
      - { series: 'onefold_service_faults_total{job="onefold",service="faulty"}', values: 0+1x30 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="OnefoldKeyspaceFillsUp"}', value: 1 }
          - { labels: '{alertname="OnefoldKeyspaceFull"}', value: 1 }
          - { labels: '{alertname="OnefoldServiceFaults"}', value: 1 }
  - name: backups that never succeed
    interval: 1m
    input_series:
      - { series: 'onefold_backup_interval_seconds{job="onefold",node="1"}', values: 600x60 }
      - { series: 'onefold_backup_scheduled_since_seconds{job="onefold",node="1"}', values: 1x60 }
      - { series: 'onefold_backup_last_duration_seconds{job="onefold",node="1"}', values: 10x60 }
      - { series: 'onefold_backup_last_success_seconds{job="onefold",node="1"}', values: 0x60 }
      - { series: 'onefold_backup_last_failure_seconds{job="onefold",node="1"}', values: 0+60x60 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 60m
        exp_samples:
          - { labels: '{alertname="OnefoldBackupFailed"}', value: 1 }
          - { labels: '{alertname="OnefoldBackupOverdue"}', value: 1 }
  - name: a first backup that is not due yet
    interval: 1m
    input_series:
      - { series: 'onefold_backup_interval_seconds{job="onefold",node="1"}', values: 600x60 }
      - { series: 'onefold_backup_scheduled_since_seconds{job="onefold",node="1"}', values: 1x60 }
      - { series: 'onefold_backup_next_seconds{job="onefold",node="1"}', values: 86400x60 }
      - { series: 'onefold_backup_last_duration_seconds{job="onefold",node="1"}', values: 0x60 }
      - { series: 'onefold_backup_last_success_seconds{job="onefold",node="1"}', values: 0x60 }
      - { series: 'onefold_backup_last_failure_seconds{job="onefold",node="1"}', values: 0x60 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 60m
        exp_samples: []
  - name: backups that succeed after a failure
    interval: 1m
    input_series:
      - { series: 'onefold_backup_interval_seconds{job="onefold",node="1"}', values: 600x60 }
      - { series: 'onefold_backup_scheduled_since_seconds{job="onefold",node="1"}', values: 1x60 }
      - { series: 'onefold_backup_last_duration_seconds{job="onefold",node="1"}', values: 10x60 }
      - { series: 'onefold_backup_last_success_seconds{job="onefold",node="1"}', values: 0+60x60 }
      - { series: 'onefold_backup_last_failure_seconds{job="onefold",node="1"}', values: 100x60 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 60m
        exp_samples: []
  - name: an identity provider
    interval: 1m
    input_series:
      - { series: 'onefold_identity_provider_up{job="onefold",node="1",provider="a"}', values: 0x30 }
      - { series: 'onefold_identity_provider_up{job="onefold",node="1",provider="b"}', values: 1x30 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="OnefoldProviderDown"}', value: 1 }
  - name: a webhook
    interval: 1m
    input_series:
      - { series: 'onefold_notifications_lag_seconds{job="onefold",node="1",webhook="a"}', values: 0+60x30 }
      - { series: 'onefold_notifications_lag_seconds{job="onefold",node="1",webhook="b"}', values: 1x30 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="OnefoldWebhookBehind"}', value: 1 }
  - name: Vault and the access log
    interval: 1m
    input_series:
      - { series: 'onefold_kms_vault_failing{job="onefold",node="1"}', values: 1x30 }
      - { series: 'onefold_kms_vault_failing{job="onefold",node="2"}', values: 0x30 }
      - { series: 'onefold_s3_access_log_dropped_lines_total{job="onefold",node="1"}', values: 0+5x30 }
      - { series: 'onefold_s3_access_log_dropped_lines_total{job="onefold",node="2"}', values: 5x30 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="OnefoldVaultUnusable"}', value: 1 }
          - { labels: '{alertname="OnefoldAccessLogDropsLines"}', value: 1 }
  - name: a standby
    interval: 1m
    input_series:
      - { series: 'onefold_standby_lag_seconds{job="onefold",node="1"}', values: 0+60x30 }
      - { series: 'onefold_standby_lag_seconds{job="onefold-b",node="1"}', values: 2x30 }
      - { series: 'onefold_standby_writes_halted{job="onefold-c",node="1"}', values: 1x30 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="OnefoldStandbyBehind"}', value: 1 }
          - { labels: '{alertname="OnefoldWritesHalted"}', value: 1 }
