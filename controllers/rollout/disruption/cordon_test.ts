// SPDX-License-Identifier: AGPL-3.0-or-later

// When a node is cordoned and uncordoned around a change, with the budget and a small scheduler.

import { match, ok, strictEqual } from "node:assert/strict";
import { readPod, type Tree } from "../../../adapters/kubernetes/objects.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { HealthGateFailureSpec_Evidence as Evidence } from "../../../proto/gen/batuta/incident_pb.ts";
import { MachineUpgradeSpec_Step as UpgradeStep } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { Probe_Result as Result } from "../../../proto/gen/batuta/verification_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ConfigVerification } from "../../../resources/config/config_verification.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { ANNOTATION_CLUSTER_LOCKED } from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import {
  ClusterDisruptions,
  ClusterDrainStatus,
  MachineDisruption,
} from "../../../resources/maintenance/disruption.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { TalosMachineStatus } from "../../../resources/talos_cache/runtime.ts";
import { liveStatus } from "../../safety/evidence/testing.ts";
import { clusterDisruptionsController } from "../scheduling/cluster_disruptions.ts";
import { machineDisruptionController, type ProcedurePorts } from "./machine_disruption.ts";
import { NOTHING_TO_DRAIN } from "./testing.ts";
import { nodeObject, podObject } from "./testing_pods.ts";
import { createWorld, reconcile } from "./testing_world.ts";
import { clusterDrainStatusController } from "../drain/cluster_drain_status.ts";

const CLOSED = { windows: [{ cron: "0 0 1 6 *", duration: "1h" }] };

/** The worker `w` has one of two replicas. An evicted pod is replaced on `replacesOn`. */
function start() {
  const world = createWorld();
  const calls: string[] = [];
  const cluster = {
    pods: [podObject("web-1", "w"), podObject("web-2", "x")],
    replacesOn: "x",
    startsReady: true,
    eviction: "quick" as "quick" | "refused",
  };
  const list = (path: string): Tree[] => {
    if (!world.hasApi) throw new CodedError("unavailable", "No API");
    if (path.endsWith("/nodes")) return [nodeObject("w", world.isCordoned), nodeObject("x")];
    if (path.endsWith("/v1/volumes")) return [{ on: world.replicas }];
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
  /** Runs the controllers for some seconds. Each call is like a new server process. */
  const run = async (seconds = 5) => {
    const procedure = machineDisruptionController(ports);
    const budget = clusterDisruptionsController(ports);
    const drains = clusterDrainStatusController({
      ...ports,
      kubernetes: { ...ports.kubernetes, find: () => Promise.resolve(undefined) },
    });
    let record;
    for (let round = 0; round < 2 * seconds; round++, world.nowMs += 500) {
      record = (await reconcile(world, procedure, MachineDisruption, "w"))?.spec;
      await reconcile(world, budget, ClusterDisruptions, "c");
      await reconcile(world, drains, ClusterDrainStatus, "c");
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

/** The worker has both replicas, and their replacements do not become ready. */
function startWithLastReplica(): Fixture {
  const fixture = start();
  fixture.world.put(Cluster, "c", {}, { [SETTINGS.keepReplicas.key]: "true" });
  fixture.cluster.pods = [podObject("web-1", "w"), podObject("web-2", "w")];
  fixture.cluster.startsReady = false;
  return fixture;
}

Deno.test("a failed replacement uncordons the node, and the drain goes on when it is ready", async () => {
  const { world, cluster, calls, run, change } = startWithLastReplica();
  change("config/1", true, "1");
  strictEqual((await run())?.reasonCode, "WaitingForReplicas");
  world.nowMs += 3_600_000;
  const stopped = await run();
  strictEqual(stopped?.reasonCode, "ReplicaNotReady");
  match(stopped.reason, /pod shop\/web-20 of ReplicaSet shop\/web is not ready on node x \([^;]*$/);
  strictEqual(calls.join(), "cordon,evict,uncordon");
  cluster.pods = [podObject("web-1", "w"), podObject("web-20", "x")];
  cluster.startsReady = true;
  strictEqual((await run())?.isDrained, true);
  strictEqual(calls.join(), "cordon,evict,uncordon,cordon,evict");
});

Deno.test("a drain waits neither for an exempt workload, nor with keep-replicas off", async () => {
  const { exemptWorkloads, keepReplicas } = SETTINGS;
  for (
    const setting of [{ [exemptWorkloads.key]: "a/b, Shop/web," }, {
      [keepReplicas.key]: "false",
    }]
  ) {
    const { world, run, change } = startWithLastReplica();
    world.put(Cluster, "c", {}, setting);
    change("config/1", true, "1");
    strictEqual((await run())?.isDrained, true);
  }
});

Deno.test("the correction of a broken machine waits for no replica", async () => {
  const { world, run, change } = startWithLastReplica();
  world.put(HealthGateFailure, "w", { configSha256: "bad", evidence: Evidence.CRASH_LOOP });
  change("config/1", true, "1");
  strictEqual((await run())?.step, Step.READY);
});

Deno.test("a lock stops the evictions of a drain that waits for a replica", async () => {
  const { world, cluster, calls, run, change } = startWithLastReplica();
  change("config/1", true, "1");
  await run();
  world.put(Cluster, "c", {}, { [ANNOTATION_CLUSTER_LOCKED]: "" });
  cluster.pods = [podObject("web-1", "w"), podObject("web-20", "x")];
  await run();
  strictEqual(calls.join(), "cordon,evict");
});

Deno.test("a canary is not cordoned, and loses a cordon that is left over", async () => {
  const { world, calls, run, change, hasSlot } = start();
  world.put(MachineDisruption, "w", {
    purpose: Purpose.CONFIG,
    step: Step.UNCORDON,
    cordoned: true,
  });
  world.isCordoned = true;
  change("canary/1");
  strictEqual(await run(15), undefined);
  strictEqual(calls.join(), "uncordon,evict");
  ok(!await hasSlot());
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
    change("node/1");
    await run();
    change("node/1", false);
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
