# shellcheck shell=bash
# The stories share these functions, which run the commands of a page, generate load, and check the results.
declare ci root folder built
declare -A address
loads=0
init_flags=

# make_operator prepares the operator's trusted machine. It gets a checkout in its home directory, and an entry in
# /etc/hosts for the DNS name that all nodes share.
make_operator() {
  GOMODCACHE=$(go env GOMODCACHE) GOCACHE=$(go env GOCACHE) GOFLAGS=$(go env GOFLAGS)
  export GOMODCACHE GOCACHE GOFLAGS GOPROXY=off HOME=$folder/home PATH=$PATH:$built
  mkdir -p "$HOME/region"
  ln -s "$root" "$HOME/meridian"
  { cat /etc/hosts && echo "10.0.1.12 kms.example.internal"; } >"$folder/etc-hosts"
  mount --bind "$folder/etc-hosts" /etc/hosts
  cd "$HOME/region" || return
  cp "$built/meridian" . # The page's go build then finds the binary up to date.
}

step() { printf -- '-- %3d s  %s\n' "$SECONDS" "$*"; }

fail() {
  printf '%s\n' "$@" >&2
  return 1
}

# run_block PAGE NAME runs the page's blocks of that name on the operator's machine. Each call starts a new shell, which
# inherits the exported variables, the arrays and the functions of the previous call through the file named shell.
run_block() {
  step "$1: $2"
  {
    [[ ! -e shell ]] || echo "source ./shell"
    echo "set -x"
    "$ci/docs/blocks" "$root/$1" "$2"
    # shellcheck disable=SC2016 # The new shell expands it. The shell's own arrays have names in upper case.
    echo 'set +x; declare -p checkout ${leaked:+leaked} $(compgen -A arrayvar | grep "^[a-z]") >shell; export -p >>shell; declare -f >>shell'
  } >"$folder/$2.sh"
  timeout --foreground 5m bash -euo pipefail "$folder/$2.sh" >"$folder/$2.log" 2>&1 || fail "$(<"$folder/$2.log")"
}

# run_block_on_hosts PAGE NAME [HOST] runs each line of a block on the host that its comment "# on HOST" names. With
# HOST, it runs only the lines of that host. It replaces the word TOKEN with the join token that a command printed most
# recently. A line that ends in a backslash continues on the next one. Each meridian init also gets $init_flags, and
# each meridian join gets $join_flags. The hosts get the variables LOST, NODE and STOLEN, which the reader sets.
run_block_on_hosts() {
  local block line name said count=0 where='# on ([a-z]+-[0-9])(; keeps running)?$' printed='meridian join ([^[:space:]]{40,})'
  step "$1: ${*:2}"
  block=$("$ci/docs/blocks" "$root/$1" "$2")
  block=${block//$'\\\n'/}
  while read -r line; do
    [[ $line =~ $where ]] || fail "this line lacks the comment that names its host: $line" || return
    name=${BASH_REMATCH[1]} line=${line/TOKEN/${token:-}}
    line=${line/#meridian init /meridian init $init_flags }
    line=${line/#meridian join /meridian join ${join_flags:-} }
    line="LOST=${LOST:-} NODE=${NODE:-} STOLEN=${STOLEN:-}; $line"
    [[ $name == "${3:-$name}" ]] || continue
    count=$((count + 1)) said=$folder/$2-$name-$count.log
    if [[ -n ${BASH_REMATCH[2]} ]]; then
      ssh -n "${login:-root}@${address[$name]}" "$line" >"$said" 2>&1 &
      eventually prints '*@(meridian join |has caught up)*' cat "$said" || return
    else
      on "$name" "$line" >"$said" 2>&1 || fail "$(<"$said")" || return
    fi
    [[ ! $(<"$said") =~ $printed ]] || token=${BASH_REMATCH[1]}
  done <<<"$block"
  ((count > 0))
}

# add_aws_api enables the AWS API in all regions that are created afterwards, with the flag that
# docs/operations/production.md gives.
add_aws_api() { init_flags=$("$ci/docs/blocks" "$root/docs/operations/production.md" aws-flag); }

# start_hosts_with_binary NAME... starts hosts and copies the binary to them, without configuring a node.
start_hosts_with_binary() {
  local name
  start_hosts "$@"
  for name; do
    scp meridian "root@${address[$name]}:/usr/local/bin/"
  done
}

# create_region PAGE creates a region on hz-1, hz-2 and hz-3 with the page's block "form", and checks it. The first node
# is already under load while the other two join.
create_region() {
  start_hosts hz-1 hz-2 hz-3
  run_block docs/operations/install.md binary
  run_block_on_hosts "$1" form hz-1
  run_block docs/operations/production.md keep
  load_on hz-1
  run_block_on_hosts "$1" form hz-2
  run_block_on_hosts "$1" form hz-3
  load_on hz-1 hz-2 hz-3
  prints hello on hz-2 "echo $(<"$folder/form-hz-3-2.log") | meridian decrypt"
  await_voters hz-1 hz-2 hz-3
  check_unprivileged meridian hz-1 hz-2 hz-3
}

# create_trusting_region HOST creates a one-node region on a host, and makes it trust the region of hz-1.
create_trusting_region() {
  on "$1" "meridian init --address ${address[$1]} --region cn-shanghai-self --quiet" >/dev/null
  on hz-1 "meridian region describe --with-access-key" | ssh "root@${address[$1]}" "meridian region trust - --create-user --quiet" >/dev/null
}

# The following functions control the load. It uses the copies of ca.crt and root.secret from the start of the story.

# endpoints HOST... prints one line of URLs for each client. An argument HOST,HOST is one client that knows both hosts.
endpoints() {
  local names name
  for names; do
    for name in ${names//,/ }; do
      echo "https://${address[$name]}:9410"
    done | paste -sd,
  done
}

# load_on [HOST...] starts load on these hosts, and then stops the previous load. It fails if a call of the previous
# load has failed. Without arguments it only stops the load. The load records its results in acknowledged.jsonl.
load_on() {
  local before=${load:-} nodes begun=$folder/load-$((++loads))
  load=
  if (($#)); then
    mapfile -t nodes < <(endpoints "$@")
    load run acknowledged.jsonl "${nodes[@]}" >"$begun" &
    load=$!
    eventually test -s "$begun"
  fi
  if [[ -n $before ]]; then
    kill -TERM "$before" 2>/dev/null || fail "a call of the load has failed, see above"
    wait "$before"
  fi
}

# check_nothing_lost HOST... stops the load. It then checks that each host has every acknowledged key, and decrypts
# every acknowledged ciphertext.
check_nothing_lost() {
  local nodes
  load_on
  mapfile -t nodes < <(endpoints "$@")
  load check acknowledged.jsonl "${nodes[@]}"
}

# disconnect_under_load HOST... disconnects these hosts while the load is running, and then kills the load.
disconnect_under_load() {
  local name
  kill -0 "$load" 2>/dev/null || fail "a call of the load has failed, see above"
  for name; do
    ip link set "$name" down
  done
  { kill -KILL "$load" && wait "$load"; } 2>/dev/null || true
  load=
}

# forget_keys_since FILE removes the keys that were created after a backup, and their ciphertexts, from
# acknowledged.jsonl, because a restore loses them. FILE is a copy of acknowledged.jsonl from before the backup.
forget_keys_since() {
  { echo alias/default && grep -oP '"key":"\K[^"]+(?=")' "$1"; } >kept-keys
  grep -Ff kept-keys acknowledged.jsonl >kept.jsonl
  (($(wc -l <kept.jsonl) >= $(wc -l <"$1")))
  mv kept.jsonl acknowledged.jsonl
}

# The remaining functions are checks.

# prints PATTERN COMMAND... requires a command to succeed, and its output to match a pattern.
prints() {
  local said
  said=$("${@:2}") || return
  # shellcheck disable=SC2053 # $1 is a pattern, so it must not be quoted.
  [[ $said == $1 ]] || fail "${*:2}: want $1, got" "$said"
}

# fails_with PATTERN COMMAND... requires a command to fail, and its standard error to be one line that matches a pattern.
fails_with() {
  local said
  ! said=$(trap - ERR && "${@:2}" 2>&1 >/dev/null) || fail "${*:2}: succeeded, want the error $1" || return
  # shellcheck disable=SC2053 # $1 is a pattern, so it must not be quoted.
  [[ $said == $1 && $said != *$'\n'* ]] || fail "${*:2}: want one line $1, got" "$said"
}

# await_status HOST PATTERN waits until the status text that the host's node reports to systemd matches a pattern.
await_status() { eventually prints "$2" on "$1" "systemctl show --property StatusText --value meridian@$1"; }

# await_voters NODE... waits until the first node reports that exactly these nodes are members, and that all vote and are up.
await_voters() {
  eventually prints "$* voters: $# of $# up*" list_members "$1"
}

# list_members HOST prints the sorted names of the region's members, followed by the summary line about its voters.
list_members() {
  local table
  table=$(on "$1" "meridian cluster status") || return
  awk '$3 ~ /:9411$/ { print $1 }' <<<"$table" | sort | tr '\n' ' '
  grep ^voters: <<<"$table"
}

# list_foreign_nodes HOST prints the nodes that belong to another region, according to the status on a host.
list_foreign_nodes() {
  on "$1" "meridian status" | grep -oP '\S+(?= at \S+ belongs to another region)' | sort -u | paste -sd' '
}

# check_data_key_migrates FROM TO generates a data key on FROM, the host of create_trusting_region, and migrates it to
# the first region. The host TO of the first region must then decrypt it to the same plaintext.
check_data_key_migrates() {
  local moved
  printf '{"id":"1","ciphertext":"%s"}\n' "$(on "$1" "meridian datakey alias/default --plaintext-out key")" >one.jsonl
  scp one.jsonl "root@${address[$1]}:/root/"
  on "$1" "meridian migrate run one.jsonl --out moved.jsonl --from cn-shanghai-self --to cn-hangzhou-self --quiet" >/dev/null
  moved=$(on "$1" "cat moved.jsonl" | grep -oP '"ciphertext":"\K[^"]+')
  prints "$(on "$1" "cksum <key")" on "$2" "echo $moved | meridian decrypt | cksum"
}

# check_unprivileged USER HOST... checks that each host runs exactly one meridian process, as that user, and that the
# process has no capability and cannot gain one.
check_unprivileged() {
  local name
  for name in "${@:2}"; do
    prints "$1" on "$name" "ps -o user= -C meridian"
    prints 5 on "$name" "grep -cE '^Cap...:.0{16}$' /proc/\$(pgrep --exact meridian)/status"
  done
}

# check_production_setup CA HOST... checks a region of docs/operations/production.md. The region must have a verified
# backup. From another machine, each host must serve the API under the shared name, and metrics that show its backup
# schedule.
check_production_setup() {
  local name shared=kms.example.internal:9410
  step "backups, the shared name and the metrics work on ${*:2}"
  eventually prints '*backup * ago, verified: *' on "$2" "meridian status"
  for name in "${@:2}"; do
    eventually prints '*MissingParameter*' curl -sS --cacert "$1" --resolve "$shared:${address[$name]}" "https://$shared/"
    eventually prints $'meridian_backup_failing 0\nmeridian_backup_interval_seconds 3600' backup_metrics "$name"
  done
}

backup_metrics() {
  curl -fsS "http://${address[$1]}:9412/metrics" | grep -E '^meridian_backup_(failing|interval_seconds) '
}

# api_serial HOST CA prints the serial number of the host's API certificate. It fails unless the certificate chains to CA.
api_serial() {
  openssl s_client -connect "${address[$1]}:9410" -CAfile "$2" -verify_return_error -verify_quiet -verify_ip "${address[$1]}" </dev/null 2>"$folder/served" |
    openssl x509 -noout -serial 2>/dev/null || fail "$(grep -m 1 error "$folder/served")"
}

# check_renewal CA COMMAND... runs a command, and checks that hz-1, hz-2 and hz-3 then have new node and API
# certificates without a restart. The new API certificates must chain to CA.
check_renewal() {
  local name
  local -A api node pid
  for name in hz-1 hz-2 hz-3; do
    api[$name]=$(api_serial "$name" ca.crt)
    node[$name]=$(on "$name" "cksum /etc/meridian/$name-node.crt")
    pid[$name]=$(on "$name" "pgrep --exact meridian")
  done
  "${@:2}"
  for name in hz-1 hz-2 hz-3; do
    eventually prints "!(${api[$name]})" api_serial "$name" "$1"
    prints "!(${node[$name]})" on "$name" "cksum /etc/meridian/$name-node.crt"
    prints "${pid[$name]}" on "$name" "pgrep --exact meridian"
  done
}
