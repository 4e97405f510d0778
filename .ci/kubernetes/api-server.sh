# shellcheck shell=bash
# These functions run etcd and the API server, which need neither a node nor a container runtime.
declare cluster # the directory for the cluster's files and logs
host_address=10.10.0.1
service_network=10.20.0.0/24

# start_api_server [FLAG...] starts the API server with additional flags, and points kubectl and helm to it.
# After stop_api_server, it starts the server again with the same data.
start_api_server() {
  [[ -e $cluster/kubeconfig ]] || prepare_api_server
  daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir "$cluster/certificates" \
    --advertise-address "$host_address" --service-cluster-ip-range "$service_network" \
    --token-auth-file "$cluster/tokens.csv" --authorization-mode RBAC \
    --service-account-issuer https://kubernetes.default.svc \
    --service-account-key-file "$cluster/accounts.key" --service-account-signing-key-file "$cluster/accounts.key" \
    --kubelet-preferred-address-types InternalIP "$@"
  api_server=$!
  eventually kubectl get --raw /readyz
}

stop_api_server() {
  kill "$api_server"
  wait "$api_server"
}

# prepare_api_server starts etcd, and writes the credentials of the administrator, which all components share.
prepare_api_server() {
  local token
  daemon etcd --data-dir "$cluster/etcd"
  openssl genrsa -out "$cluster/accounts.key" 2048
  token=$(openssl rand -hex 16)
  echo "$token,admin,admin,system:masters" >"$cluster/tokens.csv"
  export KUBECONFIG=$cluster/kubeconfig KUBECACHEDIR=$cluster/cache
  export HELM_CACHE_HOME=$cluster/helm HELM_CONFIG_HOME=$cluster/helm HELM_DATA_HOME=$cluster/helm
  install -m 0600 /dev/stdin "$KUBECONFIG" <<YAML
apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: admin}}]
users: [{name: admin, user: {token: "$token"}}]
clusters:
  - name: test
    cluster: {server: "https://$host_address:6443", certificate-authority: "$cluster/certificates/apiserver.crt"}
YAML
}
