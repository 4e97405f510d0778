# shellcheck shell=bash
# These functions serve the stories about a move between regions. They create two unpaired regions, and run the
# application apps/orders.py on a table. The section sets APPLICATION_DB to a running PostgreSQL.
declare -g ci root folder init_flags
deployments=0
program=orders.py # The application, in apps.
export FIRST_ROWS=10000 ALIASES=alias/orders # The rows take turns among the keys of these aliases.

# create_unpaired_regions follows docs/operations/production.md in both regions, and creates the application's key and
# user in the first. The second region gets its own addresses, id, account and DNS name. Each meridian init also gets
# $region_flags.
create_unpaired_regions() {
  local page=docs/operations/production.md
  add_aws_api
  init_flags+=" ${region_flags:-}"
  start_hosts hz-1 hz-2 hz-3
  run_block docs/operations/install.md binary
  run_block_on_hosts "$page" form
  run_block "$page" user
  scp root@10.0.1.11:/etc/meridian/ca.crt .

  start_hosts_with_binary sh-1 sh-2 sh-3
  echo "10.0.2.12 kms-sh.example.internal" >>/etc/hosts
  sed -e 's/10\.0\.1\./10.0.2./; s/hz-/sh-/; s/hangzhou/shanghai/; s/00011/00022/; s/kms\.example/kms-sh.example/' \
    "$root/$page" >"$folder/new-region.md"
  root=$folder run_block_on_hosts new-region.md form
  await_voters hz-1 hz-2 hz-3
  await_voters sh-1 sh-2 sh-3
}

sql() { psql -XAtq "$APPLICATION_DB" -v ON_ERROR_STOP=1 "$@"; }

# with_settings FILE COMMAND... runs a command with the variables of a settings file.
with_settings() (
  set -a
  # shellcheck source=/dev/null
  source "./$1"
  "${@:2}"
)

# create_table fills a new database with data keys. The column "expected" has their plaintexts, for the checks.
create_table() {
  sql -c "CREATE DATABASE \"$1\""
  export APPLICATION_DB=${APPLICATION_DB/\/postgres\?//$1?}
  sql -c 'CREATE TABLE data_keys (id int PRIMARY KEY, wrapped_key text, expected text)' \
    -c "CREATE TABLE notes AS SELECT repeat('An ordinary text. ', 20) AS body" \
    -c "CREATE SEQUENCE added_rows START $((FIRST_ROWS + 1))"
  sql -c "SELECT json_build_object('id', id::text, 'plaintext', key, 'expected', key, 'key_id', aliases[id % total + 1],
      'context', json_build_object('app', 'orders', 'row', id::text))
    FROM string_to_array('$ALIASES', ' ') aliases, cardinality(aliases) total,
      generate_series(1, $FIRST_ROWS) id, encode(sha256(id::text::bytea), 'base64') key" |
    with_settings app.env meridian encrypt "${ALIASES%% *}" --batch --quiet |
    jq -r '[.id, .ciphertext, .expected] | @tsv' |
    sql -c 'COPY data_keys FROM STDIN'
  prints "$FIRST_ROWS" sql -c 'SELECT count(*) FROM data_keys'
}

# create_database_user NAME creates a user with only the permissions of the page, and exports its URL as DB.
create_database_user() {
  sql -c "CREATE ROLE $1 LOGIN" -c "GRANT SELECT, UPDATE (wrapped_key) ON data_keys TO $1" \
    -c "GRANT SELECT ON ALL TABLES IN SCHEMA public TO $1"
  export DB=${APPLICATION_DB/meridian@/$1@}
}

# deploy OLD NEW [LINE] starts another instance of the application, and then stops the previous one. OLD and NEW are
# "app" or "new": the settings that the instance has for each of its two clients. LINE replaces its choice of a writer.
deploy() {
  local previous=${instance:-} previous_pid=${application:-}
  local -A ca=([app]=ca.crt [new]=new-ca.crt)
  step "the application has the clients $1.env and $2.env${3:+, and $3}"
  instance=$folder/instance-$((++deployments))
  mkdir "$instance"
  cp "$1.env" "$instance/app.env"
  cp "${ca[$1]}" "$instance/ca.crt"
  cp "$2.env" "$instance/new.env"
  cp "${ca[$2]}" "$instance/new-ca.crt"
  "$ci/docs/blocks" "$root/docs/guides/move-region.md" reader | sed "s/^writer = old$/${3:-&}/" >"$instance/keys.py"
  touch "$instance/rounds"
  env --chdir "$instance" python3 "$ci/hosts/apps/$program" "$deployments" &
  application=$!
  await_rounds
  [[ -z $previous ]] || stop_instance "$previous" "$previous_pid"
}

# stop_instance DIRECTORY PID stops an instance of the application. It fails if a call of that instance has failed.
stop_instance() {
  touch "$1/stop"
  wait "$2" || fail "a call of the application has failed, see above"
  echo "   ${1##*/} has completed $(wc -l <"$1/rounds") rounds without a failure"
}

# await_rounds waits until the application has begun and finished another round.
await_rounds() {
  local wanted
  wanted=$(($(wc -l <"$instance/rounds") + 2))
  while (($(wc -l <"$instance/rounds") < wanted)); do
    kill -0 "$application" 2>/dev/null || fail "a call of the application has failed, see above" || return
    sleep 0.1
  done
}

# follow PAGE NAME... runs blocks of a page beside the application, and compares their output with the page's.
follow() {
  local name
  for name in "${@:2}"; do
    run_block "$1" "$name"
    check_says "$1" "$name"
    await_rounds
  done
}

# check_says PAGE NAME compares the last output of a block with the page's, if the page shows any.
check_says() {
  if grep -qF "<!-- ci: $2 says -->" "$root/$1"; then
    "$ci/docs/says" "$root/$1" "$2 says" "$folder/$2.log"
  fi
}

# check_only_new_region_is_needed requires the old nodes to be stopped. It stops the application, and decrypts every row
# with the application's new settings.
check_only_new_region_is_needed() {
  local name
  for name in hz-1 hz-2 hz-3; do
    prints inactive on "$name" "systemctl show --property ActiveState --value meridian@$name"
  done
  await_rounds
  stop_instance "$instance" "$application"
  step "every row decrypts without the old region"
  sql -c "SELECT json_build_object('id', id::text, 'ciphertext', wrapped_key, 'expected', expected,
    'context', json_build_object('app', 'orders', 'row', id::text)) FROM data_keys" |
    with_settings new.env meridian decrypt --batch --yes >decrypted.jsonl
  prints "$(sql -c 'SELECT count(*) FROM data_keys')" jq -s 'map(select(.plaintext == .expected)) | length' decrypted.jsonl
  echo "   $(wc -l <decrypted.jsonl) rows"
}
