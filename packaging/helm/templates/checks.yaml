{{/* Refuses values that would execute a key twice, lose keys, or be ignored. No message quotes a URI. */}}
{{- $uri := include "idem.uri" . }}
{{- $secret := .Values.store.existingSecret }}

{{/* A subchart cannot see its siblings, but all charts of a release share the map .Release. */}}
{{- $entry := print "idem/" (include "idem.name" .) }}
{{- $chart := dir .Template.BasePath }}
{{- $other := get .Release $entry | default $chart }}
{{- if ne $other $chart }}
  {{- fail (printf "%s and %s would share one Deployment, %s. Give each its own nameSuffix. One may go without, and keeps that name and its volume." $chart $other (include "idem.name" .)) }}
{{- end }}
{{- $_ := set .Release $entry $chart }}

{{- $excess := sub (len (include "idem.name" .)) 63 }}
{{- if and (include "idem.suffix" .) (gt $excess 0) }}
  {{- fail (printf "The name %s is longer than the 63 characters that a Service may have. Shorten nameSuffix or the release name by %d." (include "idem.name" .) $excess) }}
{{- end }}

{{- if regexMatch "@|:[^/]*$" (.Values.image.repository | default "") }}
  {{- fail "Move the tag or digest from image.repository into image.tag." }}
{{- end }}

{{- if contains "\n" $uri }}
  {{- fail "store.uri must be one line." }}
{{- end }}
{{- if and $secret .Values.store.uri }}
  {{- fail "Set store.uri or store.existingSecret, not both." }}
{{- end }}
{{- if and (include "idem.private" $uri) (gt (int .Values.replicas) 1) }}
  {{- fail "Each replica would have a store of its own, and execute the same key again. Name a Redis or PostgreSQL store in store.uri or store.existingSecret, or set replicas to 1." }}
{{- end }}
{{- if and (hasPrefix "lmdb:" $uri) (not (regexMatch "^lmdb:/var/lib/idem(\\?|$)" $uri)) }}
  {{- fail "An LMDB store must be on the volume, or its keys disappear with the pod: write lmdb:/var/lib/idem in store.uri." }}
{{- end }}

{{/* Without a cluster, or before the Secret exists, lookup finds nothing. */}}
{{- with and $secret (lookup "v1" "Secret" .Release.Namespace $secret) }}
  {{- $found := dig "data" "uri" "" . | b64dec }}
  {{- if or (not $found) (include "idem.private" $found) }}
    {{- fail (printf "The key \"uri\" of the Secret %s must name a Redis or PostgreSQL store. Use store.uri for LMDB or memory." $secret) }}
  {{- end }}
{{- end }}

{{- $values := dict "store" "store.uri" "upstream" "upstream" "listen" "address" "status" "address"
                    "drain-delay" "drainSeconds" "upstream-timeout" "upstreamTimeoutSeconds" }}
{{- $names := keys .Values.options }}
{{- range .Values.env }}
  {{- if hasPrefix "IDEM_SERVE_" .name }}
    {{- $name := trimPrefix "IDEM_SERVE_" .name | lower | replace "_" "-" }}
    {{- if hasKey $.Values.options $name }}
      {{- fail (printf "Both options and env set %s. Set options.%s to null, or remove the variable." .name $name) }}
    {{- end }}
    {{- $names = append $names $name }}
  {{- end }}
{{- end }}
{{- range $name := $names }}
  {{- with get $values (trimSuffix "-file" $name) }}
    {{- fail (printf "The chart sets the option %s itself: use the value %s instead of options or env." $name .) }}
  {{- end }}
{{- end }}
