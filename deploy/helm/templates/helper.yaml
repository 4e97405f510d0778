{{- if (.Values.helper).enabled -}}
{{- $name := include "meridian-region.name" . -}}
{{- $pod := .Values.helper.pod -}}
apiVersion: v1
kind: Pod
metadata:
  name: {{ $pod | default $name }}-helper
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "meridian-region.podLabels" (list . "helper") | nindent 4 }}
spec:
  {{- $options := dict "root" . "command" (list "sleep" "infinity") "pod" $pod "offsite" false }}
  {{- include "meridian-region.helperPod" $options | nindent 2 }}
  {{- with $pod }}
  # nodeName bypasses the scheduler, so the helper starts beside the running pod. Once that pod is deleted, the
  # anti-affinity keeps its successor from starting for as long as the helper exists.
  nodeName: {{ quote $.Values.helper.host }}
  affinity:
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/os
          labelSelector:
            matchLabels: { statefulset.kubernetes.io/pod-name: {{ quote . }} }
  {{- end }}
{{- end }}
