// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** The ways out of a rollout that a replica has stopped. @module */

import { explainCluster } from "../../../server/view/explain/cluster.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { deployApplications, type SimulatedApplications } from "../applications/deployment.ts";
import { type Cell, itemAt, startCell } from "./cell.ts";
import { MINUTE_MS } from "./site.ts";

const TARGETS = {
  "Talos upgrade": "talos",
  "Kubernetes upgrade": "kubernetes",
  "plain patch": "config",
} as const;

/** No new pod of `web` starts on a changed node, and both replicas are on the last worker. */
async function breakWeb(cell: Cell, code: string): Promise<SimulatedApplications> {
  const { site } = cell;
  const applications = await deployApplications(site);
  const { workloads } = applications;
  for (const pod of workloads.podsOf("web")) pod.machine = itemAt(site.workers, -1);
  workloads.isRefused = (app, machine) => app === "web" && cell.runs(machine);
  await cell.start();
  await site.until(
    `the server reports ${code}`,
    () => site.waitCodes.includes(code),
    20 * MINUTE_MS,
  );
  return applications;
}

for (const operation of Object.keys(TARGETS) as (keyof typeof TARGETS)[]) {
  for (const verb of ["undo", "resume"]) {
    Deno.test(`${operation}: "rollout ${verb}" ends the stop, and leaves no taint`, async () => {
      await using cell = await startCell(operation, { controlPlanes: 1, workers: 2 });
      const { site, site: { world } } = cell;
      const code = operation === "plain patch" ? "PatchRolledBack" : "ChangeBreaksWorkload";
      const { workloads, listDown } = await breakWeb(cell, code);
      await site.pass((verb === "undo" ? 20 : 3) * MINUTE_MS);
      const cluster = itemAt(site.list(Cluster), 0).metadata.id;
      const [cause] = await explainCluster(world.state, cluster, world.nowMs);
      const advice = `${cause?.code} ${cause?.message} ${
        cause?.remedies.map(({ command }) => command)
      }`;
      site.expect(
        `explain names the pod and the undo, not: ${advice}`,
        new RegExp(`^${code} .*web-.*rollout undo`).test(advice),
      );

      if (verb === "resume") workloads.isRefused = () => false;
      await site.user.rollout({ verb, target: `${cluster}/${TARGETS[operation]}` });
      const isOpen = (): boolean =>
        !site.workers.some((each) =>
          cell.isCordoned(each) || workloads.taints.get(each.id)?.length
        );
      await site.until(
        "the rollout ends",
        () =>
          site.workers.every((each) => cell.has(each) === (verb === "resume")) && isOpen() &&
          listDown().length === 0,
        20 * MINUTE_MS,
      );
    });
  }
}
