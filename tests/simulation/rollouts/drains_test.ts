// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** The ways out of a rollout that a replica has stopped. @module */

import { Cluster } from "../../../resources/cluster/cluster.ts";
import { deployApplications, type SimulatedApplications } from "../applications/deployment.ts";
import { type Cell, itemAt, startCell } from "./cell.ts";
import { MINUTE_MS } from "../world/site.ts";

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
      const { site } = cell;
      const code = operation === "plain patch" ? "PatchRolledBack" : "ChangeBreaksWorkload";
      const { workloads, listDown } = await breakWeb(cell, code);
      await site.pass((verb === "undo" ? 20 : 3) * MINUTE_MS);
      const cluster = itemAt(site.list(Cluster), 0).metadata.id;
      const waits = site.server?.waits.filter((wait) => wait.code === code) ?? [];
      site.expect(
        "the server names the pod",
        waits.some(({ reason }) => /pod \S+web-/.test(reason)),
      );

      if (verb === "resume") workloads.isRefused = () => false;
      await site.user.rollout({ verb, target: `${cluster}/${TARGETS[operation]}` });
      const isOpen = (): boolean =>
        !site.workers.some((each) =>
          cell.isCordoned(each) || workloads.taints.get(each.nodeName)?.length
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
