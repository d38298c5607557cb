// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reports whether etcd, the endpoint and DNS survive the loss of one control plane. @module */

import { lacksControlPlanes, type LiveCluster, type LiveNode } from "../live_cluster.ts";
import { apiServersOf } from "../node_config.ts";
import { CheckReason } from "../../../resources/reasons/check.ts";
import {
  type CheckLine,
  lineOf,
  lineOfReason,
  NEEDS_ADMIN,
  notChecked,
  onEachNode,
  orPassed,
} from "../report.ts";
import { readDnsPlacement } from "../../../controllers/kubernetes/dns_placement.ts";
import { faultTolerance, findQuorumRisk } from "../../../controllers/safety/etcd/quorum.ts";
import { isServing } from "../../../controllers/safety/evidence/condition.ts";
import { bootFactsOf } from "../../../controllers/safety/independence/boot_facts.ts";
import { checkBootEndpoint } from "../../../controllers/safety/independence/dependencies.ts";
import { DoctorReason } from "../../../resources/reasons/doctor.ts";
import { IndependenceReason } from "../../../resources/reasons/independence.ts";

function checkQuorum({ etcd, controlPlanes }: LiveCluster): readonly CheckLine[] {
  if (typeof etcd === "string") return [notChecked("etcd's quorum", etcd)];
  const voters = etcd.members.filter(({ isLearner }) => !isLearner).length;
  if (faultTolerance(voters) === 0) {
    const members = voters === 1 ? "the only etcd member" : "either of the two etcd members";
    return [
      lineOfReason(
        "warning",
        CheckReason.EtcdNotRedundant(`the Kubernetes API stops without ${members}`),
      ),
    ];
  }
  // The section on etcd has the alarm, which is the cause.
  const alarms = [...etcd.statuses?.values() ?? []].flatMap(({ alarms = [] }) => alarms);
  if (alarms.some(({ type }) => type === "CORRUPT")) {
    return [notChecked("etcd's quorum", "a member is corrupt")];
  }
  const serving = [...etcd.alive.values()].map(({ machineId }) => machineId);
  const risks = controlPlanes.filter(({ name }) => serving.includes(name)).flatMap(({ name }) =>
    findQuorumRisk(etcd, { reboots: name }) ?? []
  );
  return orPassed(
    risks.map((reason) => lineOf("serious", reason)),
    `etcd keeps its quorum without any one of its ${voters} members`,
  );
}

/** Every node is judged as a worker, because clients such as kubectl need the endpoint too. */
function checkEndpoint({ config }: LiveNode, { controlPlanes }: LiveCluster): readonly CheckLine[] {
  const facts = bootFactsOf(config);
  if (facts === undefined) return [notChecked("the endpoint", NEEDS_ADMIN)];
  const endpoint = `the endpoint ${facts.endpointHost}`;
  const { EndpointIsOneControlPlane, EndpointNotVerified } = IndependenceReason;
  const reasons = checkBootEndpoint({
    running: { ...facts, isControlPlane: false },
    apiServers: apiServersOf(controlPlanes),
  });
  return orPassed(
    reasons.flatMap((reason) => {
      switch (reason.code) {
        case EndpointIsOneControlPlane.code:
          return lineOfReason("warning", {
            ...reason,
            message: `${endpoint} leads to only one control plane`,
          });
        case EndpointNotVerified.code:
          return notChecked(
            endpoint,
            "it is no address or Talos VIP of a control plane; test it while one is off",
          );
        default:
          return notChecked(endpoint, "a management server provides it");
      }
    }),
    `${endpoint} leads to several control planes`,
  );
}

function checkEndpoints(cluster: LiveCluster): readonly CheckLine[] {
  const { etcd, controlPlanes, nodes } = cluster;
  const members = typeof etcd === "string" ? controlPlanes.length : etcd.members.length;
  // No endpoint helps once etcd has stopped.
  if (faultTolerance(members) === 0) return [];
  if (controlPlanes.length < members) {
    return [notChecked("the endpoint", "not all control planes have answered")];
  }
  const isProven = cluster.hasApi && cluster.refusing.length === 0 &&
    controlPlanes.every(({ status }) => isServing(status));
  return onEachNode(
    nodes,
    (node) =>
      checkEndpoint(node, cluster).map((line) =>
        line.status === "ok" && !isProven
          ? notChecked("the endpoint", "not all API servers are known to work")
          : line
      ),
  );
}

async function checkDns({ list, controlPlanes }: LiveCluster): Promise<CheckLine[]> {
  const placement = await readDnsPlacement(list);
  if (placement.kind === "unknown") return [notChecked("CoreDNS", "its pods were not read")];
  if (placement.kind !== "shared") return [];
  // The section on drains names a worker that has all replicas.
  if (!controlPlanes.some(({ nodename }) => nodename === placement.pod.node)) return [];
  return [
    lineOfReason(
      "warning",
      DoctorReason.CoreDNSOnOneNode(`all CoreDNS replicas run on ${placement.pod.node}`),
    ),
  ];
}

export async function reportControlPlaneLoss(cluster: LiveCluster): Promise<CheckLine[]> {
  const lines = lacksControlPlanes(cluster)
    ? [
      notChecked(
        "etcd's quorum and the endpoint",
        'not all members were read; compare "talosctl etcd members" with the nodes above',
      ),
    ]
    : [...checkQuorum(cluster), ...checkEndpoints(cluster)];
  return [...lines, ...await checkDns(cluster)];
}
