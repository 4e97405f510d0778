{{- if (.Values.offsite).enabled -}}
{{- /* The prefix has at most 40 characters, so this name is within the 52 that a CronJob may have. */ -}}
{{- $name := print (include "meridian-region.name" .) "-offsite" -}}
{{- /* The defaults are repeated here because helm upgrade --reuse-values keeps those of the previous chart. */ -}}
{{- $offsite := mergeOverwrite (dict "to" "" "schedule" "* * * * *" "maxAgeDays" 29 "timeoutSeconds" 1800) .Values.offsite -}}
{{- if not .Values.backups.enabled -}}
{{- fail "offsite.enabled is set, but there would be no backups to copy: set backups.enabled too" -}}
{{- end -}}
{{- if not .Values.regionExists -}}
{{- fail "offsite.enabled needs regionExists, because a new, empty region would overwrite the offsite revocation list: set both once the region serves" -}}
{{- end -}}
{{- if or (not (regexMatch "^\\w[\\w.-]*:" $offsite.to)) (contains "://" $offsite.to) -}}
{{- fail (printf "offsite.to must be an rclone remote and a path, such as offsite:kms-backups, but is %q" $offsite.to) -}}
{{- end -}}
{{- if not (regexMatch "^(@[a-z]+|\\S+( +\\S+){4})$" $offsite.schedule) -}}
{{- fail (printf "offsite.schedule must be a cron schedule with five fields, such as \"* * * * *\", but is %q" $offsite.schedule) -}}
{{- end -}}
{{- /* Helm cannot take over a CronJob of this name that was created with kubectl. */ -}}
{{- $existing := lookup "batch/v1" "CronJob" .Release.Namespace $name -}}
{{- if and $existing (not (dig "metadata" "labels" "app.kubernetes.io/managed-by" "" $existing)) -}}
{{- fail (printf "the CronJob %s was not created by this chart: keep its Secret, run `kubectl --namespace %s delete cronjob %[1]s`, and upgrade again" $name .Release.Namespace) -}}
{{- end -}}
{{- $copy := list "rclone" "copy" "--update" "--no-traverse" "--max-age" (printf "%dd" (int $offsite.maxAgeDays))
  "--exclude" ".*" "--exclude" "lost+found/" "/backups" $offsite.to -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
  {{- include "meridian-region.metadataWithLabels" (list . (dict "app.kubernetes.io/component" "offsite")) | nindent 2 }}
spec:
  schedule: {{ quote $offsite.schedule }}
  {{- if .Values.maintenance.args }}
  # A restore may have to be repeated from the offsite files, so they stay unchanged until the nodes start.
  suspend: true
  {{- end }}
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  jobTemplate:
    spec:
      # A hung copy would block all later ones. A failed copy needs no retry, because the next one follows.
      activeDeadlineSeconds: {{ int $offsite.timeoutSeconds }}
      backoffLimit: 0
      template:
        metadata:
          # With the chart's name among these labels, the network policy would admit the pod to the cluster port.
          labels:
            {{- $labels := include "meridian-region.podLabels" (list . "offsite") | fromYaml }}
            {{- omit $labels "app.kubernetes.io/name" | toYaml | nindent 12 }}
          {{- with .Values.podAnnotations }}
          annotations: {{ toJson . }}
          {{- end }}
        spec:
          restartPolicy: Never
          {{- include "meridian-region.helperPod" (dict "root" . "command" $copy "offsite" true) | nindent 10 }}
{{- end }}
