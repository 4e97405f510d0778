{{/* The fields that the pods of the nodes, the maintenance Job and the helper share. */}}
{{- define "meridian-region.pod" -}}
{{- $account := .Values.serviceAccount | default dict -}}
{{- $security := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" -}}
{{- $_ := set $security "seccompProfile" (dict "type" "RuntimeDefault") -}}
{{- range $field, $value := .Values.podSecurityContext -}}
{{- if not (kindIs "invalid" $value) -}}
{{- $_ = set $security $field $value -}}
{{- end -}}
{{- end -}}
automountServiceAccountToken: {{ $account.automountToken | default false }}
{{- if or $account.create $account.name }}
serviceAccountName: {{ $account.name | default (include "meridian-region.name" .) | quote }}
{{- end }}
securityContext: {{ toJson $security }}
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
{{- define "meridian-region.volumes" -}}
- name: secrets
  secret:
    secretName: {{ include "meridian-region.secretName" . | quote }}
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
    claimName: {{ include "meridian-region.backupClaim" . | quote }}
{{- end }}
{{- range .Values.extraVolumes }}
{{- if has .name (list "data" "secrets" "seal" "tmp" "backups") }}
{{- fail (printf "extraVolumes cannot contain the name %s, which the chart uses" .name) }}
{{- end }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* The container of such a pod. Further environment variables may follow. */}}
{{- define "meridian-region.container" -}}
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
  {{- range .Values.extraVolumeMounts }}
  {{- if has (clean .mountPath) (list "/data" "/secrets" "/seal" "/tmp" "/backups") }}
  {{- fail (printf "extraVolumeMounts cannot contain the path %s, which the chart uses" .mountPath) }}
  {{- end }}
  - {{ toJson . }}
  {{- end }}
env:
  # deploy/systemd/meridian@.service explains this variable.
  - { name: GOTRACEBACK, value: none }
  {{- range $path, $value := include "meridian-region.settings" . | fromJson }}
  - name: MERIDIAN_{{ replace "." "__" $path | upper }}
    value: {{ toJson $value }}
  {{- end }}
  {{- range .Values.extraEnv }}
  {{- if regexMatch "^(GOTRACEBACK|POD_NAME|PEERS|ADDRESS|MERIDIAN_(DIR|PEERS|.*__.*))$" .name }}
  {{- fail (printf "extraEnv cannot contain %s, which the chart sets: put the server's settings into the value settings" .name) }}
  {{- end }}
  - {{ toJson . }}
  {{- end }}
{{- end }}
