{{- $metrics := .Values.metrics | default dict }}
{{- if $metrics.podMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- $metadata := include "idem.metadata" . | fromYaml }}
  name: {{ $metadata.name }}
  namespace: {{ quote $metadata.namespace }}
  labels: {{ include "idem.strings" (merge $metadata.labels ($metrics.podMonitorLabels | default dict)) }}
spec:
  selector:
    matchLabels:
      {{- include "idem.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - {port: status, path: /metrics}
{{- end }}
