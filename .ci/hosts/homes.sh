# shellcheck shell=bash
# These functions check and move the homes of the pair of balancers.sh.
declare -gA address

in_hangzhou() { on hz-1 "$1"; }
in_shanghai() { on sh-1 "$1"; }

# homes COMMAND prints the homes in a region's status, which has none until the region has heard of a handover's end.
homes() {
  "$1" "meridian status" >status.txt || return
  grep -oP '\S+(?= is the home of)' status.txt || fail "$(<status.txt)"
}

# home_is REGION waits until both regions are ready, and name this region as the only home.
home_is() {
  local region
  for region in in_hangzhou in_shanghai; do
    eventually says '*ready, either region can be lost*' "$region" "meridian status --check"
    eventually says "$1" homes "$region"
  done
}

# find_roles sets leader and follower to hosts of the first region.
find_roles() {
  in_hangzhou "meridian cluster status" >members.txt
  leader=$(awk '$3 ~ /:9411$/ && /leader/ { print $1 }' members.txt)
  follower=$(awk '$3 ~ /:9411$/ && !/leader/ { print $1; exit }' members.txt)
}

is_held() { says '*a handover to cn-shanghai-self is running (giving, 0 objects moved)*' "$@" "meridian status"; }

# hold_handover starts a handover to the second region, and kills the command. Any node can start a handover, but only
# the leader moves the homes, so the handover waits while the giver's leader cannot call the taker.
hold_handover() {
  find_roles
  in_shanghai "meridian region describe --with-access-key" | ssh "root@${address[$follower]}" "umask 077 && cat >taker"
  ip netns exec "$leader" nft "table ip hold { chain out { type filter hook output priority 0;
    ip daddr 10.0.2.0/24 tcp dport 9410 reject with tcp reset; }; }"
  on "$follower" "meridian region handover --to cn-shanghai-self taker --yes --reason held" >held.log 2>&1 &
  eventually is_held in_shanghai || fail "$(<held.log)"
  on "$follower" "kill -KILL \$(pgrep --uid root --exact meridian)"
}
