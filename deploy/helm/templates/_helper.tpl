{{/*
The pod spec that the helper and the offsite CronJob share. It takes a dict:
  root     the root context
  command  the container's command
  pod      the pod whose data volume it mounts, if any
  offsite  whether it is the CronJob's pod, which requires rclone's Secret and cannot write to the backups
*/}}
{{- define "meridian-region.helperPod" -}}
{{- $root := .root -}}
{{- $name := include "meridian-region.name" $root -}}
{{ include "meridian-region.pod" $root }}
terminationGracePeriodSeconds: 1
containers:
  - name: helper
    image: {{ required "helper.image is required" ($root.Values.helper).image | quote }}
    command: {{ toJson .command }}
    workingDir: /
    envFrom: [{ secretRef: { name: {{ $name }}-offsite, optional: {{ not .offsite }} } }]
    # rclone saves what it learns about an SFTP server, and logs errors if it cannot.
    env: [{ name: RCLONE_CONFIG, value: /tmp/rclone.conf }]
    resources: { requests: { cpu: 10m, memory: 64Mi }, limits: { memory: 512Mi } }
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: { drop: [ALL] }
    volumeMounts:
      - { name: data, mountPath: /data }
      - { name: backups, mountPath: /backups, readOnly: {{ .offsite }} }
      - { name: tmp, mountPath: /tmp }
volumes:
  - name: tmp
    emptyDir: {}
  - name: data
    {{- if .pod }}
    persistentVolumeClaim: { claimName: data-{{ .pod }} }
    {{- else }}
    emptyDir: {}
    {{- end }}
  - name: backups
    {{- if $root.Values.backups.enabled }}
    persistentVolumeClaim: { claimName: {{ include "meridian-region.backupClaim" $root | quote }} }
    {{- else }}
    emptyDir: {}
    {{- end }}
{{- end }}
