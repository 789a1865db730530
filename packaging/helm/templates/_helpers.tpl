{{/* An alias changes no name: that would take the Service and the volume from a release that has one. */}}
{{- define "idem.suffix" -}}
{{- $suffix := .Values.nameSuffix }}
{{- if or (kindIs "float64" $suffix) (kindIs "int64" $suffix) }}-{{ int64 $suffix }}{{ else if $suffix }}-{{ $suffix }}{{ end }}
{{- end }}

{{- define "idem.name" -}}
{{ ternary .Release.Name (printf "%s-idem" .Release.Name) (contains "idem" .Release.Name) }}{{ include "idem.suffix" . }}
{{- end }}

{{- define "idem.selector" -}}
app.kubernetes.io/name: idem{{ include "idem.suffix" . }}
app.kubernetes.io/instance: {{ quote .Release.Name }}
{{- end }}

{{- define "idem.metadata" -}}
name: {{ include "idem.name" . }}
namespace: {{ quote .Release.Namespace }}
labels:
  {{- include "idem.selector" . | nindent 2 }}
  app.kubernetes.io/version: {{ .Chart.Version | replace "+" "_" | trunc 63 | trimAll "-_." | quote }}
  app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* The store's URI, unless it is in the user's Secret. */}}
{{- define "idem.uri" -}}
{{ if not .Values.store.existingSecret }}{{ trim .Values.store.uri | default "lmdb:/var/lib/idem" }}{{ end }}
{{- end }}

{{/* Given a URI, or a file with comments and a URI: not empty if each pod would have a store of its own. */}}
{{- define "idem.private" -}}
{{ regexFind "(?m)^\\s*(lmdb|memory):" . }}
{{- end }}

{{/* Given labels or annotations: the same as JSON, with strings for the numbers and booleans that --set makes. */}}
{{- define "idem.strings" -}}
{{ $strings := dict }}
{{- range $name, $value := . }}{{ $_ := set $strings $name (ternary $value (toJson $value) (kindIs "string" $value)) }}{{ end }}
{{- toJson $strings }}
{{- end }}

{{/* Given an option's value: the text of its variable. YAML reads a bare on or off as a boolean, and Go would print 1e+06. */}}
{{- define "idem.value" -}}
{{ if kindIs "slice" . }}{{ join "\n" . }}{{ else if kindIs "bool" . }}{{ ternary "on" "off" . }}{{ else if kindIs "float64" . }}{{ toJson . }}{{ else }}{{ . }}{{ end }}
{{- end }}
