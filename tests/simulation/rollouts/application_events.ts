// SPDX-License-Identifier: AGPL-3.0-or-later

/** The columns of the table in which the clients of the applications judge. @module */

import { type ApplicationName, REPLICATED } from "../../support/applications/manifests.ts";
import {
  addWorkloads,
  deployApplications,
  type SimulatedApplications,
} from "../applications/deployment.ts";
import { type Cell, NEXT_MS, STOPPED_MS } from "./cell.ts";
import { MINUTE_MS } from "../world/site.ts";

/** A rollout that has made no call for this long has reached its verdict. */
const VERDICT_MS = 7 * MINUTE_MS;

/** A harmless change costs no request, and a later outage of the databases undoes nothing. */
export async function isHarmless(cell: Cell): Promise<void> {
  const { site } = cell;
  const { workloads, mustAnswer, harmed, listDown } = await deployApplications(site);
  const staying = ["cache", "store", "leader", "job"].flatMap((app) => workloads.podsOf(app));
  await cell.start();
  await cell.finishes();
  site.expect(`${listDown()} answer again`, listDown().length === 0);
  for (const name of REPLICATED) site.expect(`${name} loses no request`, !harmed.has(name));
  if (cell.operation.reboots === 0) {
    site.expect("no node is cordoned", !site.calls.all.some(({ action }) => action === "cordon"));
    for (const pod of staying) site.expect(`${pod.name} stays`, workloads.pods.includes(pod));
  }

  mustAnswer.delete("web");
  workloads.isRefused = (app) => app === "web" || app === "store";
  await cell.spares(cell.machines, STOPPED_MS);
  workloads.isRefused = () => false;
  await cell.spares(cell.machines, MINUTE_MS);
}

/** Changed nodes lose the database of two replicas, one of which must answer at all times. */
export function breaksReplicas(cell: Cell): Promise<void> {
  return losesDatabase(cell, "web");
}

/** The same for one replica with a volume, which must come back. */
export async function breaksOnlyReplica(cell: Cell): Promise<void> {
  if (cell.name !== "Kubernetes upgrade") return await losesDatabase(cell, "store");
  // The pod stays on its node, and no upgrade is rolled back, so it needs the user's undo.
  const { site } = cell;
  const { workloads, listDown } = await deployApplications(site);
  workloads.isRefused = (app, machine) => app === "store" && cell.runs(machine);
  await cell.start();
  await site.until("the upgrade fails", () => site.waitCodes.includes("HealthGateFailed"));
  site.expect("store is down", listDown().includes("store"));
  await cell.operation.undo(site);
  await site.until("store answers again", () => listDown().length === 0, NEXT_MS);
}

async function losesDatabase(cell: Cell, victim: ApplicationName): Promise<void> {
  const applications = await deployApplications(cell.site);
  applications.workloads.isRefused = (app, machine) => app === victim && cell.runs(machine);
  await expectStop(cell, applications);
}

/** Changed nodes lose a label that `web` selects, so its last replica has nowhere to go. */
export async function takesRoom(cell: Cell): Promise<void> {
  const applications = await deployApplications(cell.site);
  const { workloads, workloads: { labelsOf } } = applications;
  workloads.labelsOf = (machine) => cell.runs(machine) ? {} : labelsOf(machine);
  if (cell.name === "Kubernetes upgrade") return await expectNoEviction(cell, applications);
  await expectStop(cell, applications);
}

/** No new pod of a workload starts on any node. The change is held, and continues after the repair. */
export async function cannotRestart(cell: Cell): Promise<void> {
  const { site } = cell;
  const applications = await deployApplications(site);
  applications.workloads.hasConfigMap = false;
  if (cell.name === "Kubernetes upgrade") return await expectNoEviction(cell, applications);
  await expectStop(cell, applications);
  site.expect("nothing is undone", cell.changed.every((each) => cell.has(each)));
  const reasons = site.server?.waits.map(({ reason }) => reason) ?? [];
  site.expect(
    "the server names the pod and its error",
    reasons.some((each) => /orphan-.*CreateContainerConfigError/.test(each)),
  );
  applications.workloads.hasConfigMap = true;
  await cell.finishes();
}

/**
 * A DaemonSet's pod starts only while a Deployment works, as a CSI plugin needs its manager. With one
 * worker, the health gate can pass only after the uncordon.
 */
export async function daemonSetNeedsEvictedPod(cell: Cell): Promise<void> {
  const { site } = cell;
  const workloads = await addWorkloads(site, ["cache", "ingress"]);
  const answers = (app: ApplicationName): boolean =>
    workloads.podsOf(app).some((pod) => pod.answers && pod.isEndpoint);
  workloads.isRefused = (app, machine) =>
    app === "ingress" && site.calls.to(machine, "reboot").length > 0 && !answers("cache");
  await site.pass(1.5 * MINUTE_MS);
  site.expect("the DaemonSet works at first", answers("ingress"));
  await cell.start();
  await cell.finishes();
  site.expect("both work again", answers("cache") && answers("ingress"));
}

/** A new kubelet takes over the running pods, so a harm to new pods does not show. */
async function expectNoEviction(
  cell: Cell,
  { workloads, harmed }: SimulatedApplications,
): Promise<void> {
  const before = [...workloads.pods];
  await cell.start();
  await cell.finishes();
  cell.site.expect("every pod stays", before.every((pod) => workloads.pods.includes(pod)));
  cell.site.expect("no request fails", harmed.size === 0);
}

/** A worker stays unchanged and uncordoned, and every application answers without help. */
async function expectStop(cell: Cell, { listDown }: SimulatedApplications): Promise<void> {
  const { site, site: { world } } = cell;
  await cell.start();
  await site.until("the rollout comes to rest", () => world.nowMs - world.changedMs > VERDICT_MS);
  const unchanged = site.workers.filter((each) => !cell.has(each));
  site.expect("a worker is unchanged", unchanged.length > 0);
  site.expect("no unchanged worker is cordoned", !unchanged.some((each) => cell.isCordoned(each)));
  site.expect(`${listDown()} answer`, listDown().length === 0);
}
