// SPDX-License-Identifier: AGPL-3.0-or-later

/** What `batuta ctl doctor` finds on a server that works, but is not prepared for a failure. @module */

import { defineReasons } from "../../lib/base/reason.ts";
import { type DeclaredRemedy, RENEW_CERTIFICATE, run, standalone, step } from "./advice.ts";
import { ONE_REBOOT } from "./losses.ts";
import { NO_LOSS } from "./remedy.ts";

const SET_BUCKET: DeclaredRemedy = {
  description: "Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and choose a bucket.",
  command: "batuta ctl backup bucket BUCKET --s3-endpoint URL",
  loss: NO_LOSS,
};

/** Declares a finding, whose message the caller writes. */
export function finding(description: string, ...remedies: [DeclaredRemedy, ...DeclaredRemedy[]]) {
  return {
    severity: "actionRequired",
    message: (detail: string) => detail,
    description,
    remedies,
  } as const;
}

/** Reasons that only the doctor reports. No controller waits for them. */
export const DoctorReason = defineReasons({
  BackupLocationMissing: finding(
    "The server has neither a backup folder nor a bucket, so nothing is backed up.",
    SET_BUCKET,
  ),
  BackupOnStateDisk: finding(
    "The backups would be lost together with the state that they protect.",
    SET_BUCKET,
    step("Mount another disk at etcdBackup.folder.", NO_LOSS),
  ),
  ServerBackupOutdated: finding(
    "The server has no backup of its own state from the last two intervals, or two days without a schedule.",
    run("Take a backup now.", "batuta ctl backup create --server", NO_LOSS),
  ),
  EtcdBackupOutdated: finding(
    "The cluster has no etcd backup from the last two intervals, or two days without a schedule.",
    run("Take a backup now.", "batuta ctl backup create <cluster>", NO_LOSS),
  ),
  JoinCaMissing: finding(
    "A machine boots without the built-in join CA. It works, but could not join again after a wipe, so its removal waits.",
    {
      description:
        "Upgrade Talos to any later release, which adds the CA. A custom installer for systemd-boot must have the CA itself.",
      command: "batuta ctl cluster upgrade <cluster> --talos VERSION",
      loss: { loss: "availability", loses: "each machine in turn, for one reboot" },
    },
  ),
  MachineInUnknownCluster: finding(
    "A machine runs in a cluster that was created after the server's backup, or was deleted without it. The server can neither use nor wipe it.",
    {
      description:
        "Adopt its cluster, if that still runs and you have its talosconfig. Otherwise erase the machine's disk, and boot it from installation media.",
      loss: { loss: "disk", loses: "the data on the machine, if you erase it" },
    },
  ),
  NotificationTargetMissing: finding(
    "The server sends no notifications of outages, failed backups or expiring certificates.",
    {
      description: "Add a webhook, or a target of another type.",
      command: "batuta ctl notification create on-call --type webhook --url URL",
      loss: NO_LOSS,
    },
  ),
  CredentialExpiring: finding(
    "A CA expires within 90 days, or a certificate, a key or the default join token within 14 days.",
    {
      description:
        "Renew a key or a join token, or rotate a cluster's Talos or Kubernetes CA, before it expires.",
      when: "renewable",
      loss: NO_LOSS,
    },
    {
      description:
        "For another CA of a cluster, which Batuta cannot rotate: move the workloads to a new cluster in time.",
      when: "cluster_ca",
      loss: NO_LOSS,
    },
    {
      description:
        "For the API's CA: set api.tls, or move ca.pem and ca.key out of api.directory to get a new one. Every client must then trust the new certificate.",
      when: "api_ca",
      loss: {
        loss: "availability",
        loses: "the access of each client, until it trusts the new certificate",
      },
    },
    ...RENEW_CERTIFICATE.map((each) => ({ ...each, when: "tls_certificate" })),
    standalone('Issue another with "talosctl config new".', NO_LOSS, "talosconfig"),
    standalone('Issue another with "talosctl kubeconfig".', NO_LOSS, "kubeconfig"),
    standalone('Rotate it with "talosctl rotate-ca".', NO_LOSS, "renewable"),
    standalone(
      "Plan its replacement in time: talosctl cannot rotate this CA.",
      NO_LOSS,
      "cluster_ca",
    ),
    standalone("Check the node's clock, and reboot the node.", ONE_REBOOT, "api_server"),
  ),
  AccessOrphaned: finding(
    "An access rule, a token or a secret names an account or a cluster that does not exist.",
    {
      description:
        "Remove it, unless it is meant for an account or a cluster that you will create.",
      loss: { loss: "change", loses: "the rule, the token or the secret" },
    },
  ),
  ResourceIgnored: finding(
    "An earlier release has stored a resource or a field that has no effect.",
    {
      description: "Delete the resource, or write it again without that field or annotation.",
      loss: { loss: "change", loses: "the resource or the field" },
    },
  ),
  SelectorTakenLiterally: finding(
    "A stored selector has quotes or other syntax of the machine filter. It is taken literally, so it may match everything or nothing.",
    step("Correct the selector, and check in the plan which machines that changes.", NO_LOSS),
  ),
  EvenControlPlaneCount: finding(
    "With an even number of members, etcd survives no more failures than with one member fewer.",
    {
      description: "Add a free machine to the control plane.",
      loss: { loss: "disk", loses: "the content of the install disk that the plan names" },
    },
  ),
  QuorumInOneDomain: finding(
    "etcd loses its quorum if one failure domain fails. It needs control planes in at least three domains.",
    step(
      "Label the machines, and replace a control plane with a machine of another domain. The server moves none by itself.",
      {
        loss: "disk",
        loses: "the local volumes of the replaced control plane, and its successor's install disk",
      },
    ),
  ),
  ControlPlaneOnDHCP: finding(
    "etcd's members find each other by address, and lose their quorum if all get new leases at once.",
    step(
      "Give the control planes their present addresses as static ones. If your DHCP server reserves them, nothing is needed.",
      NO_LOSS,
    ),
  ),
  CoreDNSUnavailable: finding(
    "The machines of a new cluster are ready, but its pods have no DNS.",
    step(
      "Look for pods that do not start. The pod network (CNI) or the registry may be failing.",
      NO_LOSS,
    ),
  ),
  CoreDNSOnOneNode: finding(
    "All CoreDNS replicas run on one node. If it fails, pods have no DNS until Kubernetes replaces them, five minutes later.",
    {
      description:
        "Delete one replica. The other keeps answering, and the scheduler prefers another node for the new one.",
      loss: { loss: "availability", loses: "one replica, for some seconds" },
    },
  ),
  PodMTULowered: finding(
    "Cilium gives pods the smallest MTU of a node's network interfaces, and the tunnel to the server has 1280.",
    step(
      "Set Cilium's Helm value MTU to the MTU of your network, or name your interfaces in the value devices. Then restart Cilium.",
      { loss: "availability", loses: "the pod network of each node, while Cilium restarts" },
    ),
  ),
  HostFirewallEnabled: finding(
    "Cilium's host policies can block the tunnel between a node and the server.",
    step(
      "Allow nodes to reach the server's machine API and WireGuard port, and allow the traffic inside the tunnel.",
      NO_LOSS,
    ),
  ),
  UpgradeToolRunning: finding(
    "A tool in the cluster can upgrade and reboot nodes, regardless of the server's versions and disruption budget.",
    step(
      "Move the tool's checks to the cluster's health checks, and remove the tool or scale it to zero.",
      NO_LOSS,
    ),
  ),
  AutoscalerRunning: finding(
    "An autoscaler creates and deletes nodes without the server. New nodes get no patches or upgrades.",
    step(
      "Adopt the new nodes, or let the autoscaler resize machine sets through the server.",
      NO_LOSS,
    ),
  ),
  GitOpsToolRunning: finding(
    "Flux or Argo CD runs in a cluster that is about to be adopted.",
    step(
      "Keep the tool. The server neither applies nor deletes the objects that it manages.",
      NO_LOSS,
    ),
  ),
  SurveyIncomplete: finding(
    "The server could not read which CNI settings, operators or tools a cluster has.",
    step("Fix the error of the Kubernetes API, and run the doctor again.", NO_LOSS),
  ),
  DeletionProtectionOff: finding(
    "One command, or one deleted file in git, can wipe the cluster.",
    run(
      "Turn on its deletion protection.",
      "batuta ctl cluster set <cluster> --deletion-protection on",
      NO_LOSS,
    ),
  ),
  HealthCheckIneffective: finding(
    "A health check does not pass, or its query has too short a range, so it would not stop a bad patch.",
    step(
      "Fix the application, or correct the check with `batuta ctl cluster set --health-checks`.",
      NO_LOSS,
    ),
  ),
  VersionUnsupported: finding(
    "The cluster's Talos or Kubernetes is deprecated, not offered, incompatible with the other, or too old for fixes.",
    {
      description: "Upgrade the cluster, one step after another.",
      loss: { loss: "availability", loses: "each machine in turn, for a reboot or a restart" },
      when: "offered",
    },
    {
      description:
        "If the server offers no upgrade to supported versions, add the missing releases first.",
      when: "notOffered",
      loss: NO_LOSS,
    },
  ),
  TalosNewerThanServer: finding(
    "A cluster or the image factory has a Talos release that is newer than this Batuta.",
    step("Upgrade Batuta.", NO_LOSS),
  ),
  RecommendedSettingOff: finding(
    "The server's configuration lacks a setting that `batuta init` writes.",
    step(
      "Keep a copy of the state key outside this host. Or, if the owners of the recovery keys may read the secrets of all clusters, set the keys for the server too and restart it.",
      { loss: "protection", loses: "the separation of the keys, if you give them to the server" },
    ),
  ),
});
