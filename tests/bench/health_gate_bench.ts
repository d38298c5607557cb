// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Counts the calls that each emulated worker costs while a label rolls out, one worker at a time and
 * with the default stabilization period.
 *
 * @module
 */

import { putResource } from "../../lib/cosi/typed.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { CLUSTER, has, startEmptyCluster } from "../rollouts/empty_cluster.ts";
import { report, sized } from "./figures.ts";

const WORKERS = sized(8, 2);

function count(machines: readonly EmulatedMachine[], calls: RegExp): number {
  return machines.flatMap((machine) => [...machine.calls])
    .reduce((sum, [name, times]) => calls.test(name) ? sum + times : sum, 0);
}

await using cleanup = new AsyncDisposableStack();
const site = await startEmptyCluster(cleanup);
const controlPlane = await site.add("control-planes");
const workers = await Array.fromAsync({ length: WORKERS }, () => site.add("workers"));
await site.settled(() => [controlPlane, ...workers].every((machine) => machine.view().isReady));
await putResource(site.server.state, ClusterMaintenance, { id: CLUSTER, spec: {} });
const counts =
  () => [count(workers, /^State\/|^Logs|^ServiceList/), count([controlPlane], /^Kubernetes/)];
const before = counts();
await site.patch("500-label", "machine: {nodeLabels: {rack: a}}", "workers");
await site.settled(() => workers.every(has("rack: a")));
const [talos = 0, kubernetes = 0] = counts().map((now, at) => (now - (before[at] ?? 0)) / WORKERS);
report("Talos reads for each worker", talos, "calls");
report("Kubernetes requests for each worker", kubernetes, "calls");
