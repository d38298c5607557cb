// SPDX-License-Identifier: AGPL-3.0-or-later

/** A simulated cluster whose faults nobody has repaired. @module */

import { NAMESPACE, workload } from "../../support/applications/manifests.ts";
import { LAYOUT } from "../world/cluster.ts";
import type { Fixture } from "../world/fixture.ts";
import { addWorkloads } from "./deployment.ts";
import type { Workloads } from "./workloads.ts";

const SITE = { kubernetes: LAYOUT.kubernetes };
const TWO = { replicas: 2 };

const OBJECTS = [
  workload(SITE, "halved", { spec: TWO }),
  workload(SITE, "queue", { kind: "StatefulSet", spec: TWO }),
  workload(SITE, "abandoned", { container: { envFrom: [{ configMapRef: { name: "orphan" } }] } }),
  workload(SITE, "guarded", {}),
  { apiVersion: "v1", kind: "ConfigMap", metadata: { namespace: NAMESPACE, name: "orphan" } },
  {
    apiVersion: "policy/v1",
    kind: "PodDisruptionBudget",
    metadata: { namespace: NAMESPACE, name: "guarded" },
    spec: { maxUnavailable: 0, selector: { matchLabels: { app: "guarded" } } },
  },
];

/** The workloads that would stop a reboot of the workers, sorted. */
export const AT_STAKE: readonly string[] = ["abandoned", "guarded", "halved", "queue"].map((name) =>
  `${NAMESPACE}/${name}`
);

/**
 * Beside `web`, `leader`, `job` and `broken`: `halved` has a replica that fails its probe, `queue`
 * a Pending first member, `abandoned` no ConfigMap, and `guarded` a budget that allows no eviction.
 */
export async function neglect(fixture: Fixture): Promise<Workloads> {
  fixture.losses.judgesDrains = false;
  fixture.site.wrapsApiPorts = true;
  const workloads = await addWorkloads(fixture.site, ["web", "leader", "job", "broken"], OBJECTS);
  await fixture.wait(1);
  workloads.hasConfigMap = false;
  workloads.unschedulable.add("queue-0");
  for (const pod of workloads.podsOf("queue").slice(0, 1)) workloads.evict(pod);
  for (const pod of workloads.podsOf("halved").slice(0, 1)) workloads.failing.add(pod);
  await fixture.wait(1.5);
  return workloads;
}
