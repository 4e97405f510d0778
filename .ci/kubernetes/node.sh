# shellcheck shell=bash
# These functions run one node with real pods, and the controllers, DNS, Service addresses and volumes that pods need.
# The node enforces neither resource limits nor network policies.
declare ci cluster cgroup_name host_address service_network

# start_node starts the node, and must be called after start_api_server. Afterwards the story itself can resolve and
# reach Services and pods.
# If static_pods names a directory, the kubelet runs the manifests in it.
start_node() {
  local group
  daemon kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 \
    --service-account-private-key-file "$cluster/accounts.key" --root-ca-file "$cluster/certificates/apiserver.crt" \
    --flex-volume-plugin-dir "$cluster/plugins"
  daemon kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0
  start_dns
  ip route add "$service_network" dev bridge0
  configure_node
  group=$(own_cgroup)/$cgroup_name
  mkdir "$group"
  (
    echo "$BASHPID" >"$group/cgroup.procs"
    exec unshare --mount --pid --uts --ipc --cgroup --fork --kill-child --mount-proc "$ci/kubernetes/run" run_node "$cluster"
  ) </dev/null &
  eventually containers version
  load_sandbox_image
  create_volumes
  eventually kubectl wait node/node --for condition=Ready --timeout 5s
  eventually kubectl get serviceaccount default
}

start_dns() {
  cat >"$cluster/Corefile" <<TEXT
. {
  bind $host_address
  kubernetes cluster.local {
    kubeconfig $KUBECONFIG test
  }
}
TEXT
  daemon coredns -conf "$cluster/Corefile"
  printf 'nameserver %s\nsearch cluster.local\noptions ndots:3\n' "$host_address" >"$cluster/resolv.conf"
  mount --bind "$cluster/resolv.conf" /etc/resolv.conf
}

# run_node CLUSTER is the first process of the node's namespaces.
run_node() {
  cluster=$1
  isolate_node
  check_isolation
  daemon containerd --config "$cluster/containerd.toml"
  eventually containers version
  daemon kubelet --config "$cluster/kubelet.yaml" --kubeconfig "$KUBECONFIG" --hostname-override node \
    --node-ip "$host_address"
  # The zeros keep kube-proxy from changing the kernel's connection tracking.
  daemon kube-proxy --kubeconfig "$KUBECONFIG" --hostname-override node --proxy-mode nftables --oom-score-adj 0 \
    --conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
  wait -n || fail "a program of the node exited with code $?: see the logs in $cluster"
}

# The kubelet writes these values to kernel settings of the whole host, unless the settings already show these values.
declare -A kubelet_settings=([vm/overcommit_memory]=1 [kernel/panic]=10 [kernel/panic_on_oops]=1)

# isolate_node makes the host's kernel settings read-only, and hides the directories that the node writes to.
isolate_node() {
  local directory setting
  for directory in /proc/sys/vm /proc/sys/kernel; do
    mount --bind "$directory" "$directory"
    mount -o remount,bind,ro "$directory"
  done
  for setting in "${!kubelet_settings[@]}"; do
    echo "${kubelet_settings[$setting]}" >"$cluster/${setting#*/}"
    mount --bind "$cluster/${setting#*/}" "/proc/sys/$setting"
  done
  mount --bind /dev/null /dev/kmsg
  mount -t sysfs -o ro sysfs /sys
  mount -t cgroup2 cgroup2 /sys/fs/cgroup
  for directory in /run /var/lib /var/log /usr/libexec; do
    mount -t tmpfs -o mode=755 tmpfs "$directory"
  done
  mount --make-rshared / # unshare has made the mounts private, so they are not shared with the host.
}

# check_isolation fails if the kubelet could write to a kernel setting in /proc/sys/vm or /proc/sys/kernel.
check_isolation() {
  local setting writable
  for setting in "${!kubelet_settings[@]}"; do
    [[ $(stat -f -c %T "/proc/sys/$setting") != proc ]] || fail "/proc/sys/$setting is the host's own setting"
  done
  writable=$(find /proc/sys/vm /proc/sys/kernel -type f -writable -exec stat -f -c '%T %n' {} + | sed -n 's/^proc //p')
  [[ -z $writable ]] || fail "the node can change these settings of the host:" "$writable"
  [[ /dev/kmsg -ef /dev/null ]] || fail "the node can reach the host's kernel log"
  grep -qx 0::/ /proc/self/cgroup || fail "the node is not at the root of its own control groups"
}

configure_node() {
  mkdir "$cluster/cni"
  cat >"$cluster/cni/bridge.conflist" <<JSON
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{
  "type": "bridge", "bridge": "bridge0", "isDefaultGateway": true, "hairpinMode": true,
  "ipam": {"type": "host-local", "subnet": "${host_address%.*}.0/24"}
}]}
JSON
  cat >"$cluster/containerd.toml" <<TOML
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"] # It creates /opt/containerd.
[grpc]
address = "$cluster/containerd.sock"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "pause:test"
disable_cgroup = true
disable_apparmor = true
disable_hugetlb_controller = true
restrict_oom_score_adj = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "/usr/lib/cni"
conf_dir = "$cluster/cni"
TOML
  cat >"$cluster/kubelet.yaml" <<YAML
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix://$cluster/containerd.sock
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDomain: cluster.local
clusterDNS: [$host_address]
resolvConf: ""
staticPodPath: "${static_pods:-}"
featureGates: {KubeletInUserNamespace: true}
enforceNodeAllocatable: []
oomScoreAdj: 0
cgroupsPerQOS: false
makeIPTablesUtilChains: false
localStorageCapacityIsolation: false
failSwapOn: false
YAML
}

# containers ARGUMENT... runs ctr on the node's images and containers, as in: containers images import FILE
containers() { ctr --address "$cluster/containerd.sock" --namespace k8s.io "$@"; }

# load_program NAME:TAG FILE loads an image whose only file is a static program.
load_program() { load_image "$1" "/${2##*/}" "$(dirname "$2")" "${2##*/}"; }

# load_image NAME:TAG ENTRYPOINT DIRECTORY PATH loads an image that consists of a path in a directory.
load_image() {
  local image
  image=$(mktemp -d -p "$cluster")
  tar -c -f "$image/layer.tar" -C "$3" "$4"
  jq -n --arg program "$2" --arg arch "$(go env GOARCH)" \
    --arg layer "sha256:$(sha256sum <"$image/layer.tar" | cut -d ' ' -f 1)" \
    '{os: "linux", architecture: $arch, config: {Entrypoint: [$program]}, rootfs: {type: "layers", diff_ids: [$layer]}}' \
    >"$image/config.json"
  jq -n --arg name "$1" '[{Config: "config.json", RepoTags: [$name], Layers: ["layer.tar"]}]' >"$image/manifest.json"
  tar -c -C "$image" manifest.json config.json layer.tar | containers images import - >/dev/null
}

load_sandbox_image() {
  CGO_ENABLED=0 go build -C "$ci/kubernetes/pause" -o "$cluster/pause" .
  load_program pause:test "$cluster/pause"
}

# create_volumes offers empty volumes in the default storage class, and ReadWriteMany volumes in the class "shared".
# A volume is used only once. Like a new file system, it belongs to root and contains lost+found.
create_volumes() {
  local number
  {
    cat <<YAML
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
YAML
    for number in {1..32}; do
      volume "local-$number" local ReadWriteOnce
    done
    for number in {1..3}; do
      volume "shared-$number" shared ReadWriteMany
    done
  } | kubectl create -f - >/dev/null
}

# volume NAME CLASS MODE creates the directory of a volume, and prints its manifest.
volume() {
  install -d -m 0700 "$cluster/volumes/$1/lost+found"
  cat <<YAML
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: $1}
spec:
  storageClassName: $2
  accessModes: [$3]
  capacity: {storage: 100Gi}
  local: {path: "$cluster/volumes/$1"}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/os, operator: Exists}]}]}}
YAML
}
