# shellcheck shell=bash
# Pairs the regions of two hosts, and prepares a workstation whose person has not yet logged in:
# source pair.sh HOME PARTNER [OTHER]
#
# The script regions sources this file. Root follows "Set it up" and "Work without root" in docs/guides/sign-in.md, with a real
# OpenID provider, and hands out acme.json. OTHER is the host of an unpaired region, which hands out other.json.
# The workstation's browser is bin/xdg-open, and bin/ssh reaches the hosts.
# GRANTS limits the administrator to the grant that a page names, or to "none".
docs=$(dirname "${BASH_SOURCE[0]}")

on() { MERIDIAN_DIR=$PWD/hosts/$1 "${@:2}"; }

on "$2" meridian region describe --with-access-key | on "$1" meridian region pair -

mkdir provider home
node "$docs/../checks/console/serve-provider.js" provider &
until [[ -s provider/issuer ]]; do
  kill -0 $! # Ends the script if the provider has failed.
  sleep 0.1
done

# The page names the two flags for a provider with a private CA.
for block in set-up grants; do
  "$docs/blocks" "$docs/../../docs/guides/sign-in.md" "$block"
done | sed 's|issuer add|& --jwks-ca provider/ca.crt|; s|login-settings|& --issuer-ca provider/ca.crt|' >sign-in.sh
[[ -z ${GRANTS-} ]] || sed -i "/user grant add/{/ $GRANTS\$/!d}" sign-in.sh
if [[ -n ${3-} ]]; then
  sed 's/acme.json/other.json/' sign-in.sh | ISSUER=$(<provider/issuer) on "$3" bash -euo pipefail
fi
ISSUER=$(<provider/issuer) on "$1" bash -euo pipefail sign-in.sh
cp "$docs/browser" bin/xdg-open
cp "$docs/ssh" bin/ssh
