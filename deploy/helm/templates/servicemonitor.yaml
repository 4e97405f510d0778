{{- if .Values.serviceMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "meridian-region.name" . | quote }}
  {{- include "meridian-region.metadataWithLabels" (list . .Values.serviceMonitor.labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "meridian-region.peerServiceLabels" . | nindent 6 }}
  endpoints:
    - port: ops
      interval: {{ .Values.serviceMonitor.interval }}
      relabelings:
        # The alert rules expect one job per region. A pod's name outlasts its address.
        - { action: replace, targetLabel: job, replacement: meridian-{{ .Values.region }} }
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
{{- end }}
