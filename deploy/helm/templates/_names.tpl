{{/*
Named templates are shared by all charts of a release. Their prefix is not "meridian", because a parent chart of that
name usually defines "meridian.name" itself.
*/}}

{{/* The name of the chart, which is its alias in a parent chart. It tells the regions of one release apart. */}}
{{- define "meridian-region.chartName" -}}
{{- .Values.nameOverride | default (.Chart.Name | lower | replace "_" "-") -}}
{{- end }}

{{/* The default name of the objects of a chart that is called meridian. */}}
{{- define "meridian-region.plainName" -}}
{{- contains "meridian" .Release.Name | ternary .Release.Name (print .Release.Name "-meridian") -}}
{{- end }}

{{/* The name of the StatefulSet and of the API's Service, and the prefix of all other names. */}}
{{- define "meridian-region.name" -}}
{{- $chart := include "meridian-region.chartName" . -}}
{{- $name := eq $chart "meridian" | ternary (include "meridian-region.plainName" .) (print .Release.Name "-" $chart) -}}
{{- $name = .Values.fullnameOverride | default $name -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,39}$" $name) -}}
{{- fail (printf "%q cannot name the region's objects: set fullnameOverride to a name that starts with a letter, has no dots, and is at most 40 characters long" $name) -}}
{{- end -}}
{{- $name -}}
{{- end }}

{{- define "meridian-region.secretName" -}}
{{- .Values.existingSecret | default (include "meridian-region.name" .) -}}
{{- end }}

{{- define "meridian-region.backupClaim" -}}
{{- .Values.backups.existingClaim | default (print (include "meridian-region.name" .) "-backups") -}}
{{- end }}

{{/* The DNS name of the API's Service. */}}
{{- define "meridian-region.host" -}}
{{ include "meridian-region.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The domain in which each pod has a stable DNS name. */}}
{{- define "meridian-region.peerDomain" -}}
{{ include "meridian-region.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "meridian-region.releaseLabels" -}}
app.kubernetes.io/name: {{ include "meridian-region.chartName" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The labels of the pods that run nodes. */}}
{{- define "meridian-region.nodeLabels" -}}
{{ include "meridian-region.releaseLabels" . }}
app.kubernetes.io/component: node
{{- end }}

{{/* The labels of a pod, from the list: root context, component. */}}
{{- define "meridian-region.podLabels" -}}
{{- $root := first . -}}
{{- $labels := include "meridian-region.releaseLabels" $root | fromYaml -}}
{{- $_ := set $labels "app.kubernetes.io/component" (last .) -}}
{{- range $label, $value := $root.Values.podLabels -}}
{{- if hasKey $labels $label -}}
{{- fail (printf "podLabels cannot contain %s, by which the chart selects its pods" $label) -}}
{{- end -}}
{{- $_ = set $labels $label $value -}}
{{- end -}}
{{- toYaml $labels -}}
{{- end }}

{{/* The namespace and labels of every object. */}}
{{- define "meridian-region.metadata" -}}
{{- include "meridian-region.metadataWithLabels" (list . dict) -}}
{{- end }}

{{/* The same, from the list: root context, labels that add to the chart's or replace them. */}}
{{- define "meridian-region.metadataWithLabels" -}}
{{- $root := first . -}}
{{- $labels := include "meridian-region.releaseLabels" $root | fromYaml -}}
{{- $_ := set $labels "app.kubernetes.io/version" $root.Chart.AppVersion -}}
{{- $_ = set $labels "app.kubernetes.io/managed-by" $root.Release.Service -}}
namespace: {{ $root.Release.Namespace | quote }}
labels:
  {{- mergeOverwrite $labels (last .) | toYaml | nindent 2 }}
{{- end }}

{{/* The labels by which the ServiceMonitor selects its Service. Argo CD may overwrite app.kubernetes.io/instance. */}}
{{- define "meridian-region.peerServiceLabels" -}}
app.kubernetes.io/component: peers
app.kubernetes.io/part-of: {{ include "meridian-region.name" . | quote }}
{{- end }}
