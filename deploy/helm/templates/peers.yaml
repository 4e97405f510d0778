{{- $name := include "meridian-region.name" . -}}
{{- $peers := list -}}
{{- range until (int .Values.replicas) -}}
{{- $peers = append $peers (printf "%s-%d.%s" $name . (include "meridian-region.peerDomain" $)) -}}
{{- end -}}
# The list is outside the pod template, so that scaling restarts no node.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-peers
  {{- include "meridian-region.metadata" . | nindent 2 }}
data:
  peers: {{ join "," $peers }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  {{- $labels := include "meridian-region.peerServiceLabels" . | fromYaml }}
  {{- include "meridian-region.metadataWithLabels" (list . $labels) | nindent 2 }}
spec:
  clusterIP: None
  # Nodes must find each other in order to become ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "meridian-region.nodeLabels" . | nindent 4 }}
  ports:
    - { name: cluster, port: 9411, targetPort: cluster }
    - { name: ops, port: 9412, targetPort: ops }
