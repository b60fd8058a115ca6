# A machine of the test cluster: namespaces for processes, mounts and network, kept open by its own process 1. When that
# exits, the kernel kills everything in the machine and removes its mounts and interfaces, so nothing is left behind.
# Its disk is $run/MACHINE/lib, mounted inside at /var/lib; its logs are in $run/MACHINE/log. Sourced, never run.
# shellcheck shell=bash disable=SC2016,SC2034,SC2154 # others set and use variables; inner scripts expand their own

# machine_boot NAME
machine_boot() {
  local name=$1 outer
  mkdir -p "$run/$name/lib/tmp" "$run/$name/log"
  cgroups_make "$name"
  (
    cgroups_enter "$name"
    exec setsid unshare --net --mount --pid --fork --kill-child --mount-proc "$cache/bin/pause"
  ) </dev/null >>"$run/$name/log/machine.log" 2>&1 &
  outer=$!
  await 10 "process 1 of $name" machine_find_init "$name" "$outer"
  # The host sees none of this, because the mounts belong to the machine. /run is empty, as after a boot. Kernel
  # settings that cannot differ between machines, and that kubelet would change, are replaced by files with the values
  # that it expects.
  machine_run "$name" bash -euc '
    [[ $(readlink /proc/self/ns/mnt) != "$2" ]] || { echo "this shell must not use the mounts of the host" >&2; exit 1; }
    # Without --no-mtab, these would create /run/mount on the host.
    mount --no-mtab --make-rshared /
    mount --no-mtab -t tmpfs -o mode=755 tmpfs /run
    mkdir -p /run/lock /run/sysctl
    mount --bind "$1/log" /var/log
    mount --bind "$1/lib" /var/lib
    for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
      kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
      file=/run/sysctl/$(basename "${setting%=*}")
      echo "${setting#*=}" >"$file"
      mount --bind "$file" "/proc/sys/${setting%=*}"
    done
    ip link set lo up' bash "$run/$name" "$(readlink /proc/self/ns/mnt)"
}

# Process 1 runs its final program once its own /proc is mounted.
machine_find_init() {
  local init
  init=$(pgrep --parent "$2") && [[ $(readlink "/proc/$init/exe") == "$(readlink -f "$cache/bin/pause")" ]] &&
    record "$run/$1/init.pid" "$init"
}

machine_init() { recorded "$run/$1/init.pid" || fail "$1 is not running"; }

# machine_run NAME COMMAND…: runs a command in the machine, in the foreground.
machine_run() {
  local name=$1 init
  init=$(machine_init "$name")
  shift
  nsenter --target "$init" --mount --net --pid -- env TMPDIR=/var/lib/tmp "$@"
}

# machine_daemon NAME COMPONENT COMMAND…: runs a command in the machine, in the background, with its own log.
machine_daemon() {
  local name=$1 component=$2 init
  init=$(machine_init "$name")
  shift 2
  (
    cgroups_enter "$name"
    # Go collects garbage less often: CPU time is scarcer here than memory.
    exec setsid nsenter --target "$init" --mount --net --pid -- env TMPDIR=/var/lib/tmp GOGC=400 "$@"
  ) </dev/null >>"$run/$name/log/$component.log" 2>&1 &
  record "$run/$name/$component.pid" $!
}

ready_or_ended() {
  local file=$1
  shift
  "$@" || ended "$file"
}

# await_daemon SECONDS NAME COMPONENT COMMAND…: repeats the command until it succeeds. Gives up immediately if the
# component exits.
await_daemon() {
  local seconds=$1 name=$2 component=$3
  shift 3
  await "$seconds" "$component of $name to be ready" ready_or_ended "$run/$name/$component.pid" "$@"
  ! ended "$run/$name/$component.pid" || {
    tail -n 20 "$run/$name/log/$component.log" >&2
    fail "$component of $name exited; its log is $run/$name/log/$component.log"
  }
}

# machine_off NAME…: kills all machines at the same time, as in a power failure. Their disks are kept.
machine_off() {
  local name
  for name; do
    # A frozen process cannot exit.
    cgroups_freeze "$name" no
    cgroups_kill "$name" || true
  done
  for name; do
    await 30 "all processes in $name to exit" cgroups_kill "$name"
    cgroups_remove "$name"
    rm -f "$run/$name"/*.pid
  done
}
