{{/* The name of the StatefulSet and of the API's Service, and the prefix of all other names. */}}
{{- define "meridian.name" -}}
{{- $name := contains "meridian" .Release.Name | ternary .Release.Name (print .Release.Name "-meridian") -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,39}$" $name) -}}
{{- fail (printf "%q cannot name the region's objects: choose a release name that starts with a letter, has no dots, and makes this name at most 40 characters long" $name) -}}
{{- end -}}
{{- $name -}}
{{- end }}

{{- define "meridian.secretName" -}}
{{- .Values.existingSecret | default (include "meridian.name" .) -}}
{{- end }}

{{- define "meridian.backupClaim" -}}
{{- .Values.backups.existingClaim | default (print (include "meridian.name" .) "-backups") -}}
{{- end }}

{{/* The DNS name of the API's Service. */}}
{{- define "meridian.host" -}}
{{ include "meridian.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The domain in which each pod has a stable DNS name. */}}
{{- define "meridian.peerDomain" -}}
{{ include "meridian.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "meridian.releaseLabels" -}}
app.kubernetes.io/name: meridian
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The labels of the pods that run nodes. */}}
{{- define "meridian.nodeLabels" -}}
{{ include "meridian.releaseLabels" . }}
app.kubernetes.io/component: node
{{- end }}

{{/* The namespace and labels of every object. Further labels may follow. */}}
{{- define "meridian.metadata" -}}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "meridian.releaseLabels" . | nindent 2 }}
  app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
  app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}
