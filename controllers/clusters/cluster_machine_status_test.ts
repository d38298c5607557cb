// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, fail, match, strictEqual } from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import { fakeResource, startHarness } from "../../lib/cosi/testing.ts";
import { RemovalStep } from "../../proto/gen/batuta/controller_state_pb.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../proto/gen/omni/specs_pb.ts";
import { MachineStatusEvent_MachineStage as EventStage } from "../../proto/gen/talos/machine_pb.ts";
import {
  ClusterMachine,
  ClusterMachineIdentity,
  ClusterMachineStatus,
} from "../../resources/cluster/cluster_machine.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../resources/config/machine_config.ts";
import {
  ANNOTATION_ETCD_HEALTH,
  ANNOTATION_NOT_READY_REASON,
  ANNOTATION_VOLUME_FAILURE,
  ANNOTATION_WAS_READY,
  LABEL_CACHED_MACHINE,
  LABEL_CONTROL_PLANE_ROLE,
} from "../../resources/labels.ts";
import { Machine, MachineStatusSnapshot } from "../../resources/machine/machine.ts";
import { TalosMachineStatus, TalosService } from "../../resources/talos_cache/runtime.ts";
import { TalosSessionStatus } from "../../resources/talos/talos_session.ts";
import {
  clusterMachineStatusController,
  type ClusterMachineStatusFacts,
  planClusterMachineStatus,
} from "./cluster_machine_status.ts";
import { DisruptionRequest } from "../../resources/maintenance/disruption.ts";

const READY = { ready: true, unmetConditions: [] };
const UNMET = {
  ready: false,
  unmetConditions: [{ name: "nodeReady", reason: "node is not ready" }],
};

function liveOf(stage: EventStage, status: object = READY) {
  return fakeResource(TalosMachineStatus, "m/machine", { stage: stage as number, status }).spec;
}

function eventOf(stage: EventStage, status: object = READY) {
  return fakeResource(MachineStatusSnapshot, "m", { machineStatus: { stage, status } });
}

const RUNNING: ClusterMachineStatusFacts = {
  node: undefined,
  link: undefined,
  rollback: undefined,
  machine: fakeResource(Machine, "m", { connected: true }),
  snapshot: eventOf(EventStage.RUNNING),
  copy: undefined,
  live: liveOf(EventStage.RUNNING),
  session: fakeResource(TalosSessionStatus, "m", { connected: true }),
  silentMs: 0,
  silentSinceMs: undefined,
  config: fakeResource(ClusterMachineConfig, "m", {}, { version: 3 }),
  applied: fakeResource(ClusterMachineConfigStatus, "m", { clusterMachineConfigVersion: "3" }),
  identity: fakeResource(ClusterMachineIdentity, "m", { etcdMemberId: 7n }),
  etcd: fakeResource(TalosService, "m/etcd", { running: true, healthy: true }),
  current: undefined,
};

function statusOf(facts: Partial<ClusterMachineStatusFacts>) {
  const labels = { [LABEL_CONTROL_PLANE_ROLE]: "" };
  const machine = fakeResource(ClusterMachine, "m", {}, { labels });
  const plan = planClusterMachineStatus(machine, { ...RUNNING, ...facts });
  if (plan.kind !== "write") throw new Error(`Unexpected ${plan.kind}`);
  const { annotations = {}, waiting, retryAfterMs, spec } = plan;
  return {
    ready: spec.ready,
    upToDate: spec.configUpToDate,
    stage: spec.stage,
    reason: annotations[ANNOTATION_NOT_READY_REASON],
    etcd: annotations[ANNOTATION_ETCD_HEALTH],
    wasReady: ANNOTATION_WAS_READY in annotations,
    waiting,
    retryAfterMs,
  };
}

Deno.test("planClusterMachineStatus() is ready while Talos reports ready", () => {
  deepStrictEqual(statusOf({}), {
    ready: true,
    upToDate: true,
    stage: Stage.RUNNING,
    reason: undefined,
    etcd: "healthy",
    wasReady: true,
    waiting: undefined,
    retryAfterMs: undefined,
  });
});

Deno.test("planClusterMachineStatus() repeats the machine's own reasons", () => {
  const { ready, reason, waiting, wasReady } = statusOf({
    live: liveOf(EventStage.RUNNING, UNMET),
  });
  deepStrictEqual([ready, wasReady], [false, false]);
  deepStrictEqual(reason, "nodeReady: node is not ready");
  deepStrictEqual(waiting, { code: "MachineNotReady", severity: "progress", message: reason });
});

Deno.test("planClusterMachineStatus() names the volume that keeps a machine from booting", () => {
  const snapshot = fakeResource(
    MachineStatusSnapshot,
    "m",
    eventOf(EventStage.BOOTING, UNMET).spec,
    {
      annotations: { [ANNOTATION_VOLUME_FAILURE]: "STATE: invalid token" },
    },
  );
  strictEqual(
    statusOf({ snapshot, live: undefined }).reason,
    "Talos cannot open the volume STATE: invalid token",
  );
  strictEqual(statusOf({ snapshot }).ready, true);
});

Deno.test("planClusterMachineStatus() prefers the live status to the last event", () => {
  // The event of the reboot was lost.
  const { ready, stage, reason } = statusOf({ live: liveOf(EventStage.REBOOTING) });
  deepStrictEqual([ready, stage, reason], [false, Stage.REBOOTING, "the machine is rebooting"]);
});

Deno.test("planClusterMachineStatus() is not ready after the Talos API timeout", () => {
  const silent = {
    live: undefined,
    session: fakeResource(TalosSessionStatus, "m", { lastError: "no answer" }),
  };
  const before = statusOf({ ...silent, silentMs: 5_000, silentSinceMs: 1 });
  deepStrictEqual([before.ready, before.retryAfterMs], [true, 15_000]);
  const after = statusOf({ ...silent, silentMs: 20_000, silentSinceMs: 1 });
  strictEqual(after.ready, false);
  match(after.reason ?? "", /API is unreachable: no answer/);
  strictEqual(after.etcd, "the machine is unreachable");
});

Deno.test("planClusterMachineStatus() keeps the stored readiness until the machine is observed", () => {
  const after = (facts: Partial<ClusterMachineStatusFacts>, ready = true) => {
    const current = fakeResource(ClusterMachineStatus, "m", { ready });
    const queued = { live: undefined, session: undefined, silentMs: 600_000, silentSinceMs: 1 };
    const status = statusOf({ ...queued, current, ...facts });
    return [status.ready, status.waiting?.code, status.etcd];
  };
  const failed = (reconnecting: boolean) => ({
    session: fakeResource(TalosSessionStatus, "m", { lastError: "no answer", reconnecting }),
  });
  const [unknown, down] = ["the health of etcd is not known yet", "the machine is unreachable"];
  deepStrictEqual(after({}), [true, undefined, unknown]);
  deepStrictEqual(after(failed(true)), [true, undefined, unknown]);
  deepStrictEqual(after({ snapshot: eventOf(EventStage.BOOTING, UNMET) }), [
    true,
    undefined,
    unknown,
  ]);
  strictEqual(after({ snapshot: eventOf(EventStage.REBOOTING) })[0], false);
  deepStrictEqual(after({}, false), [false, "WaitingForMachineData", unknown]);
  deepStrictEqual(after(failed(false)), [false, "TalosAPIUnreachable", down]);
  const machine = fakeResource(Machine, "m", { connected: false });
  deepStrictEqual(after({ machine }), [false, "MachineDisconnected", down]);
});

Deno.test("planClusterMachineStatus() lets an old report keep a machine ready, not make it ready", () => {
  // The event that reported the machine as not ready was lost.
  const after = (ready: boolean) => {
    const current = fakeResource(ClusterMachineStatus, "m", { ready });
    const status = statusOf({ current, live: undefined, silentSinceMs: 1 });
    return [status.ready, status.wasReady];
  };
  deepStrictEqual([after(true), after(false)], [[true, true], [false, false]]);
});

Deno.test("planClusterMachineStatus() is not up to date before a reboot with the configuration", () => {
  const applied = fakeResource(ClusterMachineConfigStatus, "m", {
    clusterMachineConfigVersion: "3",
    preRebootBootId: "boot",
  });
  deepStrictEqual(statusOf({ applied }).upToDate, false);
  const config = fakeResource(ClusterMachineConfig, "m", { generationError: "x" }, { version: 3 });
  deepStrictEqual(statusOf({ config }).upToDate, false);
});

Deno.test("planClusterMachineStatus() remembers that the machine has been ready", () => {
  const current = fakeResource(ClusterMachineStatus, "m", {}, {
    annotations: { [ANNOTATION_WAS_READY]: "" },
  });
  const machine = fakeResource(Machine, "m", { connected: false });
  const status = statusOf({ current, machine });
  deepStrictEqual([status.ready, status.wasReady], [false, true]);
  strictEqual(status.reason, "the machine is not connected");
});

Deno.test("planClusterMachineStatus() reports an etcd member that is down", () => {
  const etcd = fakeResource(TalosService, "m/etcd", { running: true, healthy: false });
  strictEqual(statusOf({ etcd }).etcd, "etcd is not healthy");
  strictEqual(statusOf({ etcd: undefined }).etcd, "etcd is not running");
  strictEqual(statusOf({ identity: undefined }).etcd, "not a member of etcd");
});

Deno.test("planClusterMachineStatus() publishes the removal step until the machine has left", () => {
  const step = RemovalStep.RESET;
  const stepOf = (phase: "running" | "tearingDown", facts: Partial<ClusterMachineStatusFacts>) => {
    const machine = fakeResource(ClusterMachine, "m", {}, { phase });
    const plan = planClusterMachineStatus(machine, { ...RUNNING, ...facts });
    return plan.kind === "write" && (plan.spec.removalStep || undefined);
  };
  const applied = fakeResource(ClusterMachineConfigStatus, "m", { removal: { step } });
  const current = fakeResource(ClusterMachineStatus, "m", { removalStep: step });
  strictEqual(stepOf("tearingDown", { applied }), step);
  strictEqual(stepOf("tearingDown", { applied: undefined, current }), RemovalStep.END);
  strictEqual(stepOf("running", { applied: undefined, current }), undefined);
});

Deno.test("a restart of the server does not write the status of a ready worker", async () => {
  const kubernetes = { health: () => fail("a worker has no API server") };
  await using engine = startHarness(
    clusterMachineStatusController({ clock: systemClock, kubernetes }),
  );
  const status = async () => {
    await engine.settled();
    return await engine.find(ClusterMachineStatus, "m");
  };
  const labels = { [LABEL_CACHED_MACHINE]: "m" };
  await engine.create(TalosMachineStatus, "m/machine", liveOf(EventStage.RUNNING), { labels });
  await engine.create(Machine, "m", { connected: true });
  await engine.create(TalosSessionStatus, "m", { connected: true });
  await engine.create(ClusterMachine, "m", {});
  const before = await status();
  strictEqual(before?.spec.ready, true);
  await engine.destroy(TalosSessionStatus, "m");
  deepStrictEqual(await status(), before);
  await engine.create(TalosSessionStatus, "m", { lastError: "timed out" });
  strictEqual((await status())?.spec.silentSince !== undefined, true);
});

Deno.test("the time in which an unready machine still serves does not count toward a failure", async () => {
  const kubernetes = { health: () => fail("a worker has no API server") };
  await using engine = startHarness(
    clusterMachineStatusController({ clock: systemClock, kubernetes }),
  );
  await engine.create(Machine, "m", { connected: true });
  await engine.create(TalosSessionStatus, "m", { connected: true });
  await engine.create(ClusterMachine, "m", {});
  const labels = { [LABEL_CACHED_MACHINE]: "m" };
  const cases = [
    [liveOf(EventStage.BOOTING), [false, true, false]],
    [liveOf(EventStage.RUNNING, UNMET), [false, false, true]],
    [liveOf(EventStage.RUNNING), [true, false, false]],
  ] as const;
  for (const [live, expected] of cases) {
    await engine.create(TalosMachineStatus, "m/machine", live, { labels });
    await engine.settled();
    const { ready, degradedSince, unreadySince } =
      (await engine.find(ClusterMachineStatus, "m"))?.spec ?? {};
    deepStrictEqual([ready, degradedSince !== undefined, unreadySince !== undefined], expected);
    await engine.destroy(TalosMachineStatus, "m/machine");
  }
});

Deno.test("a failure from before a machine went out of service is remembered until it is ready", () => {
  const request = fakeResource(DisruptionRequest, "m", { outOfService: { reason: "fan" } });
  const failing = { stage: Stage.RUNNING, unreadySince: {} };
  const cases = [
    [{ ready: true }, UNMET, false],
    [failing, UNMET, true],
    [{ ...failing, outOfService: {} }, UNMET, false],
    [{ outOfService: { hadFailed: true } }, UNMET, true],
    [{ outOfService: { hadFailed: true } }, READY, false],
  ] as const;
  for (const [before, reported, hadFailed] of cases) {
    const plan = planClusterMachineStatus(fakeResource(ClusterMachine, "m", {}), {
      ...RUNNING,
      request,
      current: fakeResource(ClusterMachineStatus, "m", before),
      live: liveOf(EventStage.RUNNING, reported),
    });
    deepStrictEqual(plan.kind === "write" && plan.spec.outOfService, { hadFailed });
  }
});
