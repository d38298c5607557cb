// SPDX-License-Identifier: AGPL-3.0-or-later

/** What `batuta ctl doctor` finds on a server that works, but is not prepared for a failure. @module */

import { defineReasons } from "../../lib/base/reason.ts";

function finding(description: string, nextStep: string) {
  return {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description,
    nextStep,
  } as const;
}

/** Reasons that only the doctor reports. No controller waits for them. */
export const DoctorReason = defineReasons({
  BackupLocationMissing: finding(
    "The server has neither a backup folder nor a bucket, so nothing is backed up.",
    "Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and choose a bucket.",
  ),
  BackupOnStateDisk: finding(
    "The backups would be lost together with the state that they protect.",
    "Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and choose a bucket. Or mount another disk at etcdBackup.folder.",
  ),
  ServerBackupOutdated: finding(
    "The server has no backup of its own state from the last two intervals, or two days without a schedule.",
    "Take a backup now.",
  ),
  EtcdBackupOutdated: finding(
    "The cluster has no etcd backup from the last two intervals, or two days without a schedule.",
    "Take a backup now.",
  ),
  NotificationTargetMissing: finding(
    "The server sends no notifications of outages, failed backups or expiring certificates.",
    "Add a webhook, or a target of another type.",
  ),
  CredentialExpiring: finding(
    "A CA expires within 90 days, or a certificate, a key or the default join token within 14 days.",
    "Renew it before it expires.",
  ),
  AccessOrphaned: finding(
    "An access rule, a token or a secret names an account or a cluster that does not exist.",
    "Remove it, unless it is meant for an account or a cluster that you will create.",
  ),
  EvenControlPlaneCount: finding(
    "With an even number of members, etcd survives no more failures than with one member fewer.",
    "Add a free machine to the control plane.",
  ),
  QuorumInOneDomain: finding(
    "etcd loses its quorum if one failure domain fails. It needs control planes in at least three domains.",
    "Label the machines, and replace a control plane with a machine of another domain. The server moves none by itself.",
  ),
  ControlPlaneOnDHCP: finding(
    "etcd's members find each other by address, and lose their quorum if all get new leases at once.",
    "Give the control planes their present addresses as static ones. If your DHCP server reserves them, nothing is needed.",
  ),
  CoreDNSOnOneNode: finding(
    "All CoreDNS replicas run on one node. If it fails, pods have no DNS until Kubernetes replaces them, five minutes later.",
    "Delete one replica. The other keeps answering, and the scheduler prefers another node for the new one.",
  ),
  PodMTULowered: finding(
    "Cilium gives pods the smallest MTU of a node's network interfaces, and the tunnel to the server has 1280.",
    "Set Cilium's Helm value MTU to the MTU of your network, or name your interfaces in the value devices. Then restart Cilium.",
  ),
  HostFirewallEnabled: finding(
    "Cilium's host policies can block the tunnel between a node and the server.",
    "Allow nodes to reach the server's machine API and WireGuard port, and allow the traffic inside the tunnel.",
  ),
  UpgradeToolRunning: finding(
    "A tool in the cluster can upgrade and reboot nodes, regardless of the server's versions and disruption budget.",
    "Move the tool's checks to the cluster's health checks, and remove the tool or scale it to zero.",
  ),
  AutoscalerRunning: finding(
    "An autoscaler creates and deletes nodes without the server. New nodes get no patches or upgrades.",
    "Adopt the new nodes, or let the autoscaler resize machine sets through the server.",
  ),
  GitOpsToolRunning: finding(
    "Flux or Argo CD runs in a cluster that is about to be adopted.",
    "Keep the tool. The server neither applies nor deletes the objects that it manages.",
  ),
  SurveyIncomplete: finding(
    "The server could not read which CNI settings, operators or tools a cluster has.",
    "Fix the error of the Kubernetes API. The server tries again.",
  ),
  DeletionProtectionOff: finding(
    "One command, or one deleted file in git, can wipe the cluster.",
    "Turn on its deletion protection.",
  ),
  HealthCheckIneffective: finding(
    "A health check does not pass, or its query has too short a range, so it would not stop a bad patch.",
    "Fix the application, or correct the check with `batuta ctl cluster set --health-checks`.",
  ),
  VersionUnsupported: finding(
    "The cluster's Talos or Kubernetes is deprecated, not offered, incompatible with the other, or too old for fixes.",
    "Upgrade the cluster, one step after another.",
  ),
  TalosNewerThanServer: finding(
    "A cluster or the image factory has a Talos release that is newer than this Batuta.",
    "Upgrade Batuta.",
  ),
  RecommendedSettingOff: finding(
    "The server's configuration lacks a setting that `batuta init` writes.",
    "Set the key and restart the server. With Compose, edit batuta.yaml on the host; with Helm, the value config.",
  ),
});
