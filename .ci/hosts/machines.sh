# shellcheck shell=bash
# These functions create and remove hosts. A host is systemd in its own pid, mount, IPC, UTS, cgroup and network
# namespaces, with the address that the docs give it. Its root file system is an overlay of this machine's, and its
# writes stay in memory. Meridian's unit therefore runs as on a real host, with its user, limits and mounts.
# A host has no sshd: the scripts ssh and scp in bin replace those programs, and enter the host's namespaces.
declare ci folder cgroups
declare -A address=() # This maps the name of each running host to its IP address.

# make_network creates the bridge that connects the hosts, and puts the replacements of ssh and scp into PATH.
make_network() {
  mkdir -p /run/netns "$folder/pids"
  mount -t tmpfs tmpfs /run/netns
  ip link set lo up
  ip link add switch address 02:00:00:00:00:01 type bridge # Otherwise its address changes as hosts come and go.
  ip address add 10.0.0.1/16 dev switch
  ip link set switch up
  export PIDS=$folder/pids PATH=$ci/hosts/bin:$PATH
}

# host NAME DISK is the first process of a host's namespaces. It builds the root file system in the directory DISK, and
# then replaces itself with systemd.
host() {
  local name=$1 disk=$2
  mount -t tmpfs tmpfs "$disk"
  mkdir "$disk/changes" "$disk/work" "$disk/root"
  mount -t overlay overlay -o "lowerdir=/,upperdir=$disk/changes,workdir=$disk/work" "$disk/root"
  cd "$disk/root" || return
  mount -t proc proc proc
  mount --bind proc/sys proc/sys
  mount -o remount,bind,ro proc/sys
  mount -t sysfs -o ro sysfs sys
  mount -t cgroup2 cgroup2 sys/fs/cgroup
  mount -t tmpfs tmpfs run
  mount -t tmpfs tmpfs tmp
  mount -t tmpfs -o mode=755 tmpfs dev
  mkdir dev/pts dev/shm
  mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts
  mount -t tmpfs tmpfs dev/shm
  ln -s pts/ptmx dev/ptmx
  for device in null zero full random urandom tty; do
    touch "dev/$device"
    mount --bind "/dev/$device" "dev/$device"
  done
  # A new host must not inherit this machine's local programs, services or disks.
  mount -t tmpfs -o mode=755 tmpfs usr/local/bin
  mount -t tmpfs -o mode=755 tmpfs etc/systemd/system
  rm -f etc/fstab etc/machine-id
  tr -d - </proc/sys/kernel/random/uuid >etc/machine-id # Without a machine id, systemd enables every unit.
  mkdir -p old
  for unit in dev-hugepages.mount dev-mqueue.mount sys-kernel-debug.mount sys-kernel-tracing.mount sys-fs-fuse-connections.mount; do
    ln -s /dev/null "etc/systemd/system/$unit"
  done
  printf '[Unit]\nRequires=dbus.socket systemd-journald.service\nAfter=dbus.socket systemd-journald.service\n' >etc/systemd/system/host.target
  echo "$name" >etc/hostname
  pivot_root . old
  umount --lazy /old
  exec setpriv --bounding-set -sys_module,-sys_time,-sys_rawio,-syslog env -i container=meridian-ci \
    PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
    /usr/lib/systemd/systemd --system --unit=host.target --log-target=journal --show-status=false
}

# start_hosts NAME... starts hosts and waits until they have booted. Host hz-N gets the address 10.0.1.1N, host sh-N
# gets 10.0.2.1N, and host lb-N gets 10.0.9.1N. Hosts a-N, b-N and c-N get 10.0.1.1N, 10.0.2.1N and 10.0.3.1N.
start_hosts() {
  local name
  local -A net=([hz]=1 [sh]=2 [a]=1 [b]=2 [c]=3 [lb]=9)
  for name; do
    address[$name]=10.0.${net[${name%-*}]}.1${name#*-}
    ip netns add "$name"
    ip link add "$name" type veth peer name eth0 netns "$name"
    ip link set "$name" master switch up
    ip -n "$name" address add "${address[$name]}/16" dev eth0
    ip -n "$name" link set lo up
    ip -n "$name" link set eth0 up
    mkdir "$cgroups/$name" "$folder/$name"
    (
      echo "$BASHPID" >"$cgroups/$name/cgroup.procs"
      exec ip netns exec "$name" unshare --mount --pid --uts --ipc --cgroup --fork --kill-child \
        "$ci/hosts/run" host "$name" "$folder/$name"
    ) </dev/null &
    disown
    eventually pgrep --parent "$!" --exact systemd
    pgrep --parent "$!" --exact systemd >"$PIDS/${address[$name]}"
  done
  for name; do
    eventually on "$name" "systemctl is-active host.target"
  done
}

# lose_host NAME destroys a host. It removes the network link first, so that no peer sees a connection close. The host's
# disk is in memory, and disappears with its processes.
lose_host() {
  ip link delete "$1"
  kill -KILL "$(ps -o ppid:1= "$(<"$PIDS/${address[$1]}")")" # This kills unshare, and systemd ends with it.
  eventually grep -qx 'populated 0' "$cgroups/$1/cgroup.events"
  unset "address[$1]"
}

# put_far_away RTT NAME... moves hosts to a second bridge, which is a round trip of RTT away from all other machines.
put_far_away() {
  local name
  wire near-end far-end "$1" &
  eventually ip link show far-end
  ip link add far-switch up type bridge
  ip link set near-end master switch txqueuelen 10000 up
  for name in far-end "${@:2}"; do
    ip link set "$name" master far-switch txqueuelen 10000 up
  done
}

# make_site BRIDGE NAME... moves hosts to a new bridge, which reaches no other machine until join_sites connects it.
make_site() {
  local name
  ip link add "$1" up type bridge
  for name in "${@:2}"; do
    ip link set "$name" master "$1"
  done
}

# join_sites RTT BRIDGE BRIDGE connects two bridges by a link with this round trip. No frame passes from one such link to
# another, so the links may form a loop.
join_sites() {
  wire "$2-$3" "$3-$2" "$1" &
  eventually ip link show "$3-$2"
  attach_link "$2-$3" "$2"
  attach_link "$3-$2" "$3"
}

attach_link() {
  ip link set "$1" master "$2" txqueuelen 10000
  bridge link set dev "$1" isolated on
  ip link set "$1" up
}

# move_host NAME ADDRESS changes the IP address of a running host.
move_host() {
  ip -n "$1" address delete "${address[$1]}/16" dev eth0
  ip -n "$1" address add "$2/16" dev eth0
  mv "$PIDS/${address[$1]}" "$PIDS/$2"
  address[$1]=$2
}

# cut_off NETWORKS HOST... makes hosts drop all packets from and to these networks. It replaces their earlier filters.
cut_off() {
  local name
  for name in "${@:2}"; do
    ip netns exec "$name" nft "flush ruleset; table ip outage {
      chain in { type filter hook input priority 0; ip saddr { $1 } drop; }
      chain out { type filter hook output priority 0; ip daddr { $1 } drop; }; }"
  done
}

# reconnect HOST... removes the packet filters of hosts.
reconnect() {
  local name
  for name; do
    ip netns exec "$name" nft flush ruleset
  done
}

# connections_to HOST prints the number of connections that the balancer lb-1 has to a node's API.
connections_to() { ip netns exec lb-1 ss --no-header --tcp state established dst "${address[$1]}:9410" | wc -l; }

# on HOST COMMAND runs a command on a host, as the user $login or else as root.
on() { timeout --foreground 3m ssh -n "${login:-root}@${address[$1]}" "$2"; }

# eventually COMMAND... retries a command until it succeeds, and fails after two minutes. A backup alone can take one.
eventually() {
  local end=$((SECONDS + 120))
  until "$@" >"$folder/tried" 2>&1; do
    if ((SECONDS > end)); then
      echo "still failing: $*" | cat - "$folder/tried" >&2
      return 1
    fi
    sleep 0.3
  done
}
