// SPDX-License-Identifier: AGPL-3.0-or-later

/** Deploys the applications in a simulated cluster, with a client that calls them in every step. @module */

import { isRolloutTaint } from "../../../adapters/kubernetes/placement_objects.ts";
import { rolloutTaintReconciler } from "../../../controllers/kubernetes/rollout_taint.ts";
import {
  APPLICATION_NAMES,
  type ApplicationName,
  applicationObjects,
  REPLICATED,
} from "../../support/applications/manifests.ts";
import { LAYOUT } from "../world/cluster.ts";
import { MINUTE_MS, type RolloutSite } from "../world/site.ts";
import { observeCluster } from "../server/watches.ts";
import { CLUSTER } from "../world/world.ts";
import { taintCalls, withApplications } from "./api.ts";
import { Workloads } from "./workloads.ts";
import { KubernetesSession } from "../../../resources/kubernetes/session.ts";
import type { Tree } from "../../../adapters/kubernetes/objects.ts";

const WORKER_LABELS = { pool: "edge" };

/** The running applications. */
export interface SimulatedApplications {
  readonly workloads: Workloads;
  /** An outage of one of these fails the run. At first they are the replicated applications. */
  readonly mustAnswer: Set<ApplicationName>;
  /** The applications of which a request has failed. */
  readonly harmed: ReadonlySet<ApplicationName>;
  /** The applications that do not answer now, apart from `broken`. */
  listDown(): ApplicationName[];
}

/** Adds some applications to the cluster, and restarts the server so that it sees them. */
export async function addWorkloads(
  site: RolloutSite,
  names: readonly ApplicationName[],
  others: readonly Tree[] = [],
): Promise<Workloads> {
  const { world, wrapPorts } = site;
  const environment = {
    kubernetes: LAYOUT.kubernetes,
    pinnedNodes: site.workers.map(({ nodeName }) => nodeName),
    nodeSelector: WORKER_LABELS,
  };
  const workloads = new Workloads(world, [...applicationObjects(environment, names), ...others]);
  workloads.labelsOf = () => WORKER_LABELS;
  site.wrapPorts = (plain) => {
    const ports = wrapPorts(plain);
    return { ...ports, kubernetes: withApplications(ports.kubernetes, workloads) };
  };
  await site.stopServer();
  // The reconciler of the taints needs one.
  await site.user.put(KubernetesSession, CLUSTER, { spec: { endpoints: ["kubernetes"] } });
  site.onStep.push(() => workloads.advance(), rolloutTaintStep(site, workloads));
  return workloads;
}

/** Deploys all applications, and waits until their pods are no longer new. */
export async function deployApplications(site: RolloutSite): Promise<SimulatedApplications> {
  const { world } = site;
  const workloads = await addWorkloads(site, APPLICATION_NAMES);
  await site.pass(1.5 * MINUTE_MS);

  // The load balancer of the ingress tries every node, whereas a Service picks any endpoint.
  const call = (name: ApplicationName): boolean[] =>
    workloads.podsOf(name).filter((pod) => name === "ingress" ? pod.answers : pod.isEndpoint).map((
      { answers },
    ) => answers);
  const listDown = (): ApplicationName[] =>
    APPLICATION_NAMES.filter((name) => name !== "broken" && !call(name).includes(true));
  const [mustAnswer, harmed] = [new Set(REPLICATED), new Set<ApplicationName>()];
  site.onStep.push(() => {
    for (const name of APPLICATION_NAMES) if (call(name).includes(false)) harmed.add(name);
    for (const name of listDown()) {
      harmed.add(name);
      if (mustAnswer.delete(name)) world.violate("availability", `${name} does not answer`);
    }
  });
  site.expect("the applications answer", listDown().length === 0);
  return { workloads, mustAnswer, harmed, listDown };
}

/** The server's own reconciler, which is not in the catalogue of controllers. */
function rolloutTaintStep(site: RolloutSite, workloads: Workloads): () => void {
  const { world } = site;
  const look = () => {
    const seen = observeCluster(world);
    if ("error" in seen) return seen;
    const isTainted = (name: string): boolean =>
      workloads.taints.get(name)?.some(isRolloutTaint) ?? false;
    return {
      ...seen,
      nodes: seen.nodes.map((node) => ({ ...node, hasRolloutTaint: isTainted(node.name) })),
    };
  };
  const ports = { kubernetes: taintCalls(workloads), watches: { look }, clock: world.clock };
  const { signal } = new AbortController();
  return () => {
    // A restore replaces the state.
    const reconciler = site.server && rolloutTaintReconciler(world.state, ports);
    void reconciler?.reconcile(CLUSTER, signal, () => {});
  };
}
