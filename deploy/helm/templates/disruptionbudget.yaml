apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "meridian-region.name" . | quote }}
  {{- include "meridian-region.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "meridian-region.nodeLabels" . | nindent 6 }}
