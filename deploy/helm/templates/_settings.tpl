{{/* The server's settings as a JSON object of strings by path: those of the chart, and those of the value "settings". */}}
{{- define "meridian-region.settings" -}}
{{- $own := dict -}}
{{- $types := .Files.Get "files/settings.yaml" | fromYaml -}}
{{- include "meridian-region.flatten" (dict "from" .Values.settings "prefix" "" "into" $own "types" $types) -}}
{{- range $path, $_ := $own -}}
{{- if regexMatch `^(node|region|backups)\.|^seal\.(path|node_key)$|^cluster\.(peers|join_secret)$|^listen\.(names|(api|cluster|ops)\.address|cluster\.advertise)$` $path -}}
{{- fail (printf "settings cannot contain %s, which the chart sets: see values.yaml" $path) -}}
{{- end -}}
{{- end -}}
{{- if and .Values.service.advertise (hasKey $own "listen.api.advertise") -}}
{{- fail "service.advertise and listen.api.advertise in settings are the same setting: remove one" -}}
{{- end -}}

{{- $name := include "meridian-region.name" . -}}
{{- $host := include "meridian-region.host" . -}}
{{- $short := print $name "." .Release.Namespace -}}
{{- $names := concat (list $name $short (print $short ".svc") $host) .Values.service.names -}}
{{- $settings := dict "listen.ops.address" ":9412" "listen.names" (join "," $names) -}}
{{- $advertise := .Values.service.advertise | default $host -}}
{{- $port := regexFind ":[0-9]+$" $advertise -}}
{{- if not $port -}}
{{- $advertise = printf "%s:%d" $advertise (int .Values.service.port) -}}
{{- else if gt (trimPrefix ":" $port | atoi) 65535 -}}
{{- fail (printf "the port of service.advertise, %s, must be at most 65535" $advertise) -}}
{{- end -}}
{{- $_ := set $settings "listen.api.advertise" $advertise -}}
{{- if .Values.backups.enabled -}}
{{- $_ = set $settings "backups.to" "/backups" -}}
{{- $_ = set $settings "backups.every" .Values.backups.every -}}
{{- $_ = set $settings "backups.keep" (toJson .Values.backups.keep) -}}
{{- else -}}
{{- /* By default, a new node would write backups to its own data volume, with which they would be lost. */ -}}
{{- $_ = set $settings "backups.to" "" -}}
{{- end -}}
{{- range $path, $text := $own -}}
{{- $_ = set $settings $path $text -}}
{{- end -}}
{{- toJson $settings -}}
{{- end }}

{{/* Copies the settings of the map .from, whose keys may be nested or dotted, to .into as strings by path. */}}
{{- define "meridian-region.flatten" -}}
{{- range $key, $value := .from -}}
  {{- $path := print $.prefix $key -}}
  {{- if kindIs "invalid" $value -}}
    {{- /* As in the server's own file, null sets nothing. */ -}}
  {{- else if hasKey $.into $path -}}
    {{- fail (printf "settings contains %s twice, nested and with dots: remove one" $path) -}}
  {{- else if hasKey $.types $path -}}
    {{- $setting := dict "path" $path "value" $value -}}
    {{- $_ := set $.into $path (include (print "meridian-region.format." (get $.types $path)) $setting) -}}
  {{- else if kindIs "map" $value -}}
    {{- include "meridian-region.flatten" (dict "from" $value "prefix" (print $path ".") "into" $.into "types" $.types) -}}
  {{- else -}}
    {{- fail (printf "settings contains %s, which is not a setting: see docs/reference/configuration.md" $path) -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{/*
There is one format for each type in files/settings.yaml. It prints .value as the server reads it, or rejects it.
Helm has already read an unquoted on or no as a boolean, and 010 or 1.10 as a number, and has dropped the spelling.
*/}}

{{- define "meridian-region.reject" -}}
{{- $setting := first . -}}
{{- fail (printf "the setting %s must be %s, but Helm reads %s" $setting.path (last .) (toJson $setting.value)) -}}
{{- end }}

{{- define "meridian-region.format.boolean" -}}
{{- $text := toString .value | lower -}}
{{- if has $text (list "true" "on" "yes" "y") -}}
true
{{- else if has $text (list "false" "off" "no" "n") -}}
false
{{- else -}}
{{- include "meridian-region.reject" (list . "on, off, true or false") -}}
{{- end -}}
{{- end }}

{{/* An empty export.keys is neither on nor off: it allows export to the region's partner alone. */}}
{{- define "meridian-region.format.switch" -}}
{{- if not (and (eq .path "export.keys") (eq (toString .value) "")) -}}
{{- eq (include "meridian-region.format.boolean" .) "true" | ternary "on" "off" -}}
{{- end -}}
{{- end }}

{{/* Helm keeps numbers as floats, which are exact up to 15 digits, and prints a million as 1e+06. */}}
{{- define "meridian-region.format.integer" -}}
{{- $text := toString .value | replace "_" "" -}}
{{- $digits := float64 $text | toJson -}}
{{- if not (and (regexMatch `^-?[0-9]+(\.[0-9]+)?([eE]\+?[0-9]{1,2})?$` $text) (regexMatch "^-?[0-9]{1,15}$" $digits)) -}}
{{- include "meridian-region.reject" (list . "a whole number of at most 15 digits") -}}
{{- end -}}
{{- $digits -}}
{{- end }}

{{- define "meridian-region.format.duration" -}}
{{- if not (regexMatch `^(0|[0-9]+d|([0-9]*\.?[0-9]+(ns|us|µs|ms|s|m|h))+)$` (toString .value)) -}}
{{- include "meridian-region.reject" (list . "a duration with a unit, such as 30s") -}}
{{- end -}}
{{- .value -}}
{{- end }}

{{- define "meridian-region.format.size" -}}
{{- if not (regexMatch `^(0|[0-9]+ *([KMGT]i?|k)?B)$` (toString .value)) -}}
{{- include "meridian-region.reject" (list . "a size with a unit, such as 64MiB") -}}
{{- end -}}
{{- .value -}}
{{- end }}

{{- define "meridian-region.format.string" -}}
{{- if not (kindIs "string" .value) -}}
{{- include "meridian-region.reject" (list . "text in quotes (or from --set-string)") -}}
{{- end -}}
{{- .value -}}
{{- end }}

{{- define "meridian-region.format.list" -}}
{{- include "meridian-region.formatCollection" (list . "slice" "a list") -}}
{{- end }}

{{- define "meridian-region.format.map" -}}
{{- include "meridian-region.formatCollection" (list . "map" "a map") -}}
{{- end }}

{{/* Formats a list or map, from the list: setting, Go's kind, its name. A string is in the server's syntax already. */}}
{{- define "meridian-region.formatCollection" -}}
{{- $setting := first . -}}
{{- if kindIs "string" $setting.value -}}
  {{- $setting.value -}}
{{- else if kindIs (index . 1) $setting.value -}}
  {{- include "meridian-region.requireStrings" $setting -}}
  {{- toJson $setting.value -}}
{{- else -}}
  {{- include "meridian-region.reject" (list $setting (last .)) -}}
{{- end -}}
{{- end }}

{{- define "meridian-region.requireStrings" -}}
{{- if or (kindIs "slice" .value) (kindIs "map" .value) -}}
  {{- range $key, $item := .value -}}
    {{- include "meridian-region.requireStrings" (dict "path" (printf "%s[%v]" $.path $key) "value" $item) -}}
  {{- end -}}
{{- else -}}
  {{- $_ := include "meridian-region.format.string" . -}}
{{- end -}}
{{- end }}

{{/* The seconds that a pod gets to stop: the preStop delay of 5, twice shutdown.grace, and a margin of 10. */}}
{{- define "meridian-region.gracePeriod" -}}
{{- $grace := get (include "meridian-region.settings" . | fromJson) "shutdown.grace" | default "10s" -}}
{{- /* Templates can parse a duration only by adding it to a date. */ -}}
{{- $start := toDate "2006-01-02" "2000-01-01" -}}
{{- $end := $start | mustDateModify $grace | mustDateModify $grace -}}
{{- add 15 (sub (unixEpoch $end) (unixEpoch $start)) -}}
{{- end }}
