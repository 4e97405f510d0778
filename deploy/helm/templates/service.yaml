apiVersion: v1
kind: Service
metadata:
  name: {{ include "meridian.name" . }}
  {{- include "meridian.metadata" . | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "meridian.nodeLabels" . | nindent 4 }}
  ports:
    - { name: api, port: {{ .Values.service.port }}, targetPort: api }
