{{- $name := include "meridian.name" . -}}
{{- $peers := list -}}
{{- range until (int .Values.replicas) -}}
{{- $peers = append $peers (printf "%s-%d.%s" $name . (include "meridian.peerDomain" $)) -}}
{{- end -}}
# The list is outside the pod template, so that scaling restarts no node.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-peers
  {{- include "meridian.metadata" . | nindent 2 }}
data:
  peers: {{ join "," $peers }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  {{- include "meridian.metadata" . | nindent 2 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  # Nodes must find each other in order to become ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "meridian.nodeLabels" . | nindent 4 }}
  ports:
    - { name: cluster, port: 9411, targetPort: cluster }
    - { name: ops, port: 9412, targetPort: ops }
