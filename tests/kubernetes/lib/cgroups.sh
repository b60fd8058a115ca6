# The cgroups of the machines: /LAB/MACHINE/system for the machine's own processes, /LAB/MACHINE/kubepods for pods.
# Supports both versions of cgroups. In version 1 every controller has its own tree. Next to them there may be a tree of
# version 2 without controllers, which kubelet uses nevertheless. Sourced, never run.
# shellcheck shell=bash disable=SC2034,SC2154 # lab.sh and the others set and use variables

cgroup_trees() {
  if [[ -e /sys/fs/cgroup/cgroup.controllers ]]; then
    echo /sys/fs/cgroup
  else
    awk '$3 ~ "^cgroup" { print $2 }' /proc/mounts | sort -u
  fi
}

# Sets what a new cgroup needs before it can contain processes and delegate its controllers.
cgroup_prepare() {
  local group=$1 parent
  parent=$(dirname "$group")
  mkdir -p "$group"
  if [[ -e $parent/cgroup.subtree_control ]]; then
    sed 's/[^ ]*/+&/g' "$parent/cgroup.controllers" >"$parent/cgroup.subtree_control"
  elif [[ -e $group/cpuset.cpus ]]; then
    cat "$parent/cpuset.cpus" >"$group/cpuset.cpus"
    cat "$parent/cpuset.mems" >"$group/cpuset.mems"
  fi
}

cgroups_make() {
  local tree
  for tree in $(cgroup_trees); do
    cgroup_prepare "$tree/$lab"
    # Eight times the usual weight, because `nice` does not make a build give way to processes of another cgroup.
    [[ ! -e $tree/$lab/cpu.weight ]] || echo 800 >"$tree/$lab/cpu.weight"
    [[ ! -e $tree/$lab/cpu.shares ]] || echo 8192 >"$tree/$lab/cpu.shares"
    cgroup_prepare "$tree/$lab/$1"
    cgroup_prepare "$tree/$lab/$1/system"
  done
}

# Moves the calling (sub)shell into the machine's cgroup.
cgroups_enter() {
  local tree
  for tree in $(cgroup_trees); do
    echo "$BASHPID" >"$tree/$lab/$1/system/cgroup.procs"
  done
}

# The tree in which a machine's processes are found and frozen.
cgroup_main_tree() {
  if [[ -e /sys/fs/cgroup/cgroup.controllers ]]; then echo /sys/fs/cgroup; else echo /sys/fs/cgroup/freezer; fi
}

# cgroups_freeze MACHINE yes|no: freezes all of its processes, or lets them continue.
cgroups_freeze() {
  local group
  group=$(cgroup_main_tree)/$lab/$1
  if [[ -e $group/cgroup.freeze ]]; then
    if [[ $2 == yes ]]; then echo 1; else echo 0; fi >"$group/cgroup.freeze"
  elif [[ -e $group/freezer.state ]]; then
    if [[ $2 == yes ]]; then echo FROZEN; else echo THAWED; fi >"$group/freezer.state"
  fi
}

# The process ids of a machine, or of the whole lab if none is named, including those in pods.
cgroups_processes() {
  local group
  group=$(cgroup_main_tree)/$lab${1:+/$1}
  [[ ! -d $group ]] || find "$group" -name cgroup.procs -exec cat {} +
}

# The CPU time that all machines have used, in seconds. It includes processes that have exited.
cgroups_cpu_seconds() {
  local tree
  for tree in $(cgroup_trees); do
    if [[ -e $tree/$lab/cpuacct.usage ]]; then
      echo $(($(<"$tree/$lab/cpuacct.usage") / 1000000000))
      return
    fi
  done
  awk '$1 == "usage_usec" { print int($2 / 1000000) }' "/sys/fs/cgroup/$lab/cpu.stat"
}

# Kills the processes. Succeeds once there are none.
cgroups_kill() {
  local processes
  mapfile -t processes < <(cgroups_processes "$1")
  ((${#processes[@]})) || return 0
  kill -KILL "${processes[@]}" 2>/dev/null || true # some may have exited meanwhile
  return 1
}

# cgroups_remove [MACHINE]: removes the cgroups of the machine, or of the whole lab. Their processes must have exited.
cgroups_remove() {
  local tree
  for tree in $(cgroup_trees); do
    [[ ! -d $tree/$lab${1:+/$1} ]] || find "$tree/$lab${1:+/$1}" -depth -type d -exec rmdir {} +
  done
}
