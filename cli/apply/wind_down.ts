// SPDX-License-Identifier: AGPL-3.0-or-later

/** Ends a rollout, and removes what a server would remove later. @module */

import { setTaint } from "../../controllers/kubernetes/rollout_taint.ts";
import { createProbeRunner } from "../../controllers/safety/probes/runner.ts";
import { findSubject } from "../../controllers/safety/probes/subject.ts";
import { findKubernetesTarget } from "../../controllers/shared/kubernetes_target.ts";
import { isRolloutTaint, ROLLOUT_TAINT } from "../../adapters/kubernetes/placement_objects.ts";
import { asText, asTrees, valueAt } from "../../adapters/kubernetes/objects.ts";
import { listResources, peekResource } from "../../lib/cosi/typed.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import {
  ConfigVerification,
  RebootVerification,
} from "../../resources/config/config_verification.ts";
import { ClusterHookStatus, MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { mapNodes } from "../ctl/map_nodes.ts";
import { namesOf } from "./effects.ts";
import { attempt, waitUntil } from "./ending.ts";
import { hold } from "./follow.ts";
import type { Rollout } from "./rollout.ts";

/** The time for the controllers to end the drains, and to run the `after` Jobs of their hooks. */
const UNDRAIN_MS = 30_000;
/** The time for the last writes. The only API server may just be coming back. */
export const LAST_WRITES_MS = 30_000;
const RETRY_MS = 2_000;

/** Returns the Nodes that may still have the taint. */
async function removeTaints({ calls, cluster, reader, signal, plan }: Rollout): Promise<string[]> {
  const target = await findKubernetesTarget(cluster, reader);
  // The watch may lag behind the last write, so it is asked only if the API does not answer.
  const listed = target &&
    await attempt(calls.kubernetes.list(target, "/api/v1/nodes", { signal }));
  if (target === undefined || !Array.isArray(listed)) {
    const seen = calls.watches.look(cluster);
    return "nodes" in seen
      ? seen.nodes.flatMap((each) => each.hasRolloutTaint ? each.name : [])
      : plan.nodes.length < 2
      ? []
      : plan.nodes.map(({ nodename }) => nodename);
  }
  const left: string[] = [];
  for (const node of listed) {
    if (!asTrees(valueAt(node, "spec", "taints")).some(isRolloutTaint)) continue;
    const name = asText(valueAt(node, "metadata", "name"));
    const removal = setTaint(calls.kubernetes, target, { name, isWanted: false }, signal);
    if (await attempt(removal) !== undefined) left.push(name);
  }
  return left;
}

/** A server keeps the probe pods of a canary until the end of its watch. A dead run's may be anywhere. */
async function removeProbes(run: Rollout): Promise<void> {
  const { state, reader, calls, clock, signal, followsDeadRun } = run;
  const owners = [["config", ConfigVerification], ["reboot", RebootVerification]] as const;
  await mapNodes(listResources(state, ClusterMachine), async (machine) => {
    for (const [owner, type] of owners) {
      if (!followsDeadRun && !peekResource(state, type, machine.metadata.id)?.spec.hasObjects) {
        continue;
      }
      const subject = await findSubject(machine, reader);
      await createProbeRunner({ ...calls, clock }, owner).cleanUp(subject, signal);
    }
  });
}

/** Stops the controllers. Returns a line for each thing that stays in the cluster. */
export async function windDown(run: Rollout, isComplete: boolean): Promise<string[]> {
  const { state, cluster, marker, plan } = run;
  const listHooks = () => peekResource(state, ClusterHookStatus, cluster)?.spec.runs ?? [];
  if (!isComplete) {
    await hold(run, "pause");
    await waitUntil(run, UNDRAIN_MS, () => {
      const failed = marker.listUnverified();
      const isSpared = (id: string): boolean => !failed.includes(id);
      return !listResources(state, MachineDisruption).some(({ metadata, spec }) =>
        spec.cordoned && isSpared(metadata.id) && marker.listCordoned().includes(metadata.id)
      ) && !listHooks().some(({ machines }) => machines.every(({ id }) => isSpared(id)));
    }, 500);
  }
  await run.stop();
  // A node that has failed keeps its cordon, as under a server.
  const unverified = marker.listUnverified();
  const others = plan.nodes.map(({ id }) => id).filter((id) => !unverified.includes(id));
  let tainted: string[] = [];
  await removeProbes(run);
  await waitUntil(run, LAST_WRITES_MS, async () => {
    const results = [await marker.uncordon(others), await marker.sync()];
    tainted = await removeTaints(run);
    return results.every(Boolean) && tainted.length === 0;
  }, RETRY_MS);
  const named = (ids: readonly string[]) =>
    namesOf(plan.nodes.filter(({ id }) => ids.includes(id)));
  const hooks = [...new Set(listHooks().map(({ hook }) => hook))];
  return [
    unverified.length > 0 && `Not verified: ${named(unverified)}.`,
    marker.listCordoned().length > 0 && `Still cordoned: ${named(marker.listCordoned())}.`,
    tainted.length > 0 &&
    `Possibly still tainted with ${ROLLOUT_TAINT.key}: ${tainted.join(", ")}.`,
    hooks.length > 0 && `Hooks whose \`after\` Job is still due: ${hooks.join(", ")}.`,
  ].filter((line) => typeof line === "string");
}
