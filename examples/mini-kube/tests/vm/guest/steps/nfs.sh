#!/usr/bin/env bash
# Processes and containers on two nodes share a directory of the kernel's NFS server, which then hangs.
share=/srv/share
install -dm777 "$share" "$share/old"
echo kept >"$share/old/file"
# Root may delete everything, so only the nodes' care protects the files.
echo "$share 192.0.2.0/24(rw,no_root_squash,no_subtree_check,fsid=1)" >/etc/exports
printf '[nfsd]\ngrace-time=10\n' >/etc/nfs.conf
check "the NFS server starts" timeout 120 systemctl start nfs-server
if grep -q ENABLED=yes /etc/ufw/ufw.conf; then check "ufw admits NFS" ufw allow 2049/tcp; fi
archives='image-archives: /vm-test/archives'
if ! grep -qx "$archives" /etc/mini-kube/server.yaml; then
  check "an image is packed" pack_busybox
  echo "$archives" >>/etc/mini-kube/server.yaml
  check "the server restarts with it" systemctl restart mini-kube-server
fi
add_far "$archives"

# Both nodes have one host name. With the same version of NFS, the server would take them for one client.
source="server: 192.0.2.1, path: $share"
many="storageClassName: '', accessModes: [ReadWriteMany]"
check "a PersistentVolume is created" api persistentvolumes --header 'Content-Type: application/yaml' --data-binary \
  "{apiVersion: v1, kind: PersistentVolume, metadata: {name: share},
    spec: {$many, capacity: {storage: 1Gi}, mountOptions: [nfsvers=4.1, noac], nfs: {$source}}}"
check "a claim is created" create persistentvolumeclaims \
  "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: share}, spec: {$many, resources: {requests: {storage: 1Gi}}}}"

declare -A volume=([vm]="nfs: {$source" [far]='persistentVolumeClaim: {claimName: share') other=([vm]=far [far]=vm)
declare -A program=([process]="image: 'file:///bin/busybox', args: [" [oci]="image: 'localhost/busybox:1', command: [/busybox,")
places=({process,oci}-{vm,far})
# start CLASS-NODE ROLE SCRIPT VOLUME [FIELDS OF THE MOUNT]
start() {
  create pods "{apiVersion: v1, kind: Pod, metadata: {name: $1-$2, labels: {step: nfs}}, spec: {runtimeClassName: ${1%-*},
    nodeName: ${1#*-}, restartPolicy: Never, terminationGracePeriodSeconds: 1, volumes: [{name: data, $4}],
    containers: [{name: main, ${program[${1%-*}]} sh, -c, '$3'], volumeMounts: [{name: data, mountPath: /mnt${5:+, $5}}]}]}}" ||
    cat /run/created.log
}
says() { api "namespaces/default/pods/$1/log" | tee /dev/stderr | grep "$2"; }
is_gone() { shows "namespaces/default/pods/$1" '"reason":"NotFound"'; }

for place in "${places[@]}"; do
  node="${place#*-}"
  # Listing the directory makes the client look for new files.
  start "$place" writer "echo from $place >/mnt/$place
    ; until ls /mnt && grep from /mnt/${place%-*}-${other[$node]}; do sleep 3; done; exec sleep 1d" "${volume[$node]}}"
  start "$place" reader 'grep kept /mnt/old/file && rm -f /mnt/old/file' "${volume[$node]}, readOnly: true}"
  start "$place" part 'grep kept /mnt/file && rm -f /mnt/file; exec sleep 1d' "${volume[$node]}}" 'subPath: old, readOnly: true'
done
for place in "${places[@]}"; do
  check "$place: a pod reads what the other node wrote" soon says "$place-writer" "from ${place%-*}-${other[${place#*-}]}"
  check "$place: readOnly holds for a volume" soon says "$place-reader" 'Read-only file system'
  check "$place: and for the mount of a subPath" soon says "$place-part" 'Read-only file system'
done
check "mounts have nosuid and nodev" grep 'mini-kube/server.* nfs4 rw,nosuid,nodev' /proc/mounts
check "mountOptions apply" grep 'mini-kube/agent.* nfs4 .*vers=4\.1.*,noac,' /proc/mounts

# No page was asked for until now, so the nodes have no figures of the volume to answer with.
mounted="$(awk '$3 == "nfs4" { print $2; exit }' /proc/mounts)"
nft 'add table ip hang; add chain ip hang in { type filter hook input priority -10; }; add rule ip hang in tcp dport 2049 drop'
hangs() { timeout 3 stat --file-system "$mounted"; [ $? = 124 ]; }
check "the NFS server hangs" hangs
for node in vm far; do
  start "process-$node" late 'cat /mnt/old/file' "${volume[$node]}}"
  check "$node: stats/summary answers" shows "nodes/$node/proxy/stats/summary" "oci-$node-writer"
  check "$node: /metrics answers" shows "nodes/$node/proxy/metrics" kubelet_running_pods
done
for place in "${places[@]}"; do
  delete "$place-part"
  start "$place" other 'touch /mnt/file' 'emptyDir: {}'
done
for place in "${places[@]}"; do
  check "$place: another pod starts and ends" soon shows "namespaces/default/pods/$place-other" '"phase":"Succeeded"'
  delete "$place-other"
  check "$place: it is deleted" soon is_gone "$place-other"
  check "$place: so is a pod with the volume" soon is_gone "$place-part"
done
check "the NFS server is back" nft delete table ip hang
for node in vm far; do check "$node: a pod that has waited for it starts" soon says "process-$node-late" kept; done
check "the claim is measured" soon shows nodes/far/proxy/metrics 'persistentvolumeclaim="share"'

all='namespaces/default/pods?labelSelector=step%3Dnfs'
check "the pods are deleted" api "$all" --request DELETE
check "they are gone" soon shows "$all" '"items":\[\]'
has_mounts() { cat /proc/[0-9]*/mounts 2>/dev/null | grep ' nfs4 '; }
check "no process has a mount of the server" soon not has_mounts
is_intact() {
  diff <(cd "$share" && grep -r . | sort) <({ echo old/file:kept && for it in "${places[@]}"; do echo "$it:from $it"; done; } | sort)
}
check "the files on the server are intact" is_intact

start oci-far last 'cat /mnt/old/file; exec sleep 1d' "${volume[far]}}"
check "a last pod mounts the volume" soon says oci-far-last kept
remove_far
check "that has removed the mount" soon not has_mounts
check "and none of the server's files" is_intact
check "the NFS server stops" systemctl stop nfs-server
