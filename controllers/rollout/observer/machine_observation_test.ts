// SPDX-License-Identifier: AGPL-3.0-or-later

import { MachineObservationSpec_Phase as Phase } from "../../../proto/gen/batuta/observation_pb.ts";
import { MachineUpgradeSpec_Step as UpgradeStep } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { createWorld, reconcile } from "../disruption/testing_world.ts";
import { findRegressions } from "./recheck.ts";
import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { isGateOverdue, stepOfChange } from "../gate/return_plan.ts";
import { planFailure } from "./failure_plan.ts";
import { observerController } from "./testing.ts";
import { LAST_CALL, readVerdict } from "./verdict.ts";
import { fakeComponents, liveStatus } from "../../safety/evidence/testing.ts";
import { type SpecInit } from "../../../lib/cosi/testing.ts";
import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { GateState } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { HealthGateFailureSpec_Evidence as Evidence } from "../../../proto/gen/batuta/incident_pb.ts";
import { MachineSlotSchema } from "../../../proto/gen/batuta/rollout_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { DisruptionRequest, MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";

const SLOT = create(MachineSlotSchema, { machine: "w", number: 1n, wasWell: true });
const IMAGE = { version: "1.14.0" };

/** The observer of the worker `w`, whose stabilization period is 10 seconds. */
function start() {
  const world = createWorld();
  const machine = { isHealthy: true, reads: 0 };
  world.ports.talos.readComponents = () => {
    machine.reads++;
    const kubelet = { startedMs: 2, isHealthy: machine.isHealthy };
    return Promise.resolve({ ...fakeComponents(false), kubelet });
  };
  let observer = observerController(world.ports);
  /** Reconciles when the observer asks for it, and returns the last observation. */
  const run = async (seconds: number, isHealthy = true) => {
    machine.isHealthy = isHealthy;
    const endMs = world.nowMs + seconds * 1000;
    while (true) {
      const result = await reconcile(world, observer, MachineObservation, "w");
      if (world.nowMs >= endMs) return result?.spec;
      world.nowMs = Math.min(endMs, world.nowMs + (result?.retryAfterMs ?? Infinity));
    }
  };
  const phaseAfter = async (seconds: number, isHealthy = true): Promise<string> => {
    const spec = await run(seconds, isHealthy);
    return spec === undefined ? "none" : Phase[spec.phase];
  };
  const configure = (sha256: string, spec: SpecInit<typeof ClusterMachineConfigStatus> = {}) => {
    world.put(MachineSetSlots, "s", { slots: [SLOT] });
    const usual = {
      gate: GateState.PENDING,
      clusterMachineConfigSha256: sha256,
      applyingSha256: "",
    };
    return world.put(ClusterMachineConfigStatus, "w", { ...usual, ...spec as object });
  };
  const requestReboot = (tolerated: string[] = []): void => {
    world.put(DisruptionRequest, "w", { ticket: "t" });
    world.put(MachineDisruption, "w", { reboot: { ticket: "t", boot: "old", tolerated } });
  };
  const returnSlot = (): void => {
    world.put(ClusterMachineConfigStatus, "w", { gate: GateState.NONE });
    world.put(MachineUpgrade, "w", { step: UpgradeStep.NONE });
    world.put(DisruptionRequest, "w", { ticket: "" });
    world.put(MachineSetSlots, "s", { slots: [], changed: [SLOT] });
  };
  /** What the scheduler does with the next machine. */
  const recheck = async (isDecisive = false): Promise<string> => {
    const [failed] = await findRegressions(
      { changed: [SLOT], holders: [], isDecisive, nowMs: world.nowMs },
      { ...world, signal: new AbortController().signal },
    );
    if (failed === undefined) return "goes on";
    return failed.isRecent ? "waits" : "stops";
  };
  /** Stores and returns the HealthGateFailure that follows from the observation. */
  const gateFailure = async () => {
    const plan = planFailure({
      status: await world.reader.find(ClusterMachineConfigStatus, "w"),
      current: await world.reader.find(HealthGateFailure, "w"),
      observation: (await world.reader.find(MachineObservation, "w"))?.spec,
      live: undefined,
      nowMs: world.nowMs,
    });
    return plan.kind === "write" ? world.put(HealthGateFailure, "w", plan.spec).spec : undefined;
  };
  const restart = (): void => void (observer = observerController(world.ports));
  return {
    world,
    machine,
    run,
    phaseAfter,
    configure,
    requestReboot,
    returnSlot,
    recheck,
    gateFailure,
    restart,
  };
}

type Site = ReturnType<typeof start>;

const OPERATIONS: Readonly<Record<string, (site: Site) => unknown>> = {
  "a patch": ({ configure }) => configure("new"),
  "an upgrade": ({ world }) =>
    world.put(MachineUpgrade, "w", { step: UpgradeStep.RECOVER, installed: IMAGE, target: IMAGE }),
  "a reboot": ({ requestReboot }) => requestReboot(),
};

async function pass(begin = OPERATIONS["a patch"]): Promise<Site> {
  const site = start();
  begin?.(site);
  deepStrictEqual([await site.phaseAfter(9), await site.phaseAfter(1)], ["VERIFYING", "PASSED"]);
  site.returnSlot();
  await site.run(0);
  return site;
}

for (const [name, begin] of Object.entries(OPERATIONS)) {
  Deno.test(`a late failure after ${name} lasts until the machine has passed again`, async () => {
    const { phaseAfter, recheck, restart } = await pass(begin);
    deepStrictEqual([await phaseAfter(20, false), await recheck()], ["PASSED", "waits"]);
    deepStrictEqual([await phaseAfter(140, false), await recheck()], ["DEGRADED", "stops"]);
    restart();
    deepStrictEqual([await phaseAfter(9), await recheck(true)], ["DEGRADED", "stops"]);
    deepStrictEqual([await phaseAfter(5), await recheck(true)], ["PASSED", "goes on"]);
  });

  Deno.test(`a machine that flaps after ${name} has not recovered in a healthy moment`, async () => {
    const { run, phaseAfter, recheck, restart } = await pass(begin);
    await run(15, false);
    deepStrictEqual([await phaseAfter(75), await recheck()], ["PASSED", "goes on"]);
    await run(15, false);
    restart();
    deepStrictEqual([await phaseAfter(200), await recheck(true)], ["DEGRADED", "stops"]);
    deepStrictEqual([await phaseAfter(300), await recheck(true)], ["PASSED", "goes on"]);
  });
}

Deno.test("a slot is assigned only on fresh evidence", async () => {
  const { machine, recheck } = await pass();
  machine.isHealthy = false;
  deepStrictEqual([await recheck(), await recheck(true)], ["goes on", "waits"]);
});

Deno.test("a machine is called neither before its change nor after its rollout", async () => {
  const idle = start();
  strictEqual(await idle.phaseAfter(60), "none");
  idle.configure("old", { applyingSha256: "new" });
  deepStrictEqual([await idle.phaseAfter(60), idle.machine.reads], ["APPLYING", 0]);
  const { world, machine, phaseAfter } = await pass();
  world.put(MachineSetSlots, "s", { changed: [] });
  machine.reads = 0;
  deepStrictEqual([await phaseAfter(590), await phaseAfter(10), machine.reads], [
    "PASSED",
    "none",
    0,
  ]);
});

Deno.test("a verdict counts only for its call, its boot and its session", async () => {
  const { world, configure, run } = start();
  const call = LAST_CALL.ofConfig(configure("new"));
  const isPassed = async (last = call) => (await readVerdict("w", last, world.reader)).isPassed;
  for (const outdated of [{ boot: "earlier" }, { session: "earlier" }]) {
    await run(10);
    deepStrictEqual([await isPassed(), await isPassed({ ...call, call: "2" })], [true, false]);
    world.put(MachineObservation, "w", outdated);
    strictEqual(await isPassed(), false);
  }
});

Deno.test("a machine whose check keeps returning does not pass between two failures", async () => {
  const { world, configure, run, gateFailure } = start();
  configure("bad");
  world.put(MachineObservation, "w", {
    change: "bad",
    slotNumber: SLOT.number,
    phase: Phase.FAILED,
    failure: { evidence: Evidence.OUTCOME, isIntermittent: true, isOfCluster: true },
  });
  strictEqual((await gateFailure())?.configSha256, "bad");
  strictEqual((await run(60))?.verdicts[0]?.isPassed, false);
  strictEqual((await gateFailure())?.isOfCluster, true);
  configure("fixed");
  strictEqual((await run(10))?.verdicts[0]?.isPassed, true);
});

Deno.test("a further change gets its own evidence, and the failure keeps its start time", async () => {
  const { configure, phaseAfter, gateFailure } = start();
  configure("bad");
  strictEqual(await phaseAfter(50, false), "FAILED");
  const { since } = await gateFailure() ?? {};
  configure("next");
  deepStrictEqual([await phaseAfter(5, false), (await gateFailure())?.configSha256], [
    "FAILED",
    "",
  ]);
  await phaseAfter(300, false);
  const again = await gateFailure();
  deepStrictEqual([again?.configSha256, again?.since], ["next", since]);

  // The record waives a drain, so it ends if the machine recovers while its next change waits.
  configure("next", { applyingSha256: "third" });
  deepStrictEqual([await phaseAfter(60, false), (await gateFailure())?.component], [
    "FAILED",
    "kubelet",
  ]);
  await phaseAfter(0);
  strictEqual(await gateFailure(), undefined);
});

Deno.test("a reboot that tolerates a failure ends, and the failure stays", async () => {
  const { run, requestReboot, recheck } = await pass();
  await run(160, false);
  requestReboot(["kubelet"]);
  const { phase, verdicts = [] } = await run(61, false) ?? {};
  deepStrictEqual([phase, verdicts[0]?.isPassed, await recheck()], [Phase.DEGRADED, true, "stops"]);
});

Deno.test("a machine that is off for maintenance gets no new failure, and keeps an earlier one", async () => {
  for (const [seconds, phase] of [[5, "VERIFYING"], [50, "FAILED"]] as const) {
    const { world, configure, run, phaseAfter } = start();
    configure("bad");
    await run(seconds, false);
    world.put(ClusterMachineStatus, "w", { outOfService: {} });
    world.put(TalosSessionStatus, "w", { connected: false });
    configure("bad", { gate: GateState.LOST });
    strictEqual(await phaseAfter(1_000), phase);
  }
});

Deno.test("a write of the status does not restart the timeout of its step", () => {
  const status = start().configure("new");
  const written = {
    ...status,
    metadata: { ...status.metadata, updated: timestampFromMs(290_000) },
  };
  const isOverdue = (step: string): boolean => {
    const observation = create(MachineObservation.schema, { verdicts: [{ step, since: {} }] });
    return isGateOverdue(written, { observation, live: liveStatus(false), nowMs: 301_000 });
  };
  deepStrictEqual([isOverdue(stepOfChange(status)), isOverdue("earlier")], [true, false]);
});

Deno.test("a machine that flaps after an upgrade has not recovered by passing the gate of a patch", async () => {
  const site = await pass(OPERATIONS["an upgrade"]);
  const { run, phaseAfter, recheck } = site;
  await run(15, false);
  await run(75);
  await run(15, false);
  site.configure("unrelated");
  deepStrictEqual([(await run(15))?.verdicts[0]?.isPassed, await site.gateFailure()], [
    true,
    undefined,
  ]);
  site.returnSlot();
  deepStrictEqual([await phaseAfter(200), await recheck(true)], ["DEGRADED", "stops"]);
  deepStrictEqual([await phaseAfter(300), await recheck(true)], ["PASSED", "goes on"]);
});
