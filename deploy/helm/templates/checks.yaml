{{- /* This file renders no object. It rejects values that would otherwise be ignored, or would replace the region. */ -}}
{{- if eq (toString .Values.enabled) "false" -}}
{{- fail "enabled is false, but only a parent chart can act on it: add condition: NAME.enabled to the dependency in its Chart.yaml" -}}
{{- end -}}
{{- if and .Values.backups.existingClaim (not .Values.backups.enabled) -}}
{{- fail "backups.existingClaim is set, but there would be no backups: set backups.enabled too" -}}
{{- end -}}

{{- /* A region may run without its alias. Under a new name, its pods would get empty volumes and form another region. */ -}}
{{- if and (ne .Chart.Name "meridian") (not .Values.nameOverride) -}}
{{- $name := include "meridian-region.plainName" . -}}
{{- $existing := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- if contains (printf "\"--region=%s\"" .Values.region) (toJson $existing) -}}
{{- fail (printf "the region %s already runs as the StatefulSet %s: set nameOverride to meridian to keep that name" .Values.region $name) -}}
{{- end -}}
{{- end -}}
