// SPDX-License-Identifier: AGPL-3.0-or-later

/** The everyday tasks that the help of `ctl` names. @module */

import type { Example } from "./help.ts";

/** Each task, and its command. */
export const EVERYDAY_TASKS: readonly Example[] = [
  ["cluster health", "cluster list"],
  ["free machines", "machine list"],
  ["static IP", "machine set MACHINE --static-ip 192.0.2.21/24 --gateway 192.0.2.1"],
  ["VIP", "cluster set CLUSTER --vip 192.0.2.10"],
  ["host name", "machine set MACHINE --hostname db-1"],
  ["node label or taint", "machine set MACHINE --node-label k=v --node-taint k=v:NoSchedule"],
  ["extensions", "cluster set CLUSTER --set workers --extension iscsi-tools"],
  ["Cilium instead of Flannel", "cluster set CLUSTER --cni cilium.yaml"],
  ["machine configuration", "machine config MACHINE"],
  ["add a worker", "cluster scale CLUSTER --add MACHINE"],
  ["move a worker to another set", "machine move MACHINE --to SET"],
  ["hardware maintenance", "machine out-of-service MACHINE --reason TEXT --power-off"],
  ["replace a dead machine", "machine replace MACHINE --with SPARE --release"],
  ["upgrade to a minor version", "cluster upgrade CLUSTER --talos 1.14"],
  ["follow a patch or upgrade", "rollout status CLUSTER"],
  ["undo a patch", "rollout undo CLUSTER/PATCH --wait"],
  ["patch many clusters", "fleet patch NAME -f FILE -l SELECTOR --canary TEST-CLUSTER"],
  ["why a node is not ready", "explain MACHINE"],
  ["what happened last night", "events --since 12h"],
  ["restore etcd", "backup restore CLUSTER latest"],
  ["read access", "user create EMAIL --role Reader"],
  ["access to one cluster", "user create EMAIL --role Operator --cluster CLUSTER"],
  ["API token for curl", "serviceaccount token create ACCOUNT (its help shows curl and Node.js)"],
];

/** Follows the tasks: the first static IP or host name of a running node meets this check. */
export const RISK_NOTE = `
A risky change, such as a new IP or host name of a running node, asks on a terminal.
In a script, get the risk's ID with --dry-run, and pass it with --accept-risk.`;

/** How to get the manifests of Cilium. Talos lets no pod load kernel modules or mount cgroups. */
export const CILIUM_EXAMPLE = `
Cilium instead of Flannel (MTU is that of your network):
  helm template cilium cilium --repo https://helm.cilium.io --namespace kube-system \\
    --version 1.19.6 --set rollOutCiliumPods=true,operator.rollOutPods=true \\
    --set MTU=1500,ipam.mode=kubernetes,hubble.tls.auto.method=cronJob \\
    --set kubeProxyReplacement=true,k8sServiceHost=localhost,k8sServicePort=7445 \\
    --set cgroup.autoMount.enabled=false,cgroup.hostRoot=/sys/fs/cgroup \\
    --set 'securityContext.capabilities.cleanCiliumState={NET_ADMIN,SYS_ADMIN,SYS_RESOURCE}' \\
    --set 'securityContext.capabilities.ciliumAgent={CHOWN,KILL,NET_ADMIN,NET_RAW,IPC_LOCK,SYS_ADMIN,SYS_RESOURCE,DAC_OVERRIDE,FOWNER,SETGID,SETUID}' \\
    > cilium.yaml
  batuta ctl cluster set CLUSTER --cni cilium.yaml`;
