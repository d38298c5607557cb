// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
  RebootSlot,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import {
  ClusterDisruptions,
  MachineDisruption,
} from "../../../resources/maintenance/disruption.ts";
import { clusterDisruptionsController } from "./cluster_disruptions.ts";
import { summary } from "./testing_budget.ts";
import { createWorld, reconcile } from "../disruption/testing_world.ts";

function start() {
  const world = createWorld();
  const controller = clusterDisruptionsController(world.ports);
  const run = () => reconcile(world, controller, ClusterDisruptions, "c");
  const decide = async () => {
    const result = await run();
    return result && summary(result.spec);
  };
  return { world, run, decide };
}

Deno.test("a failed health check is repeated after a pause, and a passed one for each machine", async () => {
  const { world, decide } = start();
  world.put(MachineDisruption, "w", {});
  world.replicas = ["w"];
  strictEqual(await decide(), "w:HealthCheckFailed");
  world.replicas = ["w", "x"];
  world.nowMs += 1_000;
  deepStrictEqual([await decide(), await decide()], ["w:HealthCheckFailed", "w:HealthCheckFailed"]);
  world.nowMs += 1_000;
  strictEqual(await decide(), "w");
  world.put(MachineDisruption, "w", { id: "next" });
  world.replicas = ["w"];
  strictEqual(await decide(), "w:HealthCheckFailed");
});

Deno.test("the budget neither runs checks nor polls quickly while no machine waits", async () => {
  const { world, run } = start();
  world.ports.kubernetes.list = () => Promise.reject(new TypeError("A check has run"));
  strictEqual(await run(), undefined);
  world.put(ClusterDisruptions, "c", { grants: [{ machine: "x" }] });
  strictEqual((await run())?.spec.lastMachine, "x");
  world.put(ClusterDisruptions, "c", { grants: [{ machine: "x" }] });
  world.put(MachineDisruption, "x", { step: Step.READY });
  const idleMs = (await run())?.retryAfterMs ?? 0;
  world.put(MachineDisruption, "w", {});
  ok(((await run())?.retryAfterMs ?? Infinity) < idleMs);
});

Deno.test("the budget admits a requested reboot only with its rollout slot", async () => {
  const { world, decide } = start();
  world.put(Cluster, "c", {}, { [SETTINGS.healthChecks.key]: undefined });
  for (const id of "abcwx") world.put(MachineDisruption, id, { purpose: Purpose.REBOOT });
  world.put(MachineDisruption, "x", { rebootSlot: RebootSlot.HELD });
  const front = [..."abc"].map((id) => `${id}:WaitingForRolloutSlot`).join(" ");
  strictEqual(await decide(), `x ${front} w:WaitingForDisruptionBudget`);
});

Deno.test("the next machine goes down only when a query has samples from after the last one", async () => {
  const { world, decide } = start();
  const checks = '[{name: e, service: "m/p:9090", query: "rate(e[2m])", condition: value < 1}]';
  world.put(Cluster, "c", {}, { [SETTINGS.healthChecks.key]: checks });
  const data = { resultType: "scalar", result: [0, "0"] };
  const text = JSON.stringify({ status: "success", data });
  world.ports.kubernetes.getFromService = () =>
    Promise.resolve({ status: 200, text, isFromApiServer: false });
  world.put(ClusterDisruptions, "c", { grants: [{ machine: "x", disruption: "upgrade" }] });
  world.put(MachineDisruption, "w", {});
  strictEqual(await decide(), "w:WaitingForHealthChecks");
  world.nowMs += 110_000;
  strictEqual(await decide(), "w:WaitingForHealthChecks");
  world.nowMs += 11_000;
  strictEqual(await decide(), "w");
});
