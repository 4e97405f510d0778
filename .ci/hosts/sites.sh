# shellcheck shell=bash
# These functions create the region of docs/operations/sites.md in the sites a, b and c, and check it while sites and
# links fail. Each site has an application, which runs on its balancer's host and writes to SITE.log. The operator is
# in site a.
declare -g ci
declare -gA address
page=docs/operations/sites.md
tenants=1000
revocations=0
nodes=()
declare -gA balancer=([a]=lb-1 [b]=lb-2 [c]=lb-3)
declare -gA caller_pid=() # This maps the name of each running caller to its process id.
declare -gA reported=()   # This maps it to the number of its calls that check_no_call_failed has reported.

# nodes_in SITE prints the names of a site's nodes, and hosts_in those of all its hosts.
nodes_in() { printf '%s\n' "${nodes[@]}" | grep "^$1-"; }
hosts_in() { nodes_in "$1" && echo "${balancer[$1]}"; }

# other_sites SITE... prints the sites that are not among these.
other_sites() { printf '%s\n' a b c | grep -v "[$*]"; }

# addresses_in SITE... prints the addresses of these sites' hosts, separated by commas.
addresses_in() {
  local site name
  for site; do
    for name in $(hosts_in "$site"); do
      echo "${address[$name]}"
    done
  done | paste -sd,
}

now_ms() { date +%s%3N; }

# start_sites NODE... starts the hosts of these nodes and the balancers, and puts the distances between the sites.
start_sites() {
  local site hosts
  nodes=("$@")
  start_hosts_with_binary "${nodes[@]}"
  start_hosts "${balancer[@]}"
  for site in b c; do
    mapfile -t hosts < <(hosts_in "$site")
    make_site "site-$site" "${hosts[@]}"
  done
  join_sites 80ms switch site-b
  join_sites 170ms switch site-c
  join_sites 230ms site-b site-c
  check_distance a-1 b-1 80
  check_distance a-1 c-1 170
  check_distance b-1 c-1 230
}

# check_distance FROM TO MS checks that a host takes at least that long to refuse a connection from another.
check_distance() {
  local seconds
  seconds=$(ip netns exec "$1" curl --silent --noproxy '*' --write-out '%{time_total}' "${address[$2]}:1") || (($? == 7))
  prints true jq -n "$seconds * 1000 >= $3"
}

# follow_rest_of_page runs the page's steps after the joins. The applications run during its test of a lost site.
follow_rest_of_page() {
  local site
  await_voters "${nodes[@]}"
  run_block "$page" balancers
  run_block docs/operations/production.md keep
  run_block docs/operations/production.md user
  create_tenants
  for site in a b c; do
    start_application "$site"
  done
  run_block_on_hosts "$page" lose
  await_calls c # The balancer has moved the application to another site.
  run_block_on_hosts "$page" return
  check_no_call_failed a b
  bring_application_home c
}

# create_tenants creates a key for each tenant, and a user that may only encrypt with these keys.
create_tenants() {
  local part parts=8 pids=()
  step "the application gets $tenants keys"
  on a-1 "meridian key list --output json" >keys.json
  for part in $(seq "$parts"); do # Each write waits for the farthest site, so many run at once.
    jq "(.keys[0] + {tags: [{name: \"app\", value: \"tenants\"}]}) as \$model |
      [range($part - 1; $tenants; $parts) | \$model + {
        key_id: \"00000000-0000-4000-8000-\(1e11 + .)\", aliases: [\"alias/tenant-\(.)\"]
      }] | {total: length, keys: .}" keys.json |
      ssh "root@${address[a-1]}" meridian key create --like - --quiet >"tenant-ids-$part" &
    pids+=("$!")
  done
  for part in "${pids[@]}"; do
    wait "$part"
  done
  create_user tenants "--tag app=tenants"
}

# create_user NAME FLAGS creates a user that may only encrypt, and writes its settings to NAME.env.
create_user() {
  install --mode 600 /dev/null "$1.env"
  on a-1 "meridian user create $1 $2 --allow encrypt --aws --quiet" >"$1.env"
}

# This runs apps/sites.py, which trusts only the region's CA and has no other source of credentials.
sdk_command=(env -i PATH="$PATH" AWS_CA_BUNDLE=ca.crt SSL_CERT_FILE=ca.crt AWS_EC2_METADATA_DISABLED=true
  ALIBABA_CLOUD_ECS_METADATA_DISABLED=true python3 "$ci/hosts/apps/sites.py")

# start_caller NAME HOST ENDPOINT starts both SDKs on a host, with their output in NAME.log. The shared name resolves to
# that host.
start_caller() {
  echo "${address[$2]} kms.example.internal" >"$1.hosts"
  : >"$1.log"
  ip netns exec "$2" sh -c "mount --bind $1.hosts /etc/hosts && exec \"\$@\"" sh \
    "${sdk_command[@]}" tenants.env keep-encrypting "$3" "$tenants" >>"$1.log" 2>&1 &
  caller_pid[$1]=$!
  reported[$1]=0
  await_calls "$1"
}

stop_caller() {
  kill "${caller_pid[$1]}"
  wait "${caller_pid[$1]}" || (($? == 128 + 15))
}

start_application() { start_caller "$1" "${balancer[$1]}" kms.example.internal:9410; }

# bring_application_home SITE restarts a site's application once its balancer uses the site's own nodes again. An old
# connection would stay with a backup for ten minutes.
bring_application_home() {
  local name
  stop_caller "$1"
  await_healthy
  for name in $(nodes_in "$1"); do
    eventually prints '!(*DOWN)' last_state "${balancer[$1]}" "$name"
  done
  start_application "$1"
}

# last_state BALANCER NODE prints the last change of a node's state that a balancer has logged, if there is one.
last_state() { on "$1" "journalctl --unit haproxy | grep -oE 'nodes/$2 is (UP|DOWN)' | tail -n 1"; }

await_healthy() {
  local name
  for name in "${nodes[@]}"; do
    eventually on "$name" "meridian status --check"
  done
}

# await_calls NAME waits until each SDK of a caller has made another successful call.
await_calls() {
  local api since
  since=$(now_ms)
  for api in alibaba aws; do
    eventually has_call_since "$1" "$api" "$since"
  done
}

has_call_since() {
  awk -v api="$2" -v since="$3" '$1 == api && $2 - $3 > since && $4 == "ok" { found = 1 } END { exit !found }' "$1.log" ||
    fail "$(tail -n 5 "$1.log")"
}

# check_no_call_failed SITE... checks that the applications of these sites work, and that none of their calls has failed.
# It prints the longest call since the previous check.
check_no_call_failed() {
  local site
  for site; do
    await_calls "$site"
    awk -v site="$site" -v first="${reported[$site]}" '
      $4 != "ok" { print "   site " site ": " $0; failed = 1 }
      NR > first && $3 > longest { longest = $3 }
      END { print "   site " site ": " NR - first " calls, the longest in " longest " ms"; exit failed }' "$site.log"
    reported[$site]=$(wc -l <"$site.log")
  done
}

leader() { on a-1 "meridian cluster status --output json" | jq -r '.nodes[] | select(.role == "leader").id'; }

# lead_from NODE makes a node the leader.
lead_from() {
  [[ $(leader) == "$1" ]] || on a-1 "meridian cluster transfer-leader $1 --quiet" >/dev/null
  eventually prints "$1" leader
  await_healthy
}

# separate SITE OTHER... drops all packets between a site and other sites.
separate() {
  local hosts
  mapfile -t hosts < <(hosts_in "$1")
  cut_off "$(addresses_in "${@:2}")" "${hosts[@]}"
}

reconnect_site() {
  local hosts
  mapfile -t hosts < <(hosts_in "$1")
  reconnect "${hosts[@]}"
}

# check_revocation key|user HOST [COMMAND...] creates a key and a user, which every node must serve. It runs COMMAND, and
# disables the key or the user from a host. As soon as that has returned, each node must reject both SDKs. The nodes of
# the site $isolated may be unavailable instead.
check_revocation() {
  local name=revoked-$((++revocations)) node targets=() outcomes pid
  local -A object=([key]=alias/$name [user]=$name)
  local -A rejected=([key]='Rejected.Disabled|DisabledException' [user]='Forbidden.AccessKey|UnrecognizedClientException')
  local unavailable='ServiceUnavailableTemporary|KMSInternalException'
  on a-1 "meridian key create --alias alias/$name --quiet" >/dev/null
  create_user "$name" "--key alias/$name"
  for node in "${nodes[@]}"; do
    targets+=("$node=${address[$node]}")
  done
  # The last read keeps the coprocess alive, because the shell closes its pipes when it exits.
  coproc probe { "${sdk_command[@]}" "$name.env" try-twice "alias/$name" "${targets[@]}" && read -r; }
  pid=$!
  read -r outcomes <&"${probe[0]}"
  check_outcomes "$outcomes" ' ok$'
  "${@:3}"
  on "$2" "meridian $1 disable ${object[$1]} --yes --reason test --quiet" >/dev/null
  echo >&"${probe[1]}"
  read -r outcomes <&"${probe[0]}"
  echo >&"${probe[1]}"
  wait "$pid"
  check_outcomes "$outcomes" " failed (${rejected[$1]})\$|^${isolated:-none}-.* failed ($unavailable)\$"
}

# check_outcomes OUTCOMES REGEX checks that the outcome of each SDK on each node matches.
check_outcomes() {
  (($(tr , '\n' <<<"$1" | grep -cE "$2") == 2 * ${#nodes[@]})) || fail "want only $2, got:" "${1//,/$'\n'}"
}

check_rotation() {
  step "site c rotates $tenants keys"
  on c-1 "meridian key rotate --tag app=tenants --force --yes --reason test --output json" >rotated.json
  prints "$tenants" jq '[.keys[] | select(.done == "rotated")] | length' rotated.json
  check_no_call_failed a b c
}

# check_lost_site SITE key|user cuts off a site that has the leader, and then disables a key or a user in another site.
check_lost_site() {
  local survivors
  step "site $1 is lost with the leader, and a $2 is disabled"
  mapfile -t survivors < <(other_sites "$1")
  lead_from "$1-1"
  check_no_call_failed a b c
  isolated=$1 check_revocation "$2" "${survivors[0]}-1" separate "$1" "${survivors[@]}"
  check_no_call_failed "${survivors[@]}"
  reconnect_site "$1"
  bring_application_home "$1"
}

# check_lost_link LEADER SITE cuts the link between the leader's site and another. The nodes of that site are called
# directly, because its balancer would hide their failure.
check_lost_link() {
  local name cut_at limit_ms=15000 watch_s=22 third
  step "site $2 loses its link to site $1, which has the leader"
  third=$(other_sites "$1" "$2")
  lead_from "$1-1"
  for name in $(nodes_in "$2"); do
    start_caller "$name" "$name" "${address[$name]}:9410"
  done
  cut_at=$(now_ms)
  separate "$2" "$1"
  sleep "$watch_s" # The site must also stay in service after the limit.
  for name in $(nodes_in "$2"); do
    await_calls "$name"
    stop_caller "$name"
    awk -v name="$name" -v cut="$cut_at" -v limit="$limit_ms" '
      ($4 != "ok" || $3 > 1000) && $2 - cut > last { last = $2 - cut }
      END { print "   " name ": the last failed or slow call ended after " last + 0 " ms"; exit last > limit }' "$name.log"
  done
  prints "$third-*" leader
  check_no_call_failed "$1" "$third"
  reconnect_site "$2"
  bring_application_home "$2"
}

# check_sites runs the checks that both layouts share.
check_sites() {
  check_rotation
  step "no site serves a key or a user after its disable has returned"
  check_revocation key a-1
  check_revocation user c-1
  check_lost_site a key
  check_lost_site b user
  check_lost_site c key
  check_lost_link b c
  check_no_call_failed a b c
}
