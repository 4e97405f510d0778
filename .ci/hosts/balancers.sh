# shellcheck shell=bash
# These functions create a pair of regions behind two HAProxy balancers, and check where the balancers send calls.
declare -g folder
declare -gA address
setup=docs/operations/second-region.md

# as_kms_user USER COMMAND... runs a command in an environment that has only the variables of USER.env and the root CA.
as_kms_user() {
  local settings
  mapfile -t settings < <(grep '^[A-Z]' "$1.env")
  env -i PATH="$PATH" HOME="$HOME" CHECKPOINT_DISABLE=1 TF_INPUT=0 TF_CLI_ARGS=-no-color "${settings[@]}" \
    AWS_CA_BUNDLE="$PWD/company.crt" SSL_CERT_FILE="$PWD/company.crt" "${@:2}"
}

# await_balancer HOST REGION FIRST SECOND waits until a balancer sends calls to REGION, and shows all nodes of the first
# region in the state FIRST and all of the second in the state SECOND. The states are UP, DOWN and DISABLED.
await_balancer() {
  local want
  want=$(echo "using $2" && printf "cn-hangzhou-self hz-%d $3\n" 1 2 3 && printf "cn-shanghai-self sh-%d $4\n" 1 2 3)
  eventually prints "$want" on "$1" "meridian-balancer show"
}

# await_balancers REGION FIRST SECOND is await_balancer for both balancers.
await_balancers() {
  await_balancer lb-1 "$@"
  await_balancer lb-2 "$@"
}

# routes_to HOST REGION checks that a balancer sends a new connection to a region. The issuer of the server's
# certificate identifies the region.
routes_to() {
  prints "$2" issuer_behind "$1"
}

issuer_behind() {
  timeout 5 openssl s_client -connect "${address[$1]}:9410" </dev/null 2>&1 | sed -n 's/^issuer=CN *= *//p'
}

# as_kms_user_via HOST USER COMMAND... runs a command with a user's settings, and resolves the shared name to this host.
as_kms_user_via() {
  local hosts
  hosts=$(mktemp "$1.hosts.XXXXXX")
  echo "${address[$1]} kms.example.internal" >"$hosts"
  as_kms_user "$2" unshare --mount sh -c "mount --bind $hosts /etc/hosts && exec \"\$@\"" sh "${@:3}"
}

# has_more_lines LOG PATTERN LENGTH succeeds if three lines after the first LENGTH lines of a log match a pattern.
has_more_lines() { (($(tail -n "+$(($3 + 1))" "$1" | grep -c "$2") >= 3)) || fail "$(tail -n 5 "$1")"; }

# await_more_lines LOG PATTERN waits until a log has got three more lines that match a pattern.
await_more_lines() { eventually has_more_lines "$1" "$2" "$(wc -l <"$1")"; }

# create_pair_behind_balancers creates and pairs two regions of three nodes, starts both balancers, and resolves the
# shared name to lb-1. Both regions serve the AWS API, and so does a region that the story rebuilds later.
create_pair_behind_balancers() {
  start_hosts_with_binary hz-{1,2,3} sh-{1,2,3}
  start_hosts lb-1 lb-2
  echo "${address[lb-1]} kms.example.internal" >"$folder/etc-hosts"
  add_aws_api
  run_block_on_hosts docs/operations/production.md form
  run_block_on_hosts "$setup" second
  await_voters hz-{1,2,3}
  await_voters sh-{1,2,3}
  eventually on hz-1 "meridian status --check"
  run_block docs/operations/production.md balancer
  run_block "$setup" proxies
  run_block "$setup" root
  run_block "$setup" intermediates
  fails_with '*503' curl -fsS http://10.0.1.11:9412/readyz/pair
  run_block "$setup" pair
  run_block "$setup" balancers
  await_balancers cn-hangzhou-self UP UP
}
