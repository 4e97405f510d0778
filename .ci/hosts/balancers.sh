# shellcheck shell=bash
# These functions serve the stories in which a pair runs behind HAProxy.
declare -g folder
declare -gA address
setup=docs/operations/one-name.md

# as USER COMMAND... runs a command with nothing but a user's printed settings and the root CA.
as() {
  local settings
  mapfile -t settings < <(grep '^[A-Z]' "$1.env")
  env -i PATH="$PATH" HOME="$HOME" CHECKPOINT_DISABLE=1 TF_INPUT=0 TF_CLI_ARGS=-no-color "${settings[@]}" \
    AWS_CA_BUNDLE="$PWD/company.crt" SSL_CERT_FILE="$PWD/company.crt" "${@:2}"
}

# balancer HOST REGION HANGZHOU SHANGHAI waits until a balancer uses a region, and each region's nodes are in these states.
balancer() {
  local want
  want=$(echo "using $2" && printf "cn-hangzhou-self hz-%d $3\n" 1 2 3 && printf "cn-shanghai-self sh-%d $4\n" 1 2 3)
  eventually says "$want" on "$1" "meridian-balancer show"
}

balancers() {
  balancer lb-1 "$@"
  balancer lb-2 "$@"
}

# chooses HOST REGION checks that a balancer sends a new connection to a region, which the certificate's issuer names.
chooses() {
  says "$2" issuer_behind "$1"
}

issuer_behind() {
  timeout 5 openssl s_client -connect "${address[$1]}:9410" </dev/null 2>&1 | sed -n 's/^issuer=CN *= *//p'
}

# through HOST USER COMMAND... runs a command with a user's settings, and resolves the shared name to this host.
through() {
  local hosts
  hosts=$(mktemp "$1.hosts.XXXXXX")
  echo "${address[$1]} kms.example.internal" >"$hosts"
  as "$2" unshare --mount sh -c "mount --bind $hosts /etc/hosts && exec \"\$@\"" sh "${@:3}"
}

# has_more LOG PATTERN LENGTH succeeds if three lines after the first LENGTH lines of a log match a pattern.
has_more() { (($(tail -n "+$(($3 + 1))" "$1" | grep -c "$2") >= 3)) || fail "$(tail -n 5 "$1")"; }

# continues LOG PATTERN waits until a log has got three more lines that match a pattern.
continues() { eventually has_more "$1" "$2" "$(wc -l <"$1")"; }

# pair_behind_balancers creates and pairs two regions of three nodes, and resolves the shared name to lb-1. Both serve
# the AWS API, and so does a region that the story rebuilds later.
pair_behind_balancers() {
  fresh_hosts hz-{1,2,3} sh-{1,2,3}
  start_hosts lb-1 lb-2
  echo "${address[lb-1]} kms.example.internal" >"$folder/etc-hosts"
  add_aws_api
  typed docs/operations/production.md form
  typed docs/operations/second-region.md second
  voters hz-{1,2,3}
  voters sh-{1,2,3}
  eventually on hz-1 "meridian status --check"
  follow docs/operations/production.md balancer
  follow docs/operations/second-region.md proxies
  follow "$setup" root
  follow "$setup" intermediates
  refuses '*503' curl -fsS http://10.0.1.11:9412/readyz/pair
  follow docs/operations/second-region.md pair
  follow "$setup" balancers
  balancers cn-hangzhou-self UP UP
}
