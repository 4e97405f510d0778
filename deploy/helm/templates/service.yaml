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
  {{- range $field, $value := .Values.service.spec }}
  {{- if has $field (list "type" "selector" "ports" "loadBalancerSourceRanges" "publishNotReadyAddresses") }}
  {{- fail (printf "service.spec cannot contain %s, which the chart decides: see values.yaml" $field) }}
  {{- end }}
  {{ $field }}: {{ toJson $value }}
  {{- end }}
  selector:
    {{- include "meridian-region.nodeLabels" . | nindent 4 }}
  ports:
    - { name: api, port: {{ .Values.service.port }}, targetPort: api }
    {{- if .Values.service.healthFrom }}
    {{- if eq (int .Values.service.port) 9412 }}
    {{- fail "service.port cannot be 9412, which service.healthFrom uses for the health port" }}
    {{- end }}
    - { name: ops, port: 9412, targetPort: ops }
    {{- end }}
