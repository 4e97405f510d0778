# shellcheck shell=bash
# What the stories share: following a page, the load, and checks.
declare ci root folder built
declare -A address
loads=0

# make_operator makes the trusted machine: a checkout in the home folder, and a name for all nodes.
make_operator() {
  GOMODCACHE=$(go env GOMODCACHE) GOCACHE=$(go env GOCACHE) GOFLAGS=$(go env GOFLAGS)
  export GOMODCACHE GOCACHE GOFLAGS GOPROXY=off HOME=$folder/home PATH=$PATH:$built
  mkdir -p "$HOME/region"
  ln -s "$root" "$HOME/meridian"
  { cat /etc/hosts && echo "10.0.1.12 kms.example.internal"; } >"$folder/etc-hosts"
  mount --bind "$folder/etc-hosts" /etc/hosts
  cd "$HOME/region" || return
  cp "$built/meridian" . # so the page's build finds nothing to do
}

step() { printf -- '-- %3d s  %s\n' "$SECONDS" "$*"; }

fail() {
  printf '%s\n' "$@" >&2
  return 1
}

# follow PAGE NAME runs the blocks of that name on the operator's machine, in a shell that is as the last one was left.
follow() {
  step "$1: $2"
  {
    [[ ! -e shell ]] || echo "source ./shell"
    echo "set -x"
    "$ci/blocks" "$root/$1" "$2"
    echo 'set +x; declare -p checkout >shell; export -p >>shell'
  } >"$folder/$2.sh"
  timeout --foreground 5m bash -euo pipefail "$folder/$2.sh" >"$folder/$2.log" 2>&1 || fail "$(<"$folder/$2.log")"
}

# typed PAGE NAME [HOST] types each line of a block on the host that its comment names; or only the lines of one host. TOKEN is the
# last one that was printed.
typed() {
  local block line name said count=0 where='# on ([a-z]+-[0-9])(; keeps running)?$' printed='meridian join ([^[:space:]]{40,})'
  step "$1: ${*:2}"
  block=$("$ci/blocks" "$root/$1" "$2")
  while read -r line; do
    [[ $line =~ $where ]] || fail "on which host? $line" || return
    name=${BASH_REMATCH[1]} line=${line/TOKEN/${token:-}}
    [[ $name == "${3:-$name}" ]] || continue
    count=$((count + 1)) said=$folder/$2-$name-$count.log
    if [[ -n ${BASH_REMATCH[2]} ]]; then
      ssh -n "${login:-root}@${address[$name]}" "$line" >"$said" 2>&1 &
      eventually says '*@(meridian join |has caught up)*' cat "$said" || return
    else
      on "$name" "$line" >"$said" 2>&1 || fail "$(<"$said")" || return
    fi
    [[ ! $(<"$said") =~ $printed ]] || token=${BASH_REMATCH[1]}
  done <<<"$block"
  ((count > 0))
}

# fresh_hosts NAME... have the binary and nothing else.
fresh_hosts() {
  local name
  start_hosts "$@"
  for name; do
    scp meridian "root@${address[$name]}:/usr/local/bin/"
  done
}

# form PAGE makes a region of hz-1 to hz-3 by its four lines; the first node is under load from the second line on.
form() {
  start_hosts hz-1 hz-2 hz-3
  follow docs/operations/production.md binary
  typed "$1" form hz-1
  follow docs/operations/production.md keep
  load_on hz-1
  typed "$1" form hz-2
  typed "$1" form hz-3
  load_on hz-1 hz-2 hz-3
  says hello on hz-2 "echo $(<"$folder/form-hz-3-2.log") | meridian decrypt"
  voters hz-1 hz-2 hz-3
  unprivileged meridian hz-1 hz-2 hz-3
}

# trusting HOST makes a region of one there, which trusts that of hz-1.
trusting() {
  on "$1" "meridian init --address ${address[$1]} --region cn-shanghai-self --quiet" >/dev/null
  on hz-1 "meridian region describe --with-access-key" | ssh "root@${address[$1]}" "meridian region trust - --create-user --quiet" >/dev/null
}

# --- the load, with ca.crt and root.secret as they were copied at the beginning

# endpoints HOST... prints a line for each client. HOST,HOST is one that knows both.
endpoints() {
  local names name
  for names; do
    for name in ${names//,/ }; do
      echo "https://${address[$name]}:9410"
    done | paste -sd,
  done
}

# load_on HOST... puts the load on these, and then ends the one before, of which no call may have failed.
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

# nothing_lost HOST... ends the load; each host opens every ciphertext and has every key that was acknowledged.
nothing_lost() {
  local nodes
  load_on
  mapfile -t nodes < <(endpoints "$@")
  load check acknowledged.jsonl "${nodes[@]}"
}

# outage HOST... pulls their cables in the midst of the load, which ends with that.
outage() {
  local name
  kill -0 "$load" 2>/dev/null || fail "a call of the load has failed, see above"
  for name; do
    ip link set "$name" down
  done
  { kill -KILL "$load" && wait "$load"; } 2>/dev/null || true
  load=
}

# back_to FILE, a copy of what was acknowledged before a backup, gives up the keys that were made later and their ciphertexts.
back_to() {
  { echo alias/default && grep -oP '"key":"\K[^"]+(?=")' "$1"; } >kept-keys
  grep -Ff kept-keys acknowledged.jsonl >kept.jsonl
  (($(wc -l <kept.jsonl) >= $(wc -l <"$1")))
  mv kept.jsonl acknowledged.jsonl
}

# --- checks

# says PATTERN COMMAND...: it succeeds, and prints that.
says() {
  local said
  said=$("${@:2}") || return
  # shellcheck disable=SC2053 # it is a pattern
  [[ $said == $1 ]] || fail "${*:2}: want $1, got" "$said"
}

# refuses PATTERN COMMAND...: it fails, with that one line.
refuses() {
  local said
  ! said=$(trap - ERR && "${@:2}" 2>&1 >/dev/null) || fail "${*:2}: it succeeds" || return
  # shellcheck disable=SC2053 # it is a pattern
  [[ $said == $1 && $said != *$'\n'* ]] || fail "${*:2}: want one line $1, got" "$said"
}

# status HOST PATTERN waits for what its node tells systemd.
status() { eventually says "$2" on "$1" "systemctl show --property StatusText --value meridian@$1"; }

# voters NODE... waits until these are all the members, vote and are up. The first is asked.
voters() {
  eventually says "$* voters: $# of $# up*" members "$1"
}

members() {
  local table
  table=$(on "$1" "meridian cluster status") || return
  awk '$3 ~ /:9411$/ { print $1 }' <<<"$table" | sort | tr '\n' ' '
  grep ^voters: <<<"$table"
}

# foreign HOST prints the nodes that its status reports as those of another region.
foreign() {
  on "$1" "meridian status" | grep -oP '\S+(?= at \S+ belongs to another region)' | sort -u | paste -sd' '
}

# data_key_arrives FROM TO: one that the trusting region moves is the same on a host of the first.
data_key_arrives() {
  local moved
  printf '{"id":"1","ciphertext":"%s"}\n' "$(on "$1" "meridian datakey alias/default --plaintext-out key")" >one.jsonl
  scp one.jsonl "root@${address[$1]}:/root/"
  on "$1" "meridian migrate run one.jsonl --out moved.jsonl --from cn-shanghai-self --to cn-hangzhou-self --quiet" >/dev/null
  moved=$(on "$1" "cat moved.jsonl" | grep -oP '"ciphertext":"\K[^"]+')
  says "$(on "$1" "cksum <key")" on "$2" "echo $moved | meridian decrypt | cksum"
}

# unprivileged USER HOST...: one node runs on each, as that user, and neither has a capability nor can get one.
unprivileged() {
  local name
  for name in "${@:2}"; do
    says "$1" on "$name" "ps -o user= -C meridian"
    says 5 on "$name" "grep -cE '^Cap...:.0{16}$' /proc/\$(pgrep --exact meridian)/status"
  done
}

# served HOST AUTHORITY prints the serial number of the API's certificate, for which that authority has to vouch.
served() {
  openssl s_client -connect "${address[$1]}:9410" -CAfile "$2" -verify_return_error -verify_quiet -verify_ip "${address[$1]}" </dev/null 2>"$folder/served" |
    openssl x509 -noout -serial 2>/dev/null || fail "$(grep -m 1 error "$folder/served")"
}

# renewing AUTHORITY COMMAND...: after it hz-1 to hz-3 have other certificates, the API's by that authority, and were not restarted.
renewing() {
  local name
  local -A api node pid
  for name in hz-1 hz-2 hz-3; do
    api[$name]=$(served "$name" ca.crt)
    node[$name]=$(on "$name" "cksum /etc/meridian/$name-node.crt")
    pid[$name]=$(on "$name" "pgrep --exact meridian")
  done
  "${@:2}"
  for name in hz-1 hz-2 hz-3; do
    eventually says "!(${api[$name]})" served "$name" "$1"
    says "!(${node[$name]})" on "$name" "cksum /etc/meridian/$name-node.crt"
    says "${pid[$name]}" on "$name" "pgrep --exact meridian"
  done
}
