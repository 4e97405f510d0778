{{- if .Values.networkPolicy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "meridian-region.name" . | quote }}
  {{- include "meridian-region.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "meridian-region.nodeLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 9410 }, { port: 9411 }, { port: 9412 }]
      from:
        - podSelector:
            matchLabels:
              {{- include "meridian-region.releaseLabels" . | nindent 14 }}
    - ports: [{ port: 9410 }]
      {{- with .Values.networkPolicy.apiFrom }}
      from: {{ toJson . }}
      {{- end }}
    - ports: [{ port: 9412 }]
      {{- $sources := .Values.networkPolicy.opsFrom }}
      {{- if and .Values.service.healthFrom (not $sources) }}
      {{- $sources = list (dict "namespaceSelector" dict) }}
      {{- end }}
      {{- range .Values.service.healthFrom }}
      {{- $sources = append $sources (dict "ipBlock" (dict "cidr" .)) }}
      {{- end }}
      {{- with $sources }}
      from: {{ toJson . }}
      {{- end }}
{{- end }}
