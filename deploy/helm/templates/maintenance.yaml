{{- if .Values.maintenance.args -}}
{{- $name := include "meridian.name" . -}}
{{- $pod := printf "%s-%d" $name (int .Values.maintenance.ordinal) -}}
{{- if ge (int .Values.maintenance.ordinal) (int .Values.replicas) -}}
{{- fail (printf "there is no pod %s: maintenance.ordinal must be less than replicas" $pod) -}}
{{- end -}}
apiVersion: batch/v1
kind: Job
metadata:
  # A Job cannot be changed, so each revision of the release gets a new one.
  name: {{ $name }}-maintenance-{{ .Release.Revision }}
  {{- include "meridian.metadata" . | nindent 2 }}
spec:
  backoffLimit: 0
  template:
    metadata:
      labels:
        {{- include "meridian.releaseLabels" . | nindent 8 }}
        app.kubernetes.io/component: maintenance
    spec:
      {{- include "meridian.pod" . | nindent 6 }}
      restartPolicy: Never
      hostname: {{ $pod }}
      # All Linux hosts form one topology domain, so the Job and the nodes never run at the same time.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/os
              labelSelector:
                matchLabels:
                  {{- include "meridian.nodeLabels" . | nindent 18 }}
      containers:
        - {{ include "meridian.container" . | indent 10 | trim }}
            - { name: ADDRESS, value: {{ $pod }}.{{ include "meridian.peerDomain" . }} }
          args: {{ toJson .Values.maintenance.args }}
      volumes:
        - name: data
          persistentVolumeClaim: { claimName: data-{{ $pod }} }
        {{- include "meridian.volumes" . | nindent 8 }}
{{- end }}
