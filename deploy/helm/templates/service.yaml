apiVersion: v1
kind: Service
metadata:
  name: {{ include "meridian-region.name" . | quote }}
  {{- include "meridian-region.metadata" . | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.loadBalancerSourceRanges }}
  {{- if ne $.Values.service.type "LoadBalancer" }}
  {{- fail "service.loadBalancerSourceRanges restricts only a load balancer: set service.type to LoadBalancer, or use networkPolicy.apiFrom" }}
  {{- end }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    {{- include "meridian-region.nodeLabels" . | nindent 4 }}
  ports:
    - { name: api, port: {{ .Values.service.port }}, targetPort: api }
