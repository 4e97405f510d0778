{{- if .Values.prometheusRule.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "meridian-region.name" . | quote }}
  {{- include "meridian-region.metadataWithLabels" (list . .Values.prometheusRule.labels) | nindent 2 }}
spec:
  {{- .Files.Get "files/meridian.rules.yml" | nindent 2 }}
{{- end }}
