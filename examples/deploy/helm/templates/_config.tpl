{{/* litefs.yml without the keys of litefs.config. The StatefulSet sets the variables. */}}
{{- define "litefs.baseConfig" -}}
{{- $name := include "litefs.name" . -}}
data:
  dir: /var/lib/litefs
http:
  addr: ":20202"
security:
  secret-file: /etc/litefs/litefs.secret
{{- if .Values.primaryService.enabled }}
  names: [{{ $name }}-primary, "{{ $name }}-primary.${POD_NAMESPACE}.svc"]
kubernetes:
  primary-service: {{ $name }}-primary
{{- end }}
lease:
  type: raft
  hostname: ${POD_NAME}
  advertise-url: http://${POD_NAME}.{{ $name }}-nodes:20202
  raft:
    peers:
      {{- range until (int .Values.voters) }}
      - http://{{ $name }}-{{ . }}.{{ $name }}-nodes:20202
      {{- end }}
durability:
  level: quorum
  durable: true
  at: response
{{- if .Values.backup.enabled }}
backup:
  url: {{ .Values.backup.url | replace "$" "$$" | default "${BACKUP_URL}" | quote }}
  key-file: /etc/litefs/backup.key
  restore-if-empty: true
  {{- include "litefs.given" (pick .Values.backup "endpoint" "region") | nindent 2 }}
{{- end }}
proxy:
  addr: ":{{ include "litefs.proxyPort" . }}"
  target: 127.0.0.1:{{ .Values.app.port }}
  db: "*"
  primary-redirect-timeout: 15s
{{- end }}

{{/* Refuses values with which the pods would never become ready, or would keep their data off the volume. */}}
{{- define "litefs.checkValues" -}}
{{- if and (int .Values.replicaCount) (lt (int .Values.replicaCount) (int .Values.voters)) -}}
{{- fail "replicaCount is below voters; in a running cluster, remove the voters first, as README.md shows" -}}
{{- end -}}
{{- if eq (int .Values.app.port) 20202 }}{{ fail "app.port: 20202 is the node's port" }}{{ end -}}
{{- if and .Values.backup.enabled (not .Values.backup.url) (not .Values.backup.credentials.fromSecret) -}}
{{- fail "set backup.url, as no Secret gives BACKUP_URL" -}}
{{- end -}}
{{- range $section, $key := dict "data" "dir" "serve" "dir" "http" "addr" "proxy" "addr" -}}
{{- if hasKey (get $.Values.litefs.config $section | default dict) $key -}}
{{- fail (printf "litefs.config.%s.%s cannot be set: the pod's volumes and ports depend on it" $section $key) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{- define "litefs.config" -}}
{{- include "litefs.checkValues" . -}}
{{- $config := mustMergeOverwrite (include "litefs.baseConfig" . | fromYaml) (deepCopy .Values.litefs.config) -}}
{{- with .Values.app.healthPath -}}
{{- /* The probe asks for this pod's application, so the proxy must not send it to the primary. */ -}}
{{- $paths := $config.proxy.passthrough | default list | toStrings -}}
{{- $_ := set $config.proxy "passthrough" (prepend $paths (splitList "?" . | first) | uniq) -}}
{{- end -}}
{{- toYaml $config -}}
{{- end }}
