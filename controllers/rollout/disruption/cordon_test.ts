// SPDX-License-Identifier: AGPL-3.0-or-later

// When a node is cordoned and uncordoned around a change, with the budget and a small scheduler.

import { match, ok, strictEqual } from "node:assert/strict";
import { readPod, type Tree } from "../../../adapters/kubernetes/objects.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { MachineDisruptionSpec_Step as Step } from "../../../proto/gen/batuta/disruption_pb.ts";
import { HealthGateFailureSpec_Evidence as Evidence } from "../../../proto/gen/batuta/incident_pb.ts";
import { MachineUpgradeSpec_Step as UpgradeStep } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { Probe_Result as Result } from "../../../proto/gen/batuta/verification_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ConfigVerification } from "../../../resources/config/config_verification.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { ANNOTATION_NOT_READY_REASON, ANNOTATION_WAS_READY } from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import {
  ClusterDisruptions,
  MachineDisruption,
} from "../../../resources/maintenance/disruption.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { TalosMachineStatus } from "../../../resources/talos_cache/runtime.ts";
import { liveStatus } from "../../safety/evidence/testing.ts";
import { clusterDisruptionsController } from "../scheduling/cluster_disruptions.ts";
import { machineDisruptionController, type ProcedurePorts } from "./machine_disruption.ts";
import { NOTHING_TO_DRAIN } from "./testing.ts";
import { budgetObject, nodeObject, podObject } from "./testing_pods.ts";
import { createWorld, reconcile } from "./testing_world.ts";

const CLOSED = { windows: [{ cron: "0 0 1 6 *", duration: "1h" }] };

/** The worker `w` has one of two replicas. An evicted pod is replaced on `replacesOn`. */
function start() {
  const world = createWorld();
  const calls: string[] = [];
  const cluster = {
    pods: [podObject("web-1", "w"), podObject("web-2", "x")],
    budgets: [] as Tree[],
    replacesOn: "x",
    startsReady: true,
    eviction: "quick" as "quick" | "slow" | "refused",
  };
  const list = (path: string): Tree[] => {
    if (!world.hasApi) throw new CodedError("unavailable", "No API");
    if (path.endsWith("/nodes")) return [nodeObject("w", world.isCordoned), nodeObject("x")];
    if (path.endsWith("/poddisruptionbudgets")) return cluster.budgets;
    if (path.endsWith("/volumes")) return [{ on: world.replicas }];
    return path.includes("/pods") ? cluster.pods : [];
  };
  const kubernetes: ProcedurePorts["kubernetes"] = {
    ...NOTHING_TO_DRAIN,
    ...world.ports.kubernetes,
    list: (_target, path) => Promise.try(list, path),
    listLeavingPods: () =>
      Promise.resolve(cluster.pods.map(readPod).filter(({ node }) => node === "w")),
    setUnschedulable: (_cluster, _name, isSet) => {
      if (world.isCordoned !== isSet) calls.push(isSet ? "cordon" : "uncordon");
      world.isCordoned = isSet;
      return Promise.resolve();
    },
    evict: (_cluster, { name }) => {
      if (cluster.eviction === "refused") {
        return Promise.resolve({ kind: "blocked", budget: "web", reason: "", retryAfterMs: 0 });
      }
      calls.push("evict");
      cluster.pods = [
        ...cluster.pods.filter((pod) => readPod(pod).name !== name),
        ...cluster.eviction === "slow" ? [podObject(name, "w", { isTerminating: true })] : [],
        podObject(`${name}0`, cluster.replacesOn, cluster.startsReady ? {} : { isReady: false }),
      ];
      return Promise.resolve({ kind: "evicted" });
    },
  };
  const talos = { ...world.ports.talos, reboot: () => Promise.resolve() };
  const teardown = { tearDown: () => Promise.resolve() };
  const requests = { update: () => Promise.resolve() };
  const ports = {
    clock: world.ports.clock,
    talos,
    kubernetes,
    teardown,
    requests,
    shutDown: talos.reboot,
  };
  /** Runs both controllers for some seconds. Each call is like a new server process. */
  const run = async (seconds = 5) => {
    const procedure = machineDisruptionController(ports);
    const budget = clusterDisruptionsController(ports);
    let record;
    for (let round = 0; round < 2 * seconds; round++, world.nowMs += 500) {
      record = (await reconcile(world, procedure, MachineDisruption, "w"))?.spec;
      await reconcile(world, budget, ClusterDisruptions, "c");
    }
    return record;
  };
  const boot = (key: string) => {
    world.put(Link, "w", { nodePublicKey: key });
    world.put(TalosSessionStatus, "w", { boot: key });
  };
  /** Stores the operation of a change, and whether the change is still to be sent. */
  const change = (disruptionTicket: string, isUnsent = true, preRebootBootId = "") =>
    world.put(ClusterMachineConfigStatus, "w", {
      disruptionTicket,
      applyingSha256: isUnsent ? "new" : "",
      preRebootBootId,
    });
  const hasSlot = async () =>
    (await world.reader.find(ClusterDisruptions, "c"))?.spec.grants[0]?.machine === "w";
  world.isCordoned = false;
  world.put(Cluster, "c", {}, { [SETTINGS.drain.key]: "strict" });
  boot("1");
  return { world, cluster, calls, run, boot, change, hasSlot };
}

type Fixture = ReturnType<typeof start>;

Deno.test("a canary is drained under a budget slot, and uncordoned after its health gate", async () => {
  const { calls, run, change, hasSlot } = start();
  change("canary/1");
  strictEqual((await run())?.isDrained, true);
  change("canary/1", false);
  await run();
  strictEqual(calls.join(), "cordon,evict");
  ok(await hasSlot());
  change("", false);
  strictEqual(await run(), undefined);
  strictEqual(calls.join(), "cordon,evict,uncordon");
});

Deno.test("an uncordoned canary keeps its budget slot while a replacement starts", async () => {
  const { world, cluster, run, change, hasSlot } = start();
  change("canary/1");
  await run();
  cluster.pods = [podObject("web-3", "x", { isReady: false, createdMs: world.nowMs })];
  change("", false);
  await run();
  ok(!world.isCordoned && await hasSlot());
  cluster.pods = [podObject("web-3", "x", { createdMs: world.nowMs })];
  strictEqual(await run(), undefined);
});

Deno.test("a failed health check still holds the reboot of a machine that was a canary", async () => {
  const { world, run, change } = start();
  change("canary/1");
  await run();
  world.replicas = [];
  change("", false);
  await run(1.5);
  change("config/2", true, "1");
  strictEqual((await run())?.reasonCode, "HealthCheckFailed");
});

const BLOCKERS: Readonly<Record<string, readonly [(fixture: Fixture) => unknown, RegExp]>> = {
  "the budget is used up": [({ world }) =>
    world.put(ClusterMachineStatus, "x", {}, {
      [ANNOTATION_NOT_READY_REASON]: "",
      [ANNOTATION_WAS_READY]: "",
    }), /budget is used up by x/],
  "a health check fails": [({ world }) => world.replicas = ["w"], /"data"/],
  "the maintenance window has closed": [
    ({ world }) => world.put(ClusterMaintenance, "c", CLOSED),
    /window/,
  ],
  "a PodDisruptionBudget has no slack": [
    ({ cluster }) => cluster.budgets = [budgetObject("web", 0)],
    /PodDisruptionBudget shop\/web/,
  ],
  "Kubernetes does not answer": [({ world }) => world.hasApi = false, /No API/],
};

for (const [name, [arrange, expected]] of Object.entries(BLOCKERS)) {
  Deno.test(`a canary goes on at once and without a cordon if ${name}`, async () => {
    const fixture = start();
    arrange(fixture);
    fixture.change("canary/1");
    match((await fixture.run(3))?.skipReason ?? "", expected);
    strictEqual(fixture.calls.join(), "");
  });
}

Deno.test("a canary's drain is given up if an eviction is refused, or strands its pod", async () => {
  const cases = [
    [{ eviction: "refused" }, /not quick: eviction is blocked/, "cordon,uncordon"],
    [{ replacesOn: "", eviction: "slow" }, /no other node takes/, "cordon,evict,uncordon"],
  ] as const;
  for (const [fields, reason, expected] of cases) {
    const { cluster, calls, run, change } = start();
    Object.assign(cluster, fields);
    change("canary/1");
    match((await run(17))?.skipReason ?? "", reason);
    change("");
    strictEqual(await run(), undefined);
    strictEqual(calls.join(), expected);
  }
});

Deno.test("a canary waits for terminating pods only until its deadline", async () => {
  const { cluster, run, change } = start();
  cluster.eviction = "slow";
  change("canary/1");
  strictEqual((await run(10))?.step, Step.DRAIN);
  strictEqual((await run(7))?.isDrained, true);
});

Deno.test("a canary with every replica of a workload waits longer for a replacement", async () => {
  for (const becomesReady of [true, false]) {
    const { cluster, calls, run, change } = start();
    cluster.pods = [podObject("web-1", "w"), podObject("web-2", "w")];
    cluster.startsReady = false;
    change("canary/1");
    strictEqual((await run(25))?.skipReason, "");
    strictEqual(calls.join(), "cordon,evict");
    if (becomesReady) cluster.pods.push(podObject("web-3", "x"));
    const record = await run(25);
    strictEqual(record?.isDrained, becomesReady);
    match(record.skipReason, becomesReady ? /^$/ : /web has no ready pod on another node/);
  }
});

Deno.test("a reboot that follows a canary's drain evicts the pods that have stayed", async () => {
  for (const seconds of [1.5, 5]) {
    const { cluster, run, change } = start();
    cluster.pods.push(podObject("single-1", "w"));
    change("canary/1");
    await run(seconds);
    change("config/2", true, "1");
    strictEqual((await run())?.isDrained, true);
    ok(cluster.pods.every((pod) => readPod(pod).node !== "w"));
  }
});

Deno.test("a node is uncordoned when it is back and its evicted pods fit nowhere else", async () => {
  for (const operation of ["patch", "upgrade"]) {
    const { world, cluster, calls, run, boot, change, hasSlot } = start();
    const reach = (step: UpgradeStep) =>
      operation === "upgrade"
        ? world.put(MachineUpgrade, "w", { installed: {}, step })
        : change("config/1", step === UpgradeStep.DRAIN, "1");
    cluster.replacesOn = "";
    reach(UpgradeStep.DRAIN);
    await run();
    world.nowMs = 0;
    reach(UpgradeStep.RETURN);
    await run();
    boot("2");
    reach(UpgradeStep.RECOVER);
    world.put(TalosMachineStatus, "w", liveStatus(false));
    await run();
    strictEqual(calls.join(), "cordon,evict");
    world.put(TalosMachineStatus, "w", liveStatus(true));
    strictEqual((await run())?.step, Step.READY);
    strictEqual(calls.join(), "cordon,evict,uncordon");
    ok(await hasSlot());
  }
});

Deno.test("a node that was uncordoned early is drained again only for another reboot", async () => {
  const { cluster, calls, run, boot, change } = start();
  cluster.replacesOn = "";
  change("config/1", true, "1");
  await run();
  boot("2");
  change("config/1", false, "1");
  await run();
  cluster.pods = [podObject("web-3", "w")];
  change("config/1");
  await run();
  strictEqual(calls.join(), "cordon,evict,uncordon");
  change("config/1", true, "2");
  await run();
  strictEqual(calls.join(), "cordon,evict,uncordon,cordon,evict");
});

Deno.test("a healthy node is uncordoned while its gate waits, unless its change has failed", async () => {
  const unmetConditions = [{ name: "services", reason: "ext-agent not healthy" }];
  const probes = [{ baseline: Result.PASSED, result: Result.FAILED, message: "no answer" }];
  const cases: readonly (readonly [(fixture: Fixture) => unknown, boolean])[] = [
    [() => {}, false],
    [({ world }) => world.put(HealthGateFailure, "w", { configSha256: "new" }), true],
    [({ world }) => world.put(ConfigVerification, "w", { probes }), true],
    [({ world }) => world.put(TalosMachineStatus, "w", { status: { unmetConditions } }), true],
  ];
  for (const [arrange, isCordoned] of cases) {
    const fixture = start();
    const { world, run, change, hasSlot } = fixture;
    change("canary/1");
    await run();
    change("canary/1", false);
    arrange(fixture);
    await run(25);
    ok(world.isCordoned);
    await run(60);
    strictEqual(world.isCordoned, isCordoned);
    ok(await hasSlot());
  }
});

function startCorrection(): Fixture {
  const fixture = start();
  const failure = { configSha256: "bad", evidence: Evidence.CRASH_LOOP };
  fixture.world.put(HealthGateFailure, "w", failure);
  fixture.world.replicas = [];
  fixture.change("config/1", true, "1");
  return fixture;
}

Deno.test("a correction drains a broken machine for a limited time, while its kubelet works", async () => {
  const cases: readonly (readonly [(fixture: Fixture) => unknown, string, Step])[] = [
    [() => {}, "cordon,evict", Step.READY],
    [({ cluster }) => cluster.eviction = "refused", "cordon", Step.DRAIN],
    [({ world }) => world.put(TalosMachineStatus, "w", liveStatus(false)), "", Step.READY],
    [({ world }) => world.hasApi = false, "", Step.READY],
  ];
  for (const [arrange, expected, step] of cases) {
    const fixture = startCorrection();
    arrange(fixture);
    strictEqual((await fixture.run())?.step, step);
    strictEqual((await fixture.run(45))?.step, Step.READY);
    strictEqual(fixture.calls.join(), expected);
  }
});

Deno.test("a machine that recovers during such a drain waits for its window", async () => {
  const { world, calls, run } = startCorrection();
  await run();
  world.put(ClusterMaintenance, "c", CLOSED);
  world.put(HealthGateFailure, "w", { evidence: Evidence.TIMEOUT });
  match((await run())?.reason ?? "", /window/);
  strictEqual(calls.join(), "cordon,evict,uncordon");
});

Deno.test("a machine that recovers during its installation stays cordoned for the reboot", async () => {
  const { world, calls, run, change } = startCorrection();
  change("", false);
  world.put(MachineUpgrade, "w", { installed: {}, step: UpgradeStep.DRAIN });
  strictEqual((await run())?.isCordonedAsBroken, true);
  world.put(MachineUpgrade, "w", { installed: {}, step: UpgradeStep.INSTALL });
  world.put(HealthGateFailure, "w", { evidence: Evidence.TIMEOUT });
  strictEqual((await run())?.isDrained, true);
  ok(world.isCordoned && !calls.includes("uncordon"));
});

Deno.test("a canary's drain does not count for the reboot of a machine that recovers", async () => {
  const { world, cluster, run, change } = start();
  cluster.pods.push(podObject("single-1", "w"));
  change("canary/1");
  await run();
  world.put(HealthGateFailure, "w", { configSha256: "bad", evidence: Evidence.CRASH_LOOP });
  world.put(TalosMachineStatus, "w", liveStatus(false));
  change("config/2", true, "1");
  strictEqual((await run())?.step, Step.READY);
  world.put(HealthGateFailure, "w", { evidence: Evidence.TIMEOUT });
  world.put(TalosMachineStatus, "w", liveStatus(true));
  strictEqual((await run())?.isDrained, true);
  ok(cluster.pods.every((pod) => readPod(pod).node !== "w"));
});
