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
  {{- include "meridian-region.pod" . | nindent 2 }}
  terminationGracePeriodSeconds: 1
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
  containers:
    - name: helper
      image: {{ required "helper.image is required" .Values.helper.image | quote }}
      command: [sleep, infinity]
      workingDir: /
      envFrom: [{ secretRef: { name: {{ $name }}-offsite, optional: true } }]
      resources: { requests: { cpu: 10m, memory: 64Mi }, limits: { memory: 512Mi } }
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: { drop: [ALL] }
      volumeMounts:
        - { name: data, mountPath: /data }
        - { name: backups, mountPath: /backups }
  volumes:
    - name: data
      {{- if $pod }}
      persistentVolumeClaim: { claimName: data-{{ $pod }} }
      {{- else }}
      emptyDir: {}
      {{- end }}
    - name: backups
      {{- if .Values.backups.enabled }}
      persistentVolumeClaim: { claimName: {{ include "meridian-region.backupClaim" . | quote }} }
      {{- else }}
      emptyDir: {}
      {{- end }}
{{- end }}
