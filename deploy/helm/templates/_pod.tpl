{{/* The fields that the pods of the nodes and of the maintenance Job share. */}}
{{- define "meridian.pod" -}}
automountServiceAccountToken: false
securityContext:
  runAsNonRoot: true
  seccompProfile: { type: RuntimeDefault }
  fsGroupChangePolicy: OnRootMismatch
  {{- range $field, $value := .Values.podSecurityContext }}
  {{ $field }}: {{ toJson $value }}
  {{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{/* The volumes of such a pod, except for its data. */}}
{{- define "meridian.volumes" -}}
- name: secrets
  secret:
    secretName: {{ include "meridian.secretName" . | quote }}
    defaultMode: 288 # 0440
{{- with .Values.seal.secret }}
- name: seal
  secret:
    secretName: {{ quote . }}
    defaultMode: 288
{{- end }}
- name: tmp
  emptyDir: {}
{{- if .Values.backups.enabled }}
- name: backups
  persistentVolumeClaim:
    claimName: {{ include "meridian.backupClaim" . | quote }}
{{- end }}
{{- end }}

{{/* The container of such a pod. Further environment variables may follow. */}}
{{- define "meridian.container" -}}
name: meridian
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
resources: {{ toJson .Values.resources }}
volumeMounts:
  - { name: data, mountPath: /data }
  - { name: secrets, mountPath: /secrets, readOnly: true }
  {{- if .Values.seal.secret }}
  - { name: seal, mountPath: /seal, readOnly: true }
  {{- end }}
  - { name: tmp, mountPath: /tmp }
  {{- if .Values.backups.enabled }}
  - { name: backups, mountPath: /backups }
  {{- end }}
env:
  # deploy/systemd/meridian@.service explains these two variables.
  - { name: GOTRACEBACK, value: none }
  - { name: GODEBUG, value: schedtrace=2147483647 }
  {{- range $path, $value := include "meridian.settings" . | fromYaml }}
  - name: MERIDIAN_{{ replace "." "__" $path | upper }}
    value: {{ quote $value }}
  {{- end }}
{{- end }}

{{/* The server's settings by path, as strings: those of the chart, and those of the value "settings". */}}
{{- define "meridian.settings" -}}
{{- $name := include "meridian.name" . -}}
{{- $short := print $name "." .Release.Namespace -}}
{{- $names := concat (list $name $short (print $short ".svc") (include "meridian.host" .)) .Values.service.names -}}
{{- $settings := dict "listen.ops.address" ":9412" "listen.names" (join "," $names) -}}
{{- $_ := set $settings "listen.api.advertise" (printf "%s:%d" (include "meridian.host" .) (int .Values.service.port)) -}}
{{- if .Values.backups.enabled -}}
{{- $_ = set $settings "backups.to" "/backups" -}}
{{- $_ = set $settings "backups.every" .Values.backups.every -}}
{{- $_ = set $settings "backups.keep" (toJson .Values.backups.keep) -}}
{{- end -}}
{{- range $path, $value := .Values.settings -}}
{{- if regexMatch `^(node|region|backups)\.|^seal\.(path|node_key)$|^listen\.(names|(api|cluster|ops)\.address|cluster\.advertise)$` $path -}}
{{- fail (printf "settings cannot contain %s, which the chart sets: see values.yaml" $path) -}}
{{- end -}}
{{- $_ = set $settings $path (kindIs "string" $value | ternary $value (toJson $value)) -}}
{{- end -}}
{{- toYaml $settings -}}
{{- end }}
