# Prometheus alert rules for Covey; see docs/guides/monitoring.md.
#
# The rules assume one scrape job per cluster. Only CoveyNodeDown depends on the job's name.
groups:
  - name: covey
    rules:
      - alert: CoveyNodeDown
        expr: up{job="covey"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} is down'
          description: 'Start the node. If it does not start, see "The node does not start" in docs/guides/troubleshooting.md.'
      - alert: CoveyNodeNotReady
        expr: covey_ready == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} cannot serve clients'
          description: '/readyz and covey status on that node give the reason.'
      - alert: CoveyShardUnavailable
        # A node that is cut off reaches no shard, so its view counts only if all nodes share it.
        expr: >-
          max by (job) (covey_shards_unavailable and covey_ready == 1) > 0
          or min by (job) (covey_shards_unavailable) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} shards have no quorum or are otherwise unavailable'
          description: 'Their users cannot receive mail or log in; if the directory is among them, nobody can. Start the nodes that are down, check the network between the nodes, and run covey status.'
      - alert: CoveyShardStopped
        expr: covey_replica_stopped_groups > 0
        labels: {severity: critical}
        annotations:
          summary: 'A shard has stopped on {{ $labels.instance }}'
          description: 'Its users may be unable to receive mail or log in. Check the log, covey status and covey check.'
      - alert: CoveyReplicaLagging
        expr: sum by (job) (covey_replicas_behind) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Replicas are behind their leaders'
          description: 'Redundancy is reduced. covey status shows which node is behind and what to do.'
      - alert: CoveyMailUnderReplicated
        expr: max by (job) (covey_shards_under_replicated) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} shards have fewer copies than configured'
          description: 'covey status shows how many failures the mail survives. Start, replace or add nodes, or lower the setting with covey cluster set --replicas.'
      - alert: CoveyStandbyOutOfSync
        expr: min by (job) (covey_standby_in_sync{role="pair"}) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'The standby is not in sync, so new mail has one copy'
          description: 'covey status shows how far behind it is, and why. See docs/guides/two-servers.md.'
      - alert: CoveyStandbyLagging
        expr: max by (job, standby) (covey_standby_lag_seconds{role="permanent"}) > 600
        labels: {severity: warning}
        annotations:
          summary: 'The permanent standby {{ $labels.standby }} is {{ $value | humanizeDuration }} behind'
          description: 'Check the node, the link to its site and its bandwidth limit.'
      - alert: CoveyMainNodeUnreachable
        expr: covey_pair_main_unreachable == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} cannot reach the main node'
          description: 'Start the main node. If it is lost, see "When the main node fails" in docs/guides/recovery.md.'
      - alert: CoveyHistoryConflict
        expr: covey_history_conflicts > 0
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has found a rolled-back disk or a split cluster'
          description: 'Do not empty any data directory. covey status on that node names the next command.'
      - alert: CoveySwitchStuck
        expr: max by (job) (covey_pair_switching) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'A switch of the main node has not finished'
          description: 'It needs both nodes. Check covey status.'
      - alert: CoveyReplicasDiffer
        expr: covey_shards_differing > 0
        labels: {severity: critical}
        annotations:
          summary: 'The replicas of a shard differ'
          description: 'See "Replicas differ" in docs/guides/troubleshooting.md.'
      - alert: CoveyDatabaseDamaged
        expr: covey_databases_damaged > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'A database on {{ $labels.instance }} is damaged, and has not been repaired yet'
          description: 'Check covey status, and see docs/guides/damage.md.'
      - alert: CoveyDatabaseRepaired
        expr: covey_databases_repaired > 0
        labels: {severity: warning}
        annotations:
          summary: 'A damaged database on {{ $labels.instance }} was repaired'
          description: 'Check the disk and memory of that node.'
      - alert: CoveyReplicationBacklog
        expr: covey_replica_waiting_proposals > 1000 or covey_replica_apply_queue_entries > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot keep up with changes'
          description: 'The node is overloaded or its disk is slow.'
      - alert: CoveyLocalDeliveryDelayed
        expr: covey_queue_oldest_seconds > 600
        labels: {severity: critical}
        annotations:
          summary: 'Mail for local users has waited for over 10 minutes on {{ $labels.instance }}'
          description: 'A shard is unavailable. covey queue list shows which.'
      - alert: CoveyIncomingMailDeferred
        # The last term is for a quiet server, where deferrals are more than five minutes apart.
        expr: >-
          sum by (job, instance) (rate(covey_smtp_deferred_total{cause="server"}[5m])) > 0
          or sum by (job, instance) (rate(covey_smtp_messages_total{result="4"}[5m])) > 0
          or (sum by (job, instance) (increase(covey_smtp_deferred_total{cause="server"}[1h])) > 2.5
          unless sum by (job, instance) (increase(covey_smtp_messages_total{result="2"}[1h])) > 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is deferring messages'
          description: 'Check the err field of the "transaction", "sender refused" and "recipient refused" lines in the log.'
      - alert: CoveyMailboxDeferring
        expr: sum by (job) (increase(covey_smtp_deferred_total{cause="mailbox"}[2h])) > 0
        for: 3h
        labels: {severity: warning}
        annotations:
          summary: 'Mail for a full or migrating mailbox has been deferred for hours'
          description: 'The "recipient refused" lines in the log name the account. Raise its quota, or finish its migration.'
      - alert: CoveyConnectionsRefused
        expr: >-
          sum by (job, instance, listener) (rate(covey_connections_refused_total{reason=~"total|memory|proxy"}[10m])) > 0
          or sum by (job, instance, listener) (rate(covey_accept_errors_total[10m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is refusing {{ $labels.listener }} connections'
          description: 'The log names the cause: [limits] connections, memory, open files or a missing PROXY header.'
      - alert: CoveyMTALookupsFailing
        expr: sum by (job, instance) (rate(covey_mta_lookups_total{outcome="later"}[10m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot answer lookups, so your MTA defers mail'
          description: 'Check covey status, and the SQL or LDAP server if accounts come from one.'
      - alert: CoveyOutboundMailBlocked
        expr: sum by (job) (increase(covey_outbound_attempts_total{outcome="put off"}[1h])) > 20 unless sum by (job) (increase(covey_outbound_attempts_total{outcome="sent"}[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: 'No outbound mail has been delivered for an hour'
          description: 'Check port 25, DNS and the smarthost. See "Outbound mail is not delivered" in docs/guides/sending.md.'
      - alert: CoveyOutboundMailStalled
        expr: >-
          sum by (job) (covey_outbound_pending) > 0
          and sum by (job) (increase(covey_outbound_remote_sent_total[5m])) == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} recipients are waiting, and no outbound mail has been delivered for 30 minutes'
          description: 'covey queue list shows the last errors. Check port 25, DNS and the smarthost.'
      - alert: CoveyOutboundMailBouncing
        expr: >-
          sum by (job) (increase(covey_outbound_attempts_total{outcome="refused"}[1h])) > 5
          and sum by (job) (increase(covey_outbound_remote_sent_total[1h])) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Outbound mail is bouncing, and none has been delivered for an hour'
          description: 'The log has the replies. See "Outbound mail is not delivered" in docs/guides/sending.md.'
      - alert: CoveyReceiverPaused
        # A pause ends by itself, and begins again after the next attempt. The gap must not reset the alert.
        expr: sum by (job, instance) (max_over_time(covey_outbound_pauses{scope=~"address|sender"}[15m])) > 0
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: 'Receivers have been deferring mail from {{ $labels.instance }} for two hours'
          description: 'covey queue pauses shows their replies. See "Limits for a receiver" in docs/guides/sending.md.'
      - alert: CoveyOutboundAddressBlocked
        expr: max_over_time(covey_outbound_pauses{scope="blocked"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: 'A receiver has blocked the IP address of {{ $labels.instance }}'
          description: 'covey status shows its reply. See "If your IP address is on a blacklist" in docs/guides/sending.md.'
      - alert: CoveyOutboundOnHold
        expr: max by (job) (covey_outbound_cluster_hold) == 1
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: 'All outbound mail is on hold'
          description: 'covey status gives the reason. Review covey queue list, then run covey queue release --all.'
      - alert: CoveyMessagesHeld
        expr: sum by (job) (covey_outbound_held) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'Outbound mail for {{ $value }} recipients is held'
          description: 'A restore, a rejoin, an account hold or an operator has held it. Review covey queue list, then release or remove it.'
      - alert: CoveyHostMailBacklog
        expr: covey_hostmail_waiting > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Mail from programs on {{ $labels.instance }} is not being sent'
          description: 'It waits in the drop directory, which is not replicated. covey status gives the reason.'
      - alert: CoveyJournalBacklog
        expr: max by (job) (covey_journal_oldest_seconds) > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Journal reports are not reaching the archive'
          description: 'They stay queued and use disk space. covey status names the domain, and covey queue list shows the reply of the archive.'
      - alert: CoveyOutboundQueueGrowing
        expr: sum by (job) (covey_outbound_queued) > 1000
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'The outbound queue has {{ $value }} recipients'
          description: 'Check covey queue list for a large provider that is blocking you, or a compromised account.'
      - alert: CoveyOutboundLimitReached
        expr: increase(covey_smtp_outbound_limited_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: 'An account has reached its limit of outbound recipients'
          description: 'The account may be compromised. The "limit reached" log line on {{ $labels.instance }} names it.'
      - alert: CoveyAccountOnHold
        expr: max by (job) (covey_sending_held_accounts) > 0
        labels: {severity: critical}
        annotations:
          summary: 'The outbound mail of {{ $value }} accounts is on hold'
          description: 'They may be compromised. Run covey sending held, and see "Sending limits" in docs/guides/sending.md.'
      - alert: CoveySpamScansFailing
        expr: increase(covey_inbound_rspamd_failures_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: 'rspamd is failing on {{ $labels.instance }}'
          description: 'Mail is deferred, or accepted unscanned with rspamd_down = "pass". Check rspamd.'
      - alert: CoveyVirusScansFailing
        expr: increase(covey_inbound_clamd_scans_total{result="failed"}[15m]) > 0
        labels: {severity: critical}
        annotations:
          summary: 'Virus scans are failing on {{ $labels.instance }}'
          description: 'Mail is deferred, or accepted unscanned with clamd_down = "pass". Run covey doctor, and see "Viruses" in docs/guides/spam.md.'
      - alert: CoveyVirusScanLimitReached
        expr: increase(covey_inbound_clamd_scans_total{result="over_limit"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: 'A message exceeded a limit of clamd on {{ $labels.instance }}'
          description: 'It was not scanned, and was accepted if clamd_down = "pass". Run covey doctor, and see "Viruses" in docs/guides/spam.md.'
      - alert: CoveyDiskFillingUp
        expr: covey_disk_until_full_seconds < 14 * 24 * 3600
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: 'At the recent rate, the disk of {{ $labels.instance }} is full in {{ $value | humanizeDuration }}'
          description: 'Enlarge the file system, or free space on it. covey status shows what uses the space.'
      - alert: CoveyDiskSpaceLow
        expr: covey_disk_free_bytes < 20 * covey_disk_reserve_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has {{ $value | humanize1024 }}B of free disk space'
          description: 'Enlarge the file system, or free space on it.'
      - alert: CoveyDiskAlmostFull
        expr: covey_disk_free_bytes < 2 * covey_disk_reserve_bytes or covey_disk_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'The disk of {{ $labels.instance }} is almost full'
          description: 'See "The disk is full" in docs/guides/troubleshooting.md.'
      - alert: CoveyDeletedMailPurgedEarly
        expr: time() - max by (job) (covey_early_purge_timestamp_seconds > 0) < 24 * 3600
        labels: {severity: warning}
        annotations:
          summary: 'Deleted mail was purged before the end of its grace period, because disks were full'
          description: 'Add disk space. covey audit --operation deleted.purge-early shows what was purged.'
      - alert: CoveyDiskSlow
        expr: histogram_quantile(0.99, rate(covey_replica_sync_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The disk of {{ $labels.instance }} is slow'
          description: 'Every write waits for the disk. See "The disk fails" in docs/guides/troubleshooting.md.'
      - alert: CoveyCheckpointsFailing
        expr: rate(covey_replica_checkpoints_total{outcome="failed"}[10m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Checkpoints are failing on {{ $labels.instance }}'
          description: 'Check the disk. Without checkpoints, the write-ahead log keeps growing.'
      - alert: CoveyCompactionFailing
        expr: increase(covey_compact_errors_total[2h]) > 1
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: 'Compaction or compression keeps failing on {{ $labels.instance }}'
          description: 'Disk space is not being freed. The log of the node has the cause.'
      - alert: CoveyLogTooLarge
        expr: covey_disk_dead_bytes > 2 * covey_disk_mail_bytes + 1e9 or covey_log_bytes > 3 * covey_log_live_bytes + 1e9
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: 'The write-ahead log of {{ $labels.instance }} is not being compacted'
          description: 'A replica has been down or lagging for a long time, or compaction is stuck. Check covey status and the log.'
      - alert: CoveyMemoryLow
        expr: rate(covey_memory_deferred_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is deferring requests for lack of memory'
          description: 'See "Memory" in docs/reference/limits.md.'
      - alert: CoveyMessagesCorrupt
        expr: increase(covey_bodies_unrepaired_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} cannot repair a corrupt message'
          description: 'See "A check found corruption" in docs/guides/troubleshooting.md.'
      - alert: CoveyMessagesRepaired
        expr: increase(covey_bodies_repaired_total[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has repaired a corrupt message'
          description: 'Check the health of its disk.'
      - alert: CoveyBackupTooOld
        # A new cluster has the same time for its first backup.
        expr: >-
          time() - max by (job) (covey_backup_last_success_timestamp_seconds > 0) > 26 * 3600
          or (max by (job) (covey_backup_last_success_timestamp_seconds) == 0
          and max by (job) (covey_backup_last_success_timestamp_seconds offset 26h))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'There is no backup from the last 26 hours'
          description: 'covey status shows the last failure. See "Scheduling backups" in docs/guides/backup.md.'
      - alert: CoveyBackupScheduleBroken
        expr: max by (job) (covey_backup_missed_runs) > 0 or max by (job) (covey_backup_failing) > 0 or max by (job) (covey_backup_paused) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'Scheduled backups are failing or paused'
          description: 'Check the destination with covey backup run, or resume with covey backup set --resume.'
      - alert: CoveyBackupDamaged
        expr: max by (job) (covey_backup_damaged) > 0
        labels: {severity: critical}
        annotations:
          summary: 'The backup repository has corrupt or missing files'
          description: 'covey backup verify shows what is affected. See "Checking and pruning backups" in docs/guides/backup.md.'
      - alert: CoveyCertificateRenewalFailing
        expr: max by (job) (covey_certificate_renewal_failures) > 0 or max by (job) (covey_certificate_warnings) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: 'A certificate cannot be renewed'
          description: 'covey status shows the cause. See "When an order fails" in docs/guides/operating.md.'
      - alert: CoveyCertificateExpiring
        expr: min by (job, name) (covey_certificate_expiry_timestamp_seconds) - time() < 7 * 86400
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: 'The certificate for {{ $labels.name }} expires within a week'
          description: 'Fix the renewal, or replace your own certificate.'
      - alert: CoveyLoginsUnavailable
        expr: sum by (job, instance) (rate(covey_logon_tries_total{outcome="unavailable"}[10m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Logins get temporary errors on {{ $labels.instance }}'
          description: 'Those users cannot read or send mail. covey status shows migrating accounts, and problems with the SQL or LDAP server.'
      - alert: CoveyDAVFailing
        expr: >-
          sum by (job, instance) (rate(covey_dav_requests_total{result="failed"}[30m])) > 0
          or sum by (job, instance) (rate(covey_dav_corrupt_objects_total[30m])) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: 'Calendars or contacts fail to synchronize on {{ $labels.instance }}'
          description: 'The log shows the accounts and the cause.'
      - alert: CoveyInvitationsDelayed
        expr: covey_meeting_delayed_accounts > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Invitations cannot be sent on {{ $labels.instance }}'
          description: 'Search the log for "meeting messages delayed".'
      - alert: CoveyCalendarUpdatesDelayed
        expr: rate(covey_meeting_received_total{result="delayed"}[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Delivered invitations do not reach calendars on {{ $labels.instance }}'
          description: 'Search the log for "calendar update delayed".'
      - alert: CoveyCalendarUpdatesDropped
        expr: increase(covey_meeting_received_total{result="overflow"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: 'An account gets more meeting messages than can wait on {{ $labels.instance }}'
          description: 'Search the log for "too many meeting messages".'
      - alert: CoveyPasswordGuessing
        expr: sum by (job) (rate(covey_logon_tries_total{outcome="limited"}[5m])) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Many logins are being rate-limited'
          description: 'The log shows the accounts and client addresses.'
      - alert: CoveyJobFailing
        expr: covey_job_failing > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The background job {{ $labels.name }} keeps failing on {{ $labels.instance }}'
          description: 'covey status shows the latest error.'
      - alert: CoveyPanic
        expr: >-
          increase(covey_panics_total[1h]) > 0
          or increase(covey_peer_handler_panics_total[1h]) > 0
          or increase(covey_pop3_panics_total[1h]) > 0
          or increase(covey_managesieve_panics_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: 'A bug closed a connection on {{ $labels.instance }}'
          description: 'Report it with the stack trace from the log.'
