# shellcheck shell=bash
# Gives this shell an application's settings for a pair that meridian init creates: source application.sh DIRECTORY
#
# An administrator logs in, and follows "Set the environment" in docs/guides/clients.md. This shell gets app.env, but not the
# login, and continues in the new DIRECTORY. Source the file in a subshell, whose exit stops the regions. PATH must have meridian.
docs=$(realpath "$(dirname "${BASH_SOURCE[0]}")")
guides=$docs/../../docs/guides
mkdir -p "$1/bin"
cd "$1" || exit

GRANTS=administer bash "$docs/regions" --pair hz-prod=hz-1 sh-prod=sh-1 >regions.log 2>&1 &
regions=$!
trap 'kill "$regions"; wait "$regions"' EXIT
until [[ -e ready ]]; do
  if ! kill -0 "$regions"; then
    cat regions.log >&2
    exit 1
  fi
  sleep 0.1
done

"$docs/blocks" "$guides/sign-in.md" log-in >administrator.sh
"$docs/blocks" "$guides/clients.md" user >>administrator.sh
env -i HOME="$PWD/home" DISPLAY=:0 PATH="$PWD/bin:$PATH" bash -euo pipefail administrator.sh
"$docs/blocks" "$guides/clients.md" env >environment.sh
# shellcheck source=/dev/null
source ./environment.sh
