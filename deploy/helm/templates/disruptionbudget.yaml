apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "meridian.name" . }}
  {{- include "meridian.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "meridian.nodeLabels" . | nindent 6 }}
