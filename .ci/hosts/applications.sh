# shellcheck shell=bash
# These functions set up and check boto3, Alibaba Cloud's Go SDK and OpenTofu behind the balancers of balancers.sh.
# The section provides tofu, a python3 with boto3, and the provider's directory in PROVIDER_MIRROR.
declare -g ci root
revision=0
apps=(python-app go-app) # Each application writes to NAME.log.
# Calls may fail while a story stalls a region. These are the lengths of each log before and after that.
declare -gA stall_start=() stall_end=()

# create_users creates two keys, and writes each user's settings to USER.env.
create_users() {
  local name grant
  step "the applications get their settings"
  for name in python-app go-app leaver admin; do
    install --mode 600 /dev/null "$name.env"
  done
  on hz-1 "meridian key create --alias alias/payments && meridian key create --alias alias/retired" >/dev/null
  grant="--key alias/payments --key alias/retired --allow encrypt,decrypt,describe"
  on hz-1 "meridian user create python-app $grant --aws" >python-app.env
  on hz-1 "meridian user create go-app $grant" >go-app.env
  on hz-1 "meridian user create leaver $grant --aws" >leaver.env
  on hz-1 "meridian user create admin --policy AliyunKMSFullAccess --aws" >admin.env
  says https://kms.example.internal:9410 as python-app printenv AWS_ENDPOINT_URL_KMS
  says kms.example.internal:9410 as go-app printenv ALIBABA_CLOUD_ENDPOINT
}

# outside_stall APP prints an application's log without the round trips of the stall.
outside_stall() { awk -v start="${stall_start[$1]:-0}" -v end="${stall_end[$1]:-0}" 'NR <= start || NR > end' "$1.log"; }

# no_call_failed checks that both applications work, and that none of their calls has failed outside the stall.
no_call_failed() {
  local app
  for app in "${apps[@]}"; do
    continues "$app.log" ^ok
    ! outside_stall "$app" | grep -v ^ok || fail "calls of $app have failed"
  done
}

report_round_trips() {
  local app
  for app in "${apps[@]}"; do
    outside_stall "$app" | sort -nk2 |
      awk -v app="$app" 'END { print app ": " NR " round trips, the slowest in " $2 " ms" }'
  done
}

# try_revoked HOST [--once] tries the revoked key and user from a machine that resolves the shared name to this host.
try_revoked() {
  through "$1" python-app env REVOKED_ID="$(grep -oP '^AWS_ACCESS_KEY_ID=\K.*' leaver.env)" \
    REVOKED_SECRET="$(grep -oP '^AWS_SECRET_ACCESS_KEY=\K.*' leaver.env)" \
    python3 "$ci/hosts/apps/revoked.py" "${@:2}"
}

tofu_runs() { as admin tofu "$@" >tofu.log 2>&1 || fail "failed: tofu $*" "$(<tofu.log)"; }

# tofu_applies applies the next revision. All ARNs must have the first region's id and account.
tofu_applies() {
  echo "revision = $((++revision))" >terraform.tfvars
  tofu_runs apply -auto-approve
  grep -qE 'Apply complete! Resources: (3 added, 0|1 added, 2) changed, 0 destroyed' tofu.log || fail "$(<tofu.log)"
  says cn-hangzhou-self:000000000011 \
    jq -r '.outputs.arns.value | map(split(":")[3:5] | join(":")) | unique[]' terraform.tfstate
}

tofu_starts() {
  cp "$ci/hosts/apps/keys.tf" .
  "$ci/docs/blocks" "$root/docs/reference/aws.md" provider >provider.tf
  tofu_runs init -plugin-dir "$PROVIDER_MIRROR"
  tofu_applies
}

# clients_work checks that OpenTofu plans no change and applies one, and that no cryptographic call has failed.
clients_work() {
  step "OpenTofu plans no change, and applies one"
  tofu_runs plan -detailed-exitcode
  tofu_applies
  no_call_failed
}

# audit_shows_clients COMMAND... checks that a region has recorded the applications' address, and not a balancer's. The
# command runs its last argument on a host of the region.
audit_shows_clients() {
  local app
  for app in python-app go-app; do
    "$@" "meridian audit search --user $app --action Encrypt --output jsonl" >audit.jsonl 2>audit.log
    says 10.0.0.1 jq -rs 'map(.from | split(":")[0]) | unique[]' audit.jsonl
  done
}
