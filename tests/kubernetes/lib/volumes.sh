# Volumes are folders on a node's disk, $run/NODE/lib/volumes/NAME. None is created or cleared automatically: a volume
# whose claim was deleted keeps its data until it is recycled. Sourced, never run.
# shellcheck shell=bash disable=SC2034,SC2154 # lab.sh and the others set and use variables

# volume_add NODE [CLASS]: adds a volume on that node.
volume_add() { volume_publish "$(volume_folder "$1")" "${2:-local}" 1Gi; }

# volume_add_expandable NODE: adds a file system of 256 MiB. It is in memory, so it is lost when the node is powered off.
volume_add_expandable() {
  local name
  name=$(volume_folder "$1")
  machine_run "$1" mount --no-mtab -t tmpfs -o size=256m tmpfs "/var/lib/volumes/$name"
  volume_publish "$name" expandable 256Mi
}

# volume_folder NODE: creates the folder of a new volume, and prints its name.
volume_folder() {
  local node=$1 number=1
  while [[ -e $run/$node/lib/volumes/$node-$number ]]; do ((number += 1)); done
  mkdir -p "$run/$node/lib/volumes/$node-$number"
  echo "$node-$number"
}

# volume_publish NAME CLASS SIZE
volume_publish() {
  kubectl create --filename - <<YAML
apiVersion: v1
kind: PersistentVolume
metadata: {name: $1}
spec:
  storageClassName: $2
  capacity: {storage: $3}
  accessModes: [ReadWriteOnce]
  persistentVolumeReclaimPolicy: Retain
  local: {path: /var/lib/volumes/$1}
  nodeAffinity:
    required:
      nodeSelectorTerms:
      - matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [${1%-*}]}]
YAML
}

# Does what a storage driver does for claims that request more than they have: enlarges the mounted file system, and
# reports its size. The claim comes before its volume, or the kubelet would try to expand it too.
volumes_expand() {
  local claims namespace claim requested actual name
  claims=$(kubectl get persistentvolumeclaims --all-namespaces --output \
    jsonpath='{range .items[?(@.spec.storageClassName=="expandable")]}{.metadata.namespace} {.metadata.name} {.spec.resources.requests.storage} {.status.capacity.storage} {.spec.volumeName}{"\n"}{end}')
  while read -r namespace claim requested actual name; do
    [[ -n $name && $requested != "$actual" ]] || continue
    machine_run "${name%-*}" mount --no-mtab -o "remount,size=$(numfmt --from=auto "$requested")" "/var/lib/volumes/$name"
    kubectl --namespace "$namespace" patch persistentvolumeclaim "$claim" --subresource status --type merge \
      --patch "{\"status\": {\"capacity\": {\"storage\": \"$requested\"}}}"
    kubectl patch persistentvolume "$name" --type merge --patch "{\"spec\": {\"capacity\": {\"storage\": \"$requested\"}}}"
  done <<<"$claims"
}

# Empties the volumes whose claims were deleted, and makes them available again. Expandable ones are used only once.
volumes_recycle() {
  local volume name
  for volume in $(kubectl get persistentvolumes \
    --output jsonpath='{range .items[?(@.status.phase=="Released")]}{.spec.storageClassName}/{.metadata.name}{"\n"}{end}'); do
    name=${volume#*/}
    if [[ $volume == expandable/* ]]; then
      kubectl delete persistentvolume "$name" --ignore-not-found --wait=false
      continue
    fi
    find "$run/${name%-*}/lib/volumes/$name" -mindepth 1 -delete
    kubectl patch persistentvolume "$name" --type json --patch '[{"op": "remove", "path": "/spec/claimRef"}]'
  done
}
