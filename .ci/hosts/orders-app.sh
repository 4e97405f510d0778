# shellcheck shell=bash
# These functions run the application of docs/operations/production.md, with the manual's recipe for Alibaba Cloud's
# Python SDK. The section builds the recipe into $CALLERS.
declare -g ci folder
declare -gA address
# shellcheck source=.ci/hosts/callers.sh
source "$ci/hosts/callers.sh"
instances=0

# restart_application starts an instance with copies of app.env and ca.crt, and then stops the previous instance.
restart_application() {
  local previous=${application:-} instance=$folder/instance-$((++instances))
  mkdir "$instance"
  cp app.env ca.crt "$instance"
  log=$instance/calls.log
  touch "$log"
  (
    set -a
    # shellcheck source=/dev/null
    source "$instance/app.env"
    SSL_CERT_FILE=$instance/ca.crt exec "$CALLERS/python-alibaba" alias/orders "$plaintext" 50 retry
  ) >>"$log" 2>&1 &
  application=$!
  check_application
  [[ -z $previous ]] || kill "$previous"
}

check_application() {
  await_more_lines "$log" ^ok
  none_failed "$folder"/instance-*/calls.log
}

# extract_ca writes ca.crt from app.env, as docs/guides/clients.md tells an application's owner to.
extract_ca() {
  # shellcheck disable=SC2016 # The new shell expands it.
  sh -ac '. ./app.env && echo "$MERIDIAN_CA" | base64 -d >ca.crt'
}

# create_production_region creates a region behind a balancer, and starts the application.
create_production_region() {
  local name
  start_hosts hz-{1,2,3} lb-1
  echo "${address[lb-1]} kms.example.internal" >"$folder/etc-hosts"
  run_block docs/operations/install.md binary
  run_block_on_hosts docs/operations/production.md form
  for name in keep balancer user; do
    run_block docs/operations/production.md "$name"
  done
  await_voters hz-{1,2,3}
  eventually on hz-1 "meridian status --check"
  restart_application
}

# issue_certificates NODE... acts as a company's CA with an intermediate. It writes issuer.crt and the nodes' files.
issue_certificates() {
  local name new=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 400)
  if [[ ! -e issuer.crt ]]; then
    "${new[@]}" -subj "/CN=Company Root" -addext keyUsage=critical,keyCertSign -keyout issuer.key -out issuer.crt
    "${new[@]}" -subj "/CN=Company Servers" -addext keyUsage=critical,keyCertSign -CA issuer.crt -CAkey issuer.key \
      -keyout servers.key -out servers.crt
  fi
  for name; do
    "${new[@]}" -subj "/CN=$name" -CA servers.crt -CAkey servers.key -addext basicConstraints=CA:FALSE \
      -addext "subjectAltName=DNS:kms.example.internal,IP:${address[$name]}" -keyout "$name-api.key" |
      cat - servers.crt >"$name-api.crt"
  done
} 2>>"$folder/openssl.log"

# supply_certificates BLOCK... follows "Supply your own API certificate" with these blocks, for hz-1, hz-2 and hz-3.
supply_certificates() {
  local name
  issue_certificates hz-{1,2,3}
  for name; do
    run_block docs/operations/certificates.md "$name"
    [[ $name != own-clients ]] || restart_application
  done
  for name in hz-{1,2,3}; do
    eventually on "$name" "openssl s_client -connect ${address[$name]}:9410 </dev/null | grep '^issuer=.*Company Servers'"
    on "$name" "meridian backup save after-certificate.backup" >/dev/null
  done
  restart_application # Open connections would hide a certificate that the application rejects.
  eventually prints '!(*! *certificate*)' on hz-1 "meridian status"
}

# replace_root_secret HOST... follows "Root access key" in compromise.md, and checks these hosts' nodes.
replace_root_secret() {
  local name leaked_token old=$folder/old.secret
  on "$1" "cat /etc/meridian/root.secret" >"$old"
  chmod 600 "$old"
  leaked_token=$(meridian cluster token --endpoint "https://${address[$1]}:9410" --ca ca.crt \
    --access-key-id root --access-key-secret-file "$old" --quiet)
  run_block docs/operations/compromise.md root-secret
  for name; do
    eventually fails_with '*secret is wrong*' meridian alias list --endpoint "https://${address[$name]}:9410" \
      --ca ca.crt --access-key-id root --access-key-secret-file "$old" --quiet
    on "$name" "meridian alias list" >/dev/null
  done
  run_block docs/operations/compromise.md root-secret-test
  prints "$#" grep -c '^10.* rejects the old secret$' "$folder/root-secret-test.log"
  step "a join token that was made with the leaked secret admits no host"
  scp meridian "root@${address[lb-1]}:/usr/local/bin/"
  prints '*unknown token*' on lb-1 "! meridian join $leaked_token --address ${address[lb-1]} --port 9510 2>&1"
  check_application
}
