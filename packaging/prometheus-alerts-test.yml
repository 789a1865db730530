# promtool test rules: when the alerts fire, and when they do not.
rule_files:
  - prometheus-alerts.yml
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - series: 'idempotency_store_up{store="keys",instance="a"}'
        values: 1x4 0x4 1x10
      - series: 'idempotency_store_full{store="keys",instance="a"}'
        values: 0x9 1x9
      - series: 'idempotency_store_bytes{store="keys",kind="limit",instance="a"}'
        values: 100x20
      - series: 'idempotency_store_bytes{store="keys",kind="used",instance="a"}'
        values: 80x8 86x12
      - series: 'idempotency_requests_total{store="keys",zone="_",result="in_doubt",instance="a"}'
        values: 0x9 1+1x20
      - series: 'idempotency_requests_total{store="keys",zone="_",result="executed",instance="a"}'
        values: 0+100x20
    alert_rule_test:
      - alertname: IdempotencyStoreDown
        eval_time: 4m
      - alertname: IdempotencyStoreDown
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: critical, store: keys, instance: a}
            exp_annotations:
              summary: The store keys of a is down.
              description: >-
                Requests with a key get 503 store-unavailable or, with "idempotency_store_error pass", run unguarded.
                The error log gives the cause.
      - alertname: IdempotencyStoreFull
        eval_time: 8m
      - alertname: IdempotencyStoreFull
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, store: keys, instance: a}
            exp_annotations:
              summary: The store keys of a is full.
              description: >-
                New keys are refused or run unguarded. Existing keys are still replayed. Enlarge the store. A lower ttl
                frees nothing at once.
      - alertname: IdempotencyStoreFilling
        eval_time: 12m
      - alertname: IdempotencyStoreFilling
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, store: keys, instance: a}
            exp_annotations:
              summary: The store keys of a is more than 85% full.
              description: >-
                It refuses new keys at 94%. Enlarge it, or lower idempotency_ttl.
      - alertname: IdempotencyOutcomeUnknown
        eval_time: 8m
      - alertname: IdempotencyOutcomeUnknown
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, store: keys, zone: _, instance: a}
            exp_annotations:
              summary: Requests to _ have an unknown outcome.
              description: >-
                The backend gave no complete response, or a client retried such a key. Find the keys with "idem list --state
                in_doubt". With a package, see docs/operate/doubts.md.
      - alertname: IdempotencyRequestsWithoutStore
        eval_time: 12m

  - interval: 1m
    input_series:
      - series: 'idempotency_store_bytes{store="keys",kind="limit",instance="a"}'
        values: 1073741824x40
      - series: 'idempotency_store_needed_bytes{store="keys",instance="a"}'
        values: 0x1 8589934592x4 536870912x4 8589934592x20  # a burst, and then for good
    alert_rule_test:
      - alertname: IdempotencyStoreTooSmall
        eval_time: 6m
      - alertname: IdempotencyStoreTooSmall
        eval_time: 20m
      - alertname: IdempotencyStoreTooSmall
        eval_time: 23m
        exp_alerts:
          - exp_labels: {severity: warning, store: keys, instance: a}
            exp_annotations:
              summary: The store keys of a will fill up at the current rate and ttl.
              description: >-
                Its records will take 8GiB. The status page and the error log name the size to set.

  - interval: 1m
    input_series:
      - series: 'idempotency_store_loss_timestamp_seconds{store="keys",cause="evicted",instance="a"}'
        values: 0x9 600x70
      - series: 'idempotency_store_loss_timestamp_seconds{store="keys",cause="data_lost",instance="a"}'
        values: 0x80
      - series: 'idempotency_store_eviction_risk{store="keys",instance="a"}'
        values: 0x4 2x4 1x70
      - series: 'idempotency_store_eviction_risk{store="refusing",instance="a"}'
        values: 0x4 2x4 1x70
      - series: 'idempotency_store_eviction_guard{store="refusing",instance="a"}'
        values: 1x80
      - series: 'idempotency_store_eviction_guard{store="keys",instance="a"}'
        values: 0x80
      - series: 'idempotency_store_up{store="refusing",instance="a"}'
        values: 1x80
      - series: 'idempotency_store_up{store="keys",instance="a"}'
        values: 1x39 0x40
    alert_rule_test:
      - alertname: IdempotencyKeysLost
        eval_time: 9m
      - alertname: IdempotencyKeysLost
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, store: keys, cause: evicted, instance: a}
            exp_annotations:
              summary: The store keys of a may have lost keys (evicted).
              description: >-
                Retries of lost keys are executed again. The error log gives the cause.
      - alertname: IdempotencyKeysLost
        eval_time: 71m
      - alertname: IdempotencyStoreEvicts
        eval_time: 4m
      - alertname: IdempotencyStoreEvicts
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, store: keys, instance: a}
            exp_annotations:
              summary: The store keys of a evicts keys when it is short of memory.
              description: >-
                Set the server's maxmemory-policy to noeviction. If you cannot, add evicting=refuse to the store's URI.
      - alertname: IdempotencyStoreEvictionUnknown
        eval_time: 20m
      - alertname: IdempotencyStoreEvictionUnknown
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: info, store: keys, instance: a}
            exp_annotations:
              summary: The store keys of a does not show its eviction policy.
              description: >-
                Check with your provider that its maxmemory-policy is noeviction.
      - alertname: IdempotencyStoreEvictionUnknown  # it is down, which has an alert of its own
        eval_time: 70m

  - interval: 1m
    input_series:
      - series: idempotency_token_keys_trouble{file="/k",cause="key_missing",instance="a"}
        values: 0 1 1 0 1x10
      - series: idempotency_token_keys_trouble{file="/k",cause="file_unusable",instance="a"}
        values: 0x9 1x10
    alert_rule_test:
      - alertname: IdempotencyTokenKeyMissing  # the next download brought the key
        eval_time: 7m
      - alertname: IdempotencyTokenKeyMissing
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: critical, file: /k, cause: key_missing, instance: a}
            exp_annotations:
              summary: Tokens name a signing key that /k of a lacks.
              description: >-
                Their requests get token-key-unknown or token-invalid. Check the job that fetches the issuer's keys.
                If the file is up to date, the tokens are forged or withdrawn.
      - alertname: IdempotencyTokenKeysUnusable
        eval_time: 9m
      - alertname: IdempotencyTokenKeysUnusable
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, file: /k, cause: file_unusable, instance: a}
            exp_annotations:
              summary: The file /k of a is unusable, so its old signing keys stay in force.
              description: >-
                nginx will miss new and withdrawn keys, and fail to start. Its error log says why.

  # A fifth of the repeatable work fails. After an hour, one of its keys is abandoned, and another route has doubts too.
  - interval: 1m
    input_series:
      - series: 'idempotency_keys{store="keys",state="in_doubt",instance="a"}'
        values: 3x90
      - series: 'idempotency_doubts{store="keys",cause="unfinished",instance="a"}'
        values: 3x59 2x30
      - series: 'idempotency_doubts{store="keys",cause="abandoned",instance="a"}'
        values: _x60 1x30
      - series: 'idempotency_doubt_expiry_seconds{store="keys",instance="a"}'
        values: 7200-60x90
      - series: 'idempotency_requests_total{store="keys",zone="api",result="in_doubt",instance="a"}'
        values: 7+5x59 307+6x30
      - series: 'idempotency_unfinished_requests_total{store="keys",zone="api",instance="a"}'
        values: 0+5x90
      - series: 'idempotency_requests_total{store="keys",zone="api",result="executed",instance="a"}'
        values: 0+20x90
    promql_expr_test:
      - expr: count(ALERTS)
        eval_time: 59m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 75m
        exp_samples:
          - {labels: '{alertname="IdempotencyOutcomeUnknown"}', value: 1}
          - {labels: '{alertname="IdempotencyKeysInDoubt"}', value: 1}

  # Abandoned work hides no other doubt.
  - interval: 1m
    input_series:
      - series: 'idempotency_doubts{store="keys",cause="abandoned",instance="a"}'
        values: 1x10
      - series: 'idempotency_doubts{store="keys",cause="timeout",instance="a"}'
        values: 1x10
      - series: 'idempotency_doubt_expiry_seconds{store="keys",instance="a"}'
        values: 7200-60x10
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="IdempotencyDoubtExpiring"}', value: 1}

  # The packages' metrics have no zone. In the shop, every transaction fails for 25 minutes, among many unguarded requests.
  # The idle service has a single failure.
  - interval: 1m
    input_series:
      - series: 'idempotency_unfinished_requests_total{job="shop",instance="a"}'
        values: 0+9x25 225x15
      - series: 'idempotency_requests_total{job="shop",result="in_doubt",instance="a"}'
        values: 0+9x25 225x15
      - series: 'idempotency_requests_total{job="shop",result="bypass",instance="a"}'
        values: 0+900x40
      - series: 'idempotency_unfinished_requests_total{job="idle",instance="b"}'
        values: 0 1x40
      - series: 'idempotency_requests_total{job="idle",result="in_doubt",instance="b"}'
        values: 0 1x40
    alert_rule_test:
      - alertname: IdempotencyWorkFailing
        eval_time: 4m
      - alertname: IdempotencyWorkFailing
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: shop}
            exp_annotations:
              summary: More than a quarter of the guarded work of shop fails.
              description: >-
                Transactions are rolled back, or repeatable work stays unfinished. Retries are safe. Your application's log has the errors.
      - alertname: IdempotencyWorkFailing
        eval_time: 35m

  - interval: 1m
    input_series:
      - series: 'idempotency_keys{store="keys",state="in_doubt",instance="a"}'
        values: 0x4 3x54 stale 3x30 0x10
      - series: 'idempotency_keys{store="keys",state="in_doubt",instance="b"}'
        values: 0x4 3x54 stale 3x30 0x10
      - series: 'idempotency_doubt_expiry_seconds{store="keys",instance="a"}'
        values: 18000-60x91 stale
      - series: 'idempotency_doubts_exact{store="keys",instance="a"}'
        values: 0x2 1x10 0x30
    alert_rule_test:
      - alertname: IdempotencyKeysInDoubt
        eval_time: 4m
      - alertname: IdempotencyKeysInDoubt
        eval_time: 60m
        exp_alerts:
          - exp_labels: {severity: warning, store: keys}
            exp_annotations:
              summary: The store keys has 3 keys in doubt.
              description: >-
                Their requests may or may not have taken effect. The status page gives the causes. Check each key in the backend,
                then run "idem resolve". With a package, see docs/operate/doubts.md.
      - alertname: IdempotencyKeysInDoubt
        eval_time: 95m
      - alertname: IdempotencyDoubtExpiring
        eval_time: 59m
      - alertname: IdempotencyDoubtExpiring
        eval_time: 67m
        exp_alerts:
          - exp_labels: {severity: critical, store: keys}
            exp_annotations:
              summary: A key in doubt of the store keys expires within four hours.
              description: >-
                Afterwards a retry is executed again, and the store has no trace of the key. Resolve it now.
      - alertname: IdempotencyDoubtExpiring
        eval_time: 95m
      - alertname: IdempotencyDoubtsUncounted
        eval_time: 2m
      - alertname: IdempotencyDoubtsUncounted
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, store: keys, instance: a}
            exp_annotations:
              summary: The gateway a may miss keys in doubt of the store keys.
              description: >-
                The status page gives the cause and the fix. Until then, use "idem list --state in_doubt". With a package, see docs/operate/doubts.md.

  # A doubt that a retry resolves after two minutes, on a route with a ttl of one hour.
  - interval: 1m
    input_series:
      - series: 'idempotency_requests_total{store="keys",zone="_",result="in_doubt",instance="a"}'
        values: 0x4 1 2x30
      - series: 'idempotency_keys{store="keys",state="in_doubt",instance="a"}'
        values: 0x4 1 1 0x30
      - series: 'idempotency_doubt_expiry_seconds{store="keys",instance="a"}'
        values: _x5 3600 3540 stale
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[30m])
        eval_time: 30m

  - interval: 1m
    input_series:
      - series: 'idempotency_build_info{job="pay",instance="a"}'
        values: 1x9 stale
      - series: 'idempotency_build_info{job="pay",instance="b"}'
        values: 1x19 stale
      - series: 'idempotency_build_info{job="shop",instance="c"}'
        values: 1x40
      - series: 'idempotency_backend_responses_total{store="keys",zone="_",status="2xx",instance="a"}'
        values: 0+100x10 1000x20
      - series: 'idempotency_backend_responses_total{store="keys",zone="_",status="none",instance="a"}'
        values: 0+1x10 110+100x20
      - series: 'idempotency_replays_total{store="keys",zone="_",status="2xx",instance="a"}'
        values: 0+5x30
      - series: 'idempotency_replays_total{store="keys",zone="_",status="5xx",instance="a"}'
        values: 0x9 1x20
      - series: 'idempotency_route_requests_total{job="pay",store="keys",zone="_",route="/a",mode="guard",result="none",instance="a"}'
        values: _x5 0x40
      - series: 'idempotency_route_requests_total{job="pay",store="keys",zone="_",route="/a",mode="observe",result="none",instance="b"}'
        values: 0x45
      - series: 'idempotency_route_requests_total{job="pay",store="keys",zone="_",route="/b",mode="observe",result="none",instance="b"}'
        values: 0x45
    alert_rule_test:
      - alertname: IdempotencyGatewaysDown
        eval_time: 18m
      - alertname: IdempotencyGatewaysDown
        eval_time: 23m
        exp_alerts:
          - exp_labels: {severity: critical, job: pay}
            exp_annotations:
              summary: No gateway of the job pay can be scraped.
              description: >-
                If they are dead, clients cannot reach the API. Otherwise no other alert about Idem can fire.
      - alertname: IdempotencyBackendFailing
        eval_time: 10m
      - alertname: IdempotencyBackendFailing
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: critical, store: keys, zone: _}
            exp_annotations:
              summary: The API behind _ fails most guarded requests.
              description: >-
                It is down, or answers 5xx. The gateway's error log gives the cause.
      - alertname: IdempotencyErrorsReplayed
        eval_time: 9m
      - alertname: IdempotencyErrorsReplayed
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, store: keys, zone: _}
            exp_annotations:
              summary: Retries to _ get a recorded 5xx.
              description: >-
                They cannot succeed with their keys, even after the API has recovered. With ask= and ask-proof=strict, they can.
      - alertname: IdempotencyReplicaObserves  # a rollout
        eval_time: 15m
      - alertname: IdempotencyReplicaObserves
        eval_time: 21m
        exp_alerts:
          - exp_labels: {severity: warning, job: pay, store: keys, zone: _, route: /a, instance: b}
            exp_annotations:
              summary: The gateway b only observes /a, which others guard.
              description: >-
                A retry that reaches this gateway is executed again. Give it the configuration of the others.

  - interval: 1m
    input_series:
      - series: idempotency_hold_seconds{instance="a"}
        values: 0 18 0 45 0
    alert_rule_test:
      - alertname: IdempotencyRequestsHeld  # a restart
        eval_time: 1m
      - alertname: IdempotencyRequestsHeld
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: The gateway a holds new requests, because the API fails its probe.
              description: >-
                They wait for some seconds, and then get 503. Start the API, or correct the probe. The status page names its path.
