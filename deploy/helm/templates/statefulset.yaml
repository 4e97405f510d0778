{{- $name := include "meridian-region.name" . -}}
{{- /* The lookup finds nothing without access to the cluster, as in helm template and Argo CD. */ -}}
{{- $existing := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $from := dig "spec" "replicas" 0 $existing | int -}}
{{- $to := int .Values.replicas -}}
{{- if and (lt $to $from) (ne $to (int .Values.shrinkTo)) (not .Values.maintenance.args) -}}
{{- fail (printf "replicas is %d, but %s has %d, and stopping voters can cost the quorum: set replicas to %[3]d, or shrink as docs/operations/kubernetes.md#scale shows. If the further pods never joined, or are demoted, pass --set shrinkTo=%[1]d" $to $name $from) -}}
{{- end -}}
{{- /* A ready pod proves that the region exists. The flag then stays, also once every pod has lost its volume. */ -}}
{{- $hasServed := or (dig "status" "readyReplicas" 0 $existing) (contains "\"--join-only\"" (toJson $existing.spec)) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ quote $name }}
  {{- include "meridian-region.metadata" . | nindent 2 }}
spec:
  replicas: {{ empty .Values.maintenance.args | ternary .Values.replicas 0 }}
  serviceName: {{ $name }}-peers
  # No node is ready without the others, so they must start together. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy:
    {{- if eq (toString .Values.updateStrategy) "OnDelete" }}
    type: OnDelete
    rollingUpdate: null
    {{- else }}
    type: RollingUpdate
    rollingUpdate: { partition: 0 }
    {{- end }}
  selector:
    matchLabels:
      {{- include "meridian-region.nodeLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "meridian-region.podLabels" (list . "node") | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "meridian-region.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ include "meridian-region.gracePeriod" . }}
      {{- $selector := dict "matchLabels" (include "meridian-region.nodeLabels" . | fromYaml) }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- range . }}
        - {{ hasKey . "labelSelector" | ternary . (merge (dict "labelSelector" $selector) .) | toJson }}
        {{- end }}
      {{- end }}
      affinity:
        podAntiAffinity:
          {{- $term := dict "labelSelector" $selector "topologyKey" .Values.antiAffinity.topologyKey }}
          {{- if .Values.antiAffinity.required }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - {{ toYaml $term | indent 14 | trim }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                {{- toYaml $term | nindent 16 }}
          {{- end }}
      containers:
        - {{ include "meridian-region.container" . | indent 10 | trim }}
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: PEERS
              valueFrom:
                configMapKeyRef: { name: {{ $name }}-peers, key: peers }
          args:
            - start
            - --address=$(POD_NAME).{{ include "meridian-region.peerDomain" . }}
            - --peers=$(PEERS)
            - --region={{ .Values.region }}
            - --account={{ .Values.account }}
            {{- if .Values.seal.rootKey }}
            - --root-key=/secrets/root.key
            {{- end }}
            - --root-secret=/secrets/root.secret
            - --join-secret=/secrets/join.secret
            {{- if or .Values.regionExists $hasServed }}
            - --join-only
            {{- end }}
          ports:
            - { name: api, containerPort: 9410 }
            - { name: cluster, containerPort: 9411 }
            - { name: ops, containerPort: 9412 }
          # Checking or rebuilding a large state can take minutes.
          startupProbe:
            httpGet: { path: /healthz, port: ops }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 900
          livenessProbe:
            httpGet: { path: /healthz, port: ops }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: ops }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          lifecycle:
            # The node serves until the Service has stopped sending it new connections.
            preStop:
              sleep: { seconds: 5 }
      volumes:
        {{- include "meridian-region.volumes" . | nindent 8 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.storage.size }} }
