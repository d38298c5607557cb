// SPDX-License-Identifier: AGPL-3.0-or-later

/** Judges the health of a cluster by its machines. It reads nothing from the server. @module */

import type { Machine } from "./machine.ts";
import type { Fixture } from "./fixture.ts";

/** The properties in which the machines of a cluster agree once no rollout is half done. */
const SHARED: Readonly<Record<string, (machine: Machine) => unknown>> = {
  "Talos version": ({ version }) => version,
  "extensions": ({ schematic }) => schematic,
  "Kubernetes version": ({ config }) => config?.images.kubelet,
  "certificate authorities": ({ config }) => config?.authorities,
};

/** The reasons why the cluster is not healthy. */
export function listFaults(fixture: Fixture): string[] {
  const { world: { machines, etcd, databases }, size } = fixture;
  const members = machines.filter(({ config, isDead }) => config !== undefined && !isDead);
  const controlPlanes = members.filter(({ isControlPlane }) => isControlPlane);
  const counts = [
    ["control planes", controlPlanes.length, size.controlPlanes],
    ["etcd members", etcd.members.length, size.controlPlanes],
    ["workers", members.length - controlPlanes.length, size.workers],
  ] as const;
  return [
    ...members.flatMap((machine) => {
      const fault = findFault(fixture, machine);
      return fault === undefined ? [] : `${machine.hostname} ${fault}`;
    }),
    ...counts.filter(([, count, wanted]) => count !== wanted)
      .map(([name, count, wanted]) => `there are ${count} ${name} instead of ${wanted}`),
    ...Object.entries(SHARED).filter(([, read]) => new Set(members.map(read)).size > 1)
      .map(([name]) => `the machines differ in their ${name}`),
    ...databases.alarms.keys().map((alarm) => `etcd has the alarm ${alarm}`),
    ...fixture.hooks?.isClean === false ? ["a hook is not undone"] : [],
  ];
}

function findFault({ world, goals }: Fixture, machine: Machine): string | undefined {
  const { id, components, isControlPlane, member } = machine;
  const node = world.nodes.get(id);
  if (!machine.isReachable) return "is not connected";
  if (!machine.isReady || !components?.isHealthy) return "is not healthy";
  if (isControlPlane && !(member?.isRunning && !member.isLearner)) return "has no vote in etcd";
  if (node === undefined) return "has no Node";
  if (node.isCordoned) return "is cordoned";
  if (node.lacksNetwork) return "has no pod network";
  const [missed] = goals.entries().find(([, isMet]) => !isMet(machine)) ?? [];
  return missed && `misses the goal "${missed}"`;
}
