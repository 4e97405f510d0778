{{- /*
A new root key cannot unseal an existing region. The chart therefore generates secrets only without regionExists, and if it
sees that the cluster has neither the Secret nor a data volume of this release. The Secret is also immutable, and outlives
the release.
*/ -}}
{{- if not .Values.existingSecret -}}
{{- $name := include "meridian-region.name" . -}}
{{- if not .Values.seal.rootKey -}}
{{- fail "the generated Secret contains root.key: with seal.rootKey=false, create a Secret without it and set existingSecret" -}}
{{- end -}}

{{- /* With a connection to the cluster, a lookup without a name returns a list object, even if it has no items. */ -}}
{{- $claims := lookup "v1" "PersistentVolumeClaim" .Release.Namespace "" -}}
{{- if not $claims -}}
{{- fail "without access to the cluster (helm template, Argo CD), each rendering would generate a new root key: create the Secret yourself and set existingSecret, as docs/operations/kubernetes.md shows" -}}
{{- end -}}

{{- $data := (lookup "v1" "Secret" .Release.Namespace $name).data -}}
{{- if not $data -}}
{{- $used := or .Release.IsUpgrade .Values.regionExists -}}
{{- range $claims.items -}}
{{- $used = or $used (regexMatch (printf "^data-%s-[0-9]+$" $name) .metadata.name) -}}
{{- end -}}
{{- if $used -}}
{{- fail (printf "the Secret %s is missing, and a new root key cannot unseal the existing region: create a Secret from your offline copy and set existingSecret" $name) -}}
{{- end -}}
{{- if not (kindIs "bool" .Values.backups.enabled) -}}
{{- fail "a new region must set backups.enabled. With true, the nodes write backups to a shared volume, which needs a ReadWriteMany storage class (backups.className) or claim (backups.existingClaim). With false, losing the data volumes loses every key, unless you save backups yourself. See docs/operations/kubernetes.md" -}}
{{- end -}}

{{- /* docs/contributing/formats.md describes the root key file. */ -}}
{{- $key := randBytes 32 -}}
{{- $id := print "meridian/root-key/fingerprint/1" (b64dec $key) | sha256sum | trunc 32 -}}
{{- $data = dict "root.key" (printf "meridian-root-key: 1\nid: %s\nkey: %s\n" $id $key | b64enc) -}}
{{- $_ := set $data "root.secret" (randAlphaNum 40 | b64enc) -}}
{{- $_ = set $data "join.secret" (randBytes 32 | b64enc) -}}
{{- end -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ quote $name }}
  {{- include "meridian-region.metadata" . | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
immutable: true
data:
  {{- toYaml $data | nindent 2 }}
{{- end }}
