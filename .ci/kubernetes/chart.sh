# shellcheck shell=bash
# This file starts Kubernetes for the stories of the Helm chart, and has their functions. It needs the image in dist, and
# the programs meridian, load (hosts/load), busybox and rclone in PATH.
declare -g ci cluster host_address
root=$(dirname "$ci")
service=https://meridian.meridian.svc.cluster.local:9410
export REGISTRY=localhost VERSION
VERSION=$(<"$root/cmd/meridian/internal/cli/process/VERSION")

step() { echo "== $1 (at $SECONDS s)"; }

# block NAME [PAGE] prints a block of the three Kubernetes pages, or of another page in docs.
block() {
  if (($# > 1)); then
    "$ci/docs/blocks" "$root/docs/$2" "$1"
  else
    cat "$root"/docs/operations/kubernetes*.md | "$ci/docs/blocks" - "$1"
  fi
}

# run_block NAME [PAGE] runs the commands that block prints.
run_block() {
  local commands
  commands=$(block "$@") || return
  bash -euo pipefail -c "$commands"
}

# fails_with TEXT COMMAND... requires a command to fail, and its output to contain TEXT.
fails_with() {
  local output
  if output=$("${@:2}" 2>&1); then
    fail "this command should fail: ${*:2}" "$output"
  fi
  [[ $output == *"$1"* ]] || fail "${*:2}: the error lacks '$1':" "$output"
}

# check_equal SUBJECT GOT WANT fails unless the two values are equal.
check_equal() {
  [[ $2 != "$3" ]] || return 0
  echo "$1: got '$2', want '$3'" >&2
  return 1
}

# pod_uids [POD...] prints the UIDs of these pods, or of all pods.
pod_uids() { kubectl get pods "$@" --no-headers --output custom-columns=:metadata.uid; }

secret_digest() { kubectl get secret meridian -o 'jsonpath={.metadata.uid} {.data}' | sha256sum; }

# client ARGUMENT... runs the CLI as the root user, through the Service.
client() {
  MERIDIAN_ENDPOINT=$service MERIDIAN_CA_FILE=ca.crt ALIBABA_CLOUD_ACCESS_KEY_ID=root \
    meridian "$@" --access-key-secret-file root.secret
}

# write_once creates a key and encrypts under it. It adds each acknowledged result to a file in the format of load.
write_once() {
  local key ciphertext digest
  key=$(client key create --quiet) || return
  echo "{\"key\": \"$key\"}" >>acknowledged
  ciphertext=$(client encrypt "$key" "$key") || return
  digest=$(printf %s "$key" | base64 | tr -d '\n' | sha256sum)
  echo "{\"id\": \"${digest%% *}\", \"ciphertext\": \"$ciphertext\"}" >>acknowledged
}

# start_writer keeps calling write_once in the background, and records each failed call in the file failures.
start_writer() {
  touch writing acknowledged
  while [[ -e writing ]]; do
    write_once 2>writer.log || echo "at $SECONDS s: $(<writer.log)" >>failures
    sleep 0.3
  done &
  writer=$!
}

stop_writer() {
  rm writing
  wait "$writer"
}

has_more_results_than() { (($(wc -l <acknowledged) > $1)); }

# check_writer_never_failed requires that no call of the writer has failed since the last end_outage.
check_writer_never_failed() { [[ ! -e failures ]] || fail "calls failed although the region had quorum:" "$(<failures)"; }

# end_outage forgets the calls that failed while the region was meant to be down.
end_outage() { rm -f failures; }

# watch_restarts records the restart count of every pod at every change, including pods that are deleted later.
watch_restarts() {
  kubectl get pods --watch -o 'jsonpath={.metadata.name} {.status.containerStatuses[*].restartCount}{"\n"}' >>restarts &
  watcher=$!
}

check_restarts() {
  kill -0 "$watcher" || fail "the watch of the pods has ended"
  grep -q '^meridian-0 0$' restarts || fail "the watch of the pods reports no restart counts"
  ! grep ' [1-9]' restarts || fail "a container was restarted"
}

# has_voters NODE... requires that the region consists of exactly these nodes, and that all of them vote.
has_voters() {
  local members
  members=$(kubectl exec meridian-0 -- meridian cluster status -o json |
    jq -r '[.nodes[] | if .role | IN("leader", "voter") then .id else "\(.id)(\(.role))" end] | sort | join(" ")')
  check_equal voters "$members" "$*"
}

# await_healthy NODE... waits until exactly these nodes vote and the writer succeeds. Then every node must have every
# acknowledged key and decrypt every ciphertext, and no container may have restarted. A node that replaces a lost one
# gets a suffix: meridian-0-2 is the second node in the pod meridian-0.
await_healthy() {
  local node endpoints=()
  eventually has_voters "$@"
  eventually kubectl wait statefulset/meridian --for "jsonpath={.status.readyReplicas}=$#" --timeout 5s
  eventually kubectl exec meridian-0 -- meridian status --check
  eventually has_more_results_than "$(($(wc -l <acknowledged) + 4))"
  for ((node = 0; node < $#; node++)); do
    endpoints+=("https://meridian-$node.meridian-peers.meridian.svc.cluster.local:9410")
  done
  cp acknowledged checked
  load check checked "${endpoints[@]}"
  check_restarts
}

evict() {
  jq -n --arg pod "$1" '{apiVersion: "policy/v1", kind: "Eviction", metadata: {name: $pod}}' |
    kubectl create --raw "/api/v1/namespaces/meridian/pods/$1/eviction" -f -
}

uninstall() {
  helm uninstall meridian
  kubectl wait --for delete pod/meridian-{0,1,2} --timeout 2m
}

# are_gone UIDS succeeds if no pod has one of these UIDs.
are_gone() {
  local present
  present=$(pod_uids) && ! grep -F "$1" <<<"$present"
}

# delete_pods POD... deletes pods and waits until they are gone. kubectl's own wait watches only the name, so it can
# miss the deletion and wait for days if the StatefulSet replaces the pod at once.
delete_pods() {
  local uids
  uids=$(pod_uids "$@")
  kubectl delete pod "$@" --wait=false
  eventually are_gone "$uids"
}

# lose_volumes POD... deletes pods together with their data.
lose_volumes() {
  kubectl delete pvc "${@/#/data-}" --wait=false
  delete_pods "$@"
}

# backed_up succeeds once the newest scheduled backup has every key version.
backed_up() {
  kubectl get --raw /api/v1/namespaces/meridian/pods/meridian-0:9412/proxy/status |
    jq -e '[.. | .backups? | objects] | length > 0 and all(.newest.file and (.unbacked_versions | not))'
}

# refuses_to_bootstrap succeeds once the first pod advises a restore, instead of creating an empty region.
refuses_to_bootstrap() { kubectl logs meridian-0 | grep 'backup restore'; }

# newest_backup prints the backup that such a pod names.
newest_backup() { refuses_to_bootstrap | grep -o '/backups/[^ ]*\.backup' | tail -n 1; }

# restore BACKUP [OPTION...] runs the page's block with further options.
restore() { BACKUP=$1 bash -euo pipefail -c "$(block restore) \"\$@\"" restore "${@:2}" </dev/null; }

claims() { kubectl get pvc --no-headers --output custom-columns=:metadata.uid,:metadata.deletionTimestamp; }

is_blocked_by_anti_affinity() { kubectl get pod "$1" -o 'jsonpath={.status.conditions[*].message}' | grep anti-affinity; }

describe_failure() {
  local status=$? pod
  ((status != 0)) || return 0
  set +e
  trap - ERR
  kubectl get pods,pvc
  kubectl get events --field-selector type=Warning | tail -n 15
  for pod in $(kubectl get pods -o name); do
    echo "-- $pod"
    kubectl logs "$pod" --tail 15
  done
}

# load_helper_image builds a stand-in for the helper pod's image from busybox and rclone, and loads it under that
# image's name.
load_helper_image() {
  local files=$cluster/helper program
  install -D -t "$files/bin" "$(command -v busybox)" "$(command -v rclone)"
  for program in sh sleep tar gzip touch ls test head tr; do
    ln -s busybox "$files/bin/$program"
  done
  ldd "$files/bin/rclone" | grep -o '/[^ ]*' | xargs cp --parents -t "$files"
  load_image "$(sed -n 's/^  image: //p' "$root/deploy/helm/values.yaml")" /bin/sh "$files" .
}

# serve_offsite serves the directory offsite over SFTP, and writes rclone's variables for it to offsite.env.
serve_offsite() {
  mkdir offsite
  daemon rclone serve sftp offsite --addr "$host_address:2022" --user kms --pass kms --dir-cache-time 0
  printf 'RCLONE_CONFIG_OFFSITE_%s\n' TYPE=sftp "HOST=$host_address" PORT=2022 USER=kms "PASS=$(rclone obscure kms)" >offsite.env
  eventually bash -c ": </dev/tcp/$host_address/2022"
}

# add_context NAME NAMESPACE adds a kubectl context, which stands for another cluster.
add_context() { kubectl config set-context "$1" --namespace "$2" --cluster test --user admin; }

# write_small_values writes the page's values for a cluster of one small host.
write_small_values() {
  run_block values
  echo 'antiAffinity: {required: false}' >>values.yaml
  echo 'resources: {requests: {cpu: 10m}}' >>values.yaml
}

step "start Kubernetes"
start_api_server
start_node
trap describe_failure EXIT
containers images import dist/*.image.tar
image=$(containers images list --quiet | grep "meridian:$VERSION")
containers images tag "$image" "$REGISTRY/meridian:$VERSION" "$REGISTRY/meridian:next"
load_helper_image
export HOME=$PWD/home
mkdir -p "$HOME/checkout/deploy"
cp -r "$root"/deploy/{helm,kubernetes} "$HOME/checkout/deploy"
cd "$HOME/checkout" || exit
for name in directory helper import-ca; do
  eval "$(block "$name")"
done
export -f helper import_ca
