{{- if .Values.maintenance.args -}}
{{- $name := include "meridian-region.name" . -}}
{{- $pod := printf "%s-%d" $name (int .Values.maintenance.ordinal) -}}
{{- if ge (int .Values.maintenance.ordinal) (int .Values.replicas) -}}
{{- fail (printf "there is no pod %s: maintenance.ordinal must be less than replicas" $pod) -}}
{{- end -}}
apiVersion: batch/v1
kind: Job
metadata:
  # A Job cannot be changed, so each revision gets a new one. Under Argo CD the revision is always 1, and only the
  # values or the chart's version differ.
  {{- $inputs := list .Release.Revision .Chart.Version (omit .Values "global") }}
  name: {{ $name }}-maintenance-{{ toJson $inputs | sha256sum | trunc 8 }}
  {{- include "meridian-region.metadataWithLabels" (list . (dict "app.kubernetes.io/component" "maintenance")) | nindent 2 }}
spec:
  backoffLimit: 0
  template:
    metadata:
      labels:
        {{- include "meridian-region.podLabels" (list . "maintenance") | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "meridian-region.pod" . | nindent 6 }}
      restartPolicy: Never
      hostname: {{ $pod }}
      # All Linux hosts form one topology domain, so the Job and the nodes never run at the same time.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/os
              labelSelector:
                matchLabels:
                  {{- include "meridian-region.nodeLabels" . | nindent 18 }}
      containers:
        - {{ include "meridian-region.container" . | indent 10 | trim }}
            - { name: ADDRESS, value: {{ $pod }}.{{ include "meridian-region.peerDomain" . }} }
          args: {{ toJson .Values.maintenance.args }}
      volumes:
        - name: data
          persistentVolumeClaim: { claimName: data-{{ $pod }} }
        {{- include "meridian-region.volumes" . | nindent 8 }}
{{- end }}
