// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier release
// @lock real-nodes 2
// @parts 2

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { OUTSIDE_ADDRESS } from "../../lab/node/site.ts";
import { findResources } from "../../lib/cosi/typed.ts";
import { ConfigRollback } from "../../resources/config/config_rollback.ts";
import { applyObjects, IN_NAMESPACE } from "../support/applications/deployment.ts";
import { INGRESS_PORTS, ORPHAN_CONFIG } from "../support/applications/manifests.ts";
import { listOutages } from "../support/applications/requests.ts";
import { canRunRealNodes } from "../support/lab_server.ts";
import { type RealCluster, startRealCluster, WORKERS } from "./cluster.ts";
import { createPatch, nextVersion, runCommand } from "./commands.ts";
import { ALL_CPU_RESERVED, NODE_FAULTS, PREDICTABLE, WRONG_ROUTES } from "./harmful_patches.ts";
import { readBoot, repeat, trackConfigs } from "./machines.ts";
import { rule, sysctls } from "./patches.ts";
import { explain, report, requireRequests, runSteps, type Step } from "./steps.ts";
import { expectRefusal, trialStep, withdraw } from "./trials.ts";

/** To model an incompatibility, the database of `web` refuses the nodes that run the new version. */
function incompatibleUpgrade(part: "talos" | "kubernetes"): Step {
  return {
    name: `incompatible-${part}`,
    async run(cluster, undo) {
      const { ctl, databases, applications } = cluster;
      const version = await nextVersion(part);
      const upgraded = new Set<string>();
      undo.defer(() => databases.refuse("web", []));
      undo.use(repeat(async () => {
        for (const { address } of WORKERS) {
          const running = (await readBoot(cluster, address))[part];
          if (running === version) upgraded.add(address);
          else if (running !== "") upgraded.delete(address);
        }
        await databases.refuse("web", [...upgraded]);
      }));
      undo.defer(async () => {
        await ctl(["rollout", "undo", "lab", "--wait"]);
        await Promise.all([cluster.untilReady(), applications.untilWhole()]);
        expectNoOutage(cluster, "undone");
      });

      const args = ["cluster", "upgrade", "lab", `--${part}=${version}`];
      const { hasSucceeded, output, timing } = await runCommand(cluster, { args });
      ok(!hasSucceeded, output);
      match(output, /acceptance\/web-/);
      await applications.untilWhole(["web"]);
      console.log(output.split("\n").findLast((line) => line.includes("acceptance/web-")));
      doesNotMatch(await explain(cluster), /relax/i);
      expectNoOutage(cluster, `stopped at worker ${upgraded.size} after ${timing}`);
      ok(upgraded.size < WORKERS.length, "every worker is upgraded");
    },
  };
}

/** Returns the number of nodes that run the replicas. */
async function scaleOrphan(
  { kubectl, eventually, applications }: RealCluster,
  replicas: number,
): Promise<number> {
  await kubectl(["scale", IN_NAMESPACE, "deployment/orphan", `--replicas=${replicas}`]);
  await applications.untilWhole();
  return await eventually("the surplus replicas are gone", async () => {
    const field = "-o=jsonpath={.items[*].spec.nodeName}";
    const nodes = (await kubectl(["get", IN_NAMESPACE, "pods", "-l=app=orphan", field])).split(" ");
    strictEqual(nodes.length, replicas);
    return new Set(nodes).size;
  });
}

/** The patch is harmless, so it is held without a rollback, and continues after the repair. */
const MISSING_CONFIG_MAP: Step = {
  name: "missing-configmap",
  async run(cluster, undo) {
    const { kubectl, eventually, applications } = cluster;
    // Only a replica that leaves the canary has to start again.
    undo.defer(async () => void await scaleOrphan(cluster, 2));
    await eventually("each worker runs a replica", async () => {
      await scaleOrphan(cluster, 1);
      strictEqual(await scaleOrphan(cluster, WORKERS.length), WORKERS.length);
    });
    await kubectl(["delete", IN_NAMESPACE, "configmap/orphan"]);
    const changed = undo.use(await trackConfigs(cluster));
    undo.defer(() => applyObjects(kubectl, ORPHAN_CONFIG));
    const patch = { name: "backlog", patch: sysctls({ "net.core.somaxconn": "8192" }) };
    const ending = runCommand(cluster, createPatch(patch));
    await eventually("the patch is held", async () => {
      match(
        await explain(cluster),
        /acceptance\/orphan-.*CreateContainerConfigError[^]*ReplicaNotReady/,
      );
    });
    await applications.untilWhole(["orphan"]);
    deepStrictEqual(await findResources(cluster.state, ConfigRollback), []);
    expectNoOutage(cluster, `held at worker ${changed.count()}`);

    match((await ending).output, /needs a person/);

    await applyObjects(kubectl, ORPHAN_CONFIG);
    await eventually("the patch continues", async () => {
      doesNotMatch(await explain(cluster), /ReplicaNotReady/);
    });
    const { hasSucceeded, output } = await runCommand(cluster, {
      args: ["rollout", "status", "lab"],
    });
    ok(hasSucceeded, output);
    await applications.untilWhole();
    expectNoOutage(cluster, "rolled out after the repair");
    deepStrictEqual(changed.count(), WORKERS.length);
  },
};

/** Only the load balancer keeps the ingress. The nodes, from which the gate probes, lose it. */
const PORT_CLOSED_ON_PURPOSE: Step = {
  name: "port-closed-on-purpose",
  async run(cluster, undo) {
    const patch = {
      name: "balancer-only",
      patch: rule("tcp", [INGRESS_PORTS.tcp], `${OUTSIDE_ADDRESS}/32`),
    };
    undo.defer(() => withdraw(cluster, patch));
    const accepted = await expectRefusal(cluster, patch, /acceptance\/ingress/);
    const { hasSucceeded, output, timing } = await runCommand(cluster, accepted);
    ok(hasSucceeded, output);
    expectNoOutage(cluster, `accepted, and rolled out in ${timing}`);
  },
};

/**
 * A kubelet that restarts without room may reject its pods, and the gate then rolls the patch back.
 * If it keeps them, the drain rule must stop the patch, because no replica can start on a changed node.
 */
const NO_ROOM_ACCEPTED: Step = {
  name: ALL_CPU_RESERVED.name,
  async run(cluster, undo) {
    undo.defer(() => withdraw(cluster, ALL_CPU_RESERVED));
    const accepted = await expectRefusal(cluster, ALL_CPU_RESERVED, /insufficient cpu/);
    const changed = undo.use(await trackConfigs(cluster));
    const { hasSucceeded, output, timing } = await runCommand(cluster, accepted);
    ok(!hasSucceeded, output);
    match(output, /acceptance\//);
    await cluster.applications.untilWhole(["web"]);
    expectNoOutage(cluster, `stopped at worker ${changed.count()} after ${timing}`);
    ok(changed.count() < WORKERS.length, "every worker has lost its room");
  },
};

function expectNoOutage(cluster: RealCluster, result: string): void {
  const requests = report(cluster, result);
  requireRequests(requests);
  deepStrictEqual(listOutages(requests), []);
}

Deno.test({
  name:
    "a harmful change is named in its plan, or stops while the applications answer (needs real nodes)",
  ignore: !canRunRealNodes(),
  async fn(t) {
    await using cleanup = new AsyncDisposableStack();
    await runSteps(t, await startRealCluster(cleanup), [
      ...[...PREDICTABLE, ...WRONG_ROUTES].map(trialStep),
      incompatibleUpgrade("talos"),
      incompatibleUpgrade("kubernetes"),
      MISSING_CONFIG_MAP,
      PORT_CLOSED_ON_PURPOSE,
      NO_ROOM_ACCEPTED,
      ...NODE_FAULTS.map(trialStep),
    ]);
  },
});
