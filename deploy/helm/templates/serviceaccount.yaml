{{- $account := .Values.serviceAccount | default dict -}}
{{- if $account.create -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $account.name | default (include "meridian-region.name" .) | quote }}
  {{- include "meridian-region.metadata" . | nindent 2 }}
  {{- with $account.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
{{- else if $account.annotations -}}
{{- fail "serviceAccount.annotations needs serviceAccount.create: annotate an existing account yourself" -}}
{{- end }}
