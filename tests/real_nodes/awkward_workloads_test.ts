// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier release
// @lock real-nodes 2

// Both errors of the drain rule: a stop that nothing needs, and the loss of a last replica.

import { deepStrictEqual, doesNotMatch, match, notStrictEqual, ok } from "node:assert/strict";
import { findResources } from "../../lib/cosi/typed.ts";
import { NodeDrain_State } from "../../proto/gen/batuta/drain_pb.ts";
import { ClusterDrainStatus } from "../../resources/maintenance/disruption.ts";
import { applyObjects, IN_NAMESPACE } from "../support/applications/deployment.ts";
import { ORPHAN_CONFIG } from "../support/applications/manifests.ts";
import { listOutages } from "../support/applications/requests.ts";
import { canRunRealNodes } from "../support/lab_server.ts";
import { ALWAYS_REPLICATED, startAwkwardWorkloads } from "./awkward_workloads.ts";
import { startBusyWorkloads } from "./busy_workloads.ts";
import { type RealCluster, startRealCluster, WORKERS } from "./cluster.ts";
import { type Command, createPatch, runCommand } from "./commands.ts";
import { readBoot, repeat, trackConfigs } from "./machines.ts";
import { sysctls } from "./patches.ts";
import { watchReadyReplicas } from "./ready_replicas.ts";
import { explain, report, requireRequests, runSteps, type Step } from "./steps.ts";

const KEPT = [...ALWAYS_REPLICATED, "updated", "web", "orphan"];

/** One command ends the change. No drain stops, and no workload loses its last replica. */
async function expectNoError(cluster: RealCluster, command: Command): Promise<void> {
  const stops = new Set<string>();
  await using replicas = watchReadyReplicas(cluster);
  await using _polling = repeat(async () => {
    for (const { spec } of await findResources(cluster.state, ClusterDrainStatus)) {
      for (const { state, reason } of spec.drains) {
        if (state === NodeDrain_State.STOPPED) stops.add(reason);
      }
    }
  });
  const { hasSucceeded, output, timing } = await runCommand(cluster, command);
  const lost = KEPT.filter((name) => !replicas.fewest.get(name));
  const requests = report(
    cluster,
    `${timing}, ${stops.size} stops, ${lost.length} of ${KEPT.length} workloads lost their last replica`,
  );
  ok(hasSucceeded, output);
  requireRequests(requests);
  deepStrictEqual(
    { stops: [...stops], lost, outages: listOutages(requests) },
    { stops: [], lost: [], outages: [] },
  );
}

function readBootIds(cluster: RealCluster): Promise<string[]> {
  return Promise.all(WORKERS.map(async ({ address }) => (await readBoot(cluster, address)).id));
}

const PATCH: Step = {
  name: "awkward-patch",
  async run(cluster, undo) {
    const changed = undo.use(await trackConfigs(cluster));
    const patch = { name: "backlog", patch: sysctls({ "net.core.somaxconn": "8192" }) };
    await expectNoError(cluster, createPatch(patch));
    deepStrictEqual(changed.count(), WORKERS.length);
  },
};

const HEALTHY_REBOOT: Step = {
  name: "awkward-reboot",
  async run(cluster) {
    const before = await readBootIds(cluster);
    await expectNoError(cluster, { args: ["cluster", "reboot", "lab", "--set=workers", "--yes"] });
    for (const [at, id] of (await readBootIds(cluster)).entries()) notStrictEqual(id, before[at]);
  },
};

/** One of two replicas is left, and no new one can start. */
const DEGRADED_REBOOT: Step = {
  name: "degraded-reboot",
  async run(cluster, undo) {
    const { kubectl, eventually, applications } = cluster;
    await applications.untilWhole();
    await kubectl(["delete", IN_NAMESPACE, "configmap/orphan"]);
    undo.defer(() => applyObjects(kubectl, ORPHAN_CONFIG));
    const pods = await kubectl(["get", IN_NAMESPACE, "pods", "-l=app=orphan", "-o=name"]);
    await kubectl(["delete", IN_NAMESPACE, ...pods.split("\n", 1)]);
    await eventually("the new replica has failed", async () => {
      match(await kubectl(["get", IN_NAMESPACE, "pods", "-l=app=orphan"]), /ConfigError/);
    });
    const before = await readBootIds(cluster);
    const replicas = undo.use(watchReadyReplicas(cluster));
    const plan = await cluster.ctl(["cluster", "reboot", "lab", "--yes", "--no-wait"]);
    match(plan, /stop the drains until .*Deployment acceptance\/orphan \(cannot start again/);
    const diagnosis = await eventually("the reboot stops", async () => {
      const text = await explain(cluster);
      match(text, /acceptance\/orphan-.*CreateContainerConfigError[^]*ReplicaNotReady/);
      return text;
    });
    const requests = report(cluster, "stopped");
    doesNotMatch(diagnosis, /awkward\//);
    deepStrictEqual(
      [replicas.fewest.get("orphan"), listOutages(requests), await readBootIds(cluster)],
      [1, [], before],
    );
  },
};

Deno.test({
  name:
    "awkward workloads stop neither a patch nor a reboot, and keep a replica (needs real nodes)",
  ignore: !canRunRealNodes(),
  async fn(t) {
    await using cleanup = new AsyncDisposableStack();
    const cluster = await startRealCluster(cleanup, { applications: ["web", "orphan", "leader"] });
    const busy = cleanup.use(await startBusyWorkloads(cluster));
    const awkward = cleanup.use(await startAwkwardWorkloads(cluster));
    for (const step of [PATCH, HEALTHY_REBOOT, DEGRADED_REBOOT]) {
      await awkward.untilReplicated();
      await runSteps(t, cluster, [step]);
    }
    const [{ updates }, rounds] = [await busy.count(), awkward.countRounds()];
    console.log(`meanwhile: ${updates} updates, and ${rounds} rounds of scaling and flapping`);
    ok(Math.min(updates, rounds) > 1, "the workloads were not busy");
  },
});
