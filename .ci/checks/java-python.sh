# shellcheck shell=bash disable=SC2034,SC2154 # It shares variables with lib.sh.
# The setup of the checks in .ci/sdk/java and .ci/sdk/python. Sections source this file.
#
# There are three regions: HOME, its PARTNER, and an unpaired DESTINATION. The variables NAME_REGION, NAME_ENDPOINT,
# NAME_ID and NAME_SECRET describe each of them and its user. The programs run in $work, where they find ca.crt and
# plaintext, and leave their results for each other in ciphertexts/ and messages/.
need jq=jq
dev_flags=(--regions 3 --pair)
repository=$PWD
export XDG_RUNTIME_DIR=$work AWS_EC2_METADATA_DISABLED=true ALIBABA_CLOUD_ECS_METADATA_DISABLED=true

# export_region NAME INDEX FILE exports the variables of a region, with the access key in a user's environment file.
export_region() {
  local region endpoint id secret
  region=$(jq -er ".regions[$2].id" "$KMS_READY_FILE")
  endpoint=$(jq -er ".regions[$2].nodes[0].endpoint" "$KMS_READY_FILE")
  id=$(grep -oP '^ALIBABA_CLOUD_ACCESS_KEY_ID=\K.*' "$3")
  secret=$(grep -oP '^ALIBABA_CLOUD_ACCESS_KEY_SECRET=\K.*' "$3")
  export "$1_REGION=$region" "$1_ENDPOINT=${endpoint#https://}" "$1_ID=$id" "$1_SECRET=$secret"
}

# prepare_regions changes to $work, and creates the keys, the users and the files.
prepare_regions() {
  cd "$work" || exit
  mkdir ciphertexts messages
  head -c 4096 /dev/urandom >plaintext
  jq -r '.regions[].ca_file' "$KMS_READY_FILE" | xargs -d '\n' cat >ca.crt
  "$meridian" key create --alias alias/orders --quiet
  "$meridian" key create --alias alias/disabled --quiet
  "$meridian" key create --alias alias/moved --region cn-local-3 --quiet
  # The condition also detects an SDK that drops or garbles the context in both directions.
  "$meridian" user create app --key alias/orders --key alias/disabled --context '用途=订单 支付+退款' \
    --allow kms:Encrypt,kms:Decrypt,kms:GenerateDataKey --out home.env
  "$meridian" user create app --key alias/moved --region cn-local-3 --allow kms:Encrypt,kms:Decrypt --out destination.env
  "$meridian" key disable alias/disabled --yes --reason test
  export_region HOME 0 home.env
  export_region PARTNER 1 home.env
  export_region DESTINATION 2 destination.env
}

# prepare_java CLASS... compiles these classes and writes a trust store, after prepare_regions.
prepare_java() {
  local file sources=("${@/#/$repository/.ci/sdk/java/}")
  javac -J-XX:TieredStopAtLevel=1 -encoding UTF-8 -proc:none -d classes -sourcepath "$repository/.ci/sdk/java" \
    "${sources[@]/%/.java}"
  awk '/BEGIN CERTIFICATE/ { file = "ca-" (++n) ".pem" } file { print > file }' ca.crt
  for file in ca-*.pem; do
    keytool -importcert -noprompt -alias "$file" -file "$file" -keystore trust.p12 -storepass changeit
  done
}

run_java() {
  java -XX:TieredStopAtLevel=1 -classpath "classes:$CLASSPATH" \
    -Djavax.net.ssl.trustStore=trust.p12 -Djavax.net.ssl.trustStorePassword=changeit "$@"
}

run_python() { python -B "$repository/.ci/sdk/python/$1" "${@:2}"; }
