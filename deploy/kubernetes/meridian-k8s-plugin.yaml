# A static pod that encrypts the Secrets of the Kubernetes API server on its host. It needs nothing from the API server,
# which cannot start without it. docs/guides/kubernetes-secrets.md describes the setup, and fills in the image.
apiVersion: v1
kind: Pod
metadata:
  name: meridian-k8s-plugin
  namespace: kube-system
  labels: {app.kubernetes.io/name: meridian-k8s-plugin, tier: control-plane}
spec:
  hostNetwork: true # The pod network needs the API server.
  priorityClassName: system-node-critical
  priority: 2000001000 # The kubelet does not look up the class of a static pod.
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: plugin
      image: IMAGE
      imagePullPolicy: IfNotPresent
      args:
        - k8s-plugin
        - alias/kubernetes
        - --regions=/etc/meridian-k8s-plugin/region.json
        - --ops-address=127.0.0.1:9419
      env:
        - {name: GOTRACEBACK, value: none} # The arguments in a stack trace may contain a seed.
      resources:
        requests: {cpu: 10m, memory: 64Mi}
      # This probe does not call the region, because restarting the plugin would not end an outage.
      livenessProbe:
        httpGet: {host: 127.0.0.1, port: 9419, path: /healthz}
        timeoutSeconds: 5
        failureThreshold: 6
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: credentials, mountPath: /etc/meridian-k8s-plugin, readOnly: true}
        - {name: socket, mountPath: /var/lib/meridian-k8s-plugin}
  volumes:
    - name: credentials
      hostPath: {path: /etc/meridian-k8s-plugin, type: Directory}
    - name: socket
      hostPath: {path: /var/lib/meridian-k8s-plugin, type: Directory}
