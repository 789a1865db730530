# Alerts on what "idempotency_status" counts. What each of them means for the callers, and what to do, stands in
# docs/operate.md. Put this file among "rule_files" of prometheus.yml.
groups:
  - name: idempotency
    rules:
      - alert: IdempotencyStoreDown
        expr: idempotency_store_up == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The store {{ $labels.store }} of {{ $labels.instance }} does not work.
          description: >-
            Requests with a key are refused (503 store-unavailable) or, with "idempotency_store_error pass", executed
            without protection. The error log of nginx says why.

      - alert: IdempotencyStoreFull
        expr: idempotency_store_full == 1
        labels:
          severity: critical
        annotations:
          summary: The store {{ $labels.store }} of {{ $labels.instance }} is full.
          description: >-
            New keys are refused, or pass without protection. Keys that are in it are replayed as ever.

      - alert: IdempotencyStoreFilling
        expr: >-
          idempotency_store_bytes{kind="used"}
          > ignoring (kind) 0.85 * idempotency_store_bytes{kind="limit"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The store {{ $labels.store }} of {{ $labels.instance }} is more than 85 % full.
          description: >-
            It refuses new keys at 94 %. Give it more room, or keep responses for a shorter time (idempotency_ttl).

      - alert: IdempotencyStoreTooSmall
        expr: >-
          idempotency_store_needed_bytes
          > ignoring (kind) 0.94 * idempotency_store_bytes{kind="limit"}
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The store {{ $labels.store }} of {{ $labels.instance }} will fill up at the current rate and ttl.
          description: >-
            Its records will take {{ $value | humanize1024 }}B. The status page and the error log name the size to set.

      - alert: IdempotencyKeysLost
        expr: idempotency_store_loss_timestamp_seconds > 0 and time() - idempotency_store_loss_timestamp_seconds < 3600
        labels:
          severity: critical
        annotations:
          summary: The store {{ $labels.store }} of {{ $labels.instance }} may have lost keys ({{ $labels.cause }}).
          description: >-
            Retries of lost keys are executed again. The error log of nginx says what happened.

      - alert: IdempotencyStoreEvicts
        expr: idempotency_store_eviction_risk == 2 unless idempotency_store_eviction_guard == 1
        labels:
          severity: warning
        annotations:
          summary: The store {{ $labels.store }} of {{ $labels.instance }} evicts keys when it is short of memory.
          description: >-
            Set the server's maxmemory-policy to noeviction. If you cannot, add evicting=refuse to the store's URI.

      - alert: IdempotencyStoreEvictionUnknown
        expr: >-
          idempotency_store_eviction_risk == 1 and idempotency_store_up == 1
          unless idempotency_store_eviction_guard == 1
        for: 15m
        labels:
          severity: info
        annotations:
          summary: The store {{ $labels.store }} of {{ $labels.instance }} does not show its eviction policy.
          description: >-
            Check with your provider that its maxmemory-policy is noeviction.

      - alert: IdempotencyRequestsWithoutStore
        expr: sum by (instance, store, zone) (increase(idempotency_requests_total{result="store_error"}[5m])) > 0
        labels:
          severity: warning
        annotations:
          summary: Requests to {{ $labels.zone }} met a store that failed.
          description: >-
            In the last five minutes, {{ $value | humanize }} requests were refused, were executed without protection,
            or have an outcome that is not yet recorded.

      - alert: IdempotencyOutcomeUnknown
        expr: sum by (instance, store, zone) (increase(idempotency_requests_total{result="in_doubt"}[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: Nobody knows whether requests to {{ $labels.zone }} were executed.
          description: >-
            The backend was asked and brought no whole answer, or a client asked again for such a key. "idem list --state
            in_doubt" lists them.

      - alert: IdempotencyLeaseLost
        expr: increase(idempotency_leases_lost_total[15m]) > 0
        labels:
          severity: warning
        annotations:
          summary: Executions lost their keys in the store {{ $labels.store }}.
          description: >-
            A worker was stopped, or the store was away, for longer than a lease. With "idempotency_in_doubt retry" a request
            may have been executed twice.

      - alert: IdempotencyStoreSlow
        expr: >-
          histogram_quantile(0.99, sum by (instance, store, operation, le)
          (rate(idempotency_store_operation_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: One in a hundred operations of the store {{ $labels.store }} takes more than 250 ms.
          description: >-
            Each request waits for a claim before it is executed and for a record after it.

      - alert: IdempotencyTokenKeyMissing
        expr: idempotency_token_keys_trouble{cause="key_missing"} == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Tokens name a signing key that {{ $labels.file }} of {{ $labels.instance }} lacks.
          description: >-
            Their requests are refused (503 token-key-unknown). Check the job that fetches the issuer's keys. The error log
            of nginx names the key. If the issuer does not have it, the tokens are forged.

      - alert: IdempotencyTokenKeysUnusable
        expr: idempotency_token_keys_trouble{cause="file_unusable"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The file {{ $labels.file }} of {{ $labels.instance }} is unusable, so its old signing keys stay in force.
          description: >-
            nginx will miss new and withdrawn keys, and fail to start. Its error log says why.
