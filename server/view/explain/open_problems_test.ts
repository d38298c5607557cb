// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Reason } from "../../../lib/base/reason.ts";
import { virtualClock } from "../../../lib/base/testing_clock.ts";
import { type ResourceType } from "../../../lib/cosi/resource.ts";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { putResource, removeResource, type StateView } from "../../../lib/cosi/typed.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import {
  LoadBalancerConfig,
  LoadBalancerStatus,
} from "../../../resources/cluster/cluster_endpoint.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import * as label from "../../../resources/labels.ts";
import { MachineDiagnosis } from "../../../resources/machine/machine_diagnosis.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { BackendStatus } from "../../../resources/system/server.ts";
import { WaitRegistry } from "../../../lib/cosi/engine/waits.ts";
import {
  ControllerWait,
  LABEL_ITEM_ID,
  LABEL_OPEN_WAIT,
} from "../../../resources/system/controller_wait.ts";
import { shareFleet } from "../fleet/table.ts";
import { createReader, Explainer } from "./explain.ts";
import { listOpenProblems } from "./open_problems.ts";
import { causesOf, groupProblems } from "./problems.ts";
import { viewOf } from "./testing.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { MachineProblems } from "../../../resources/machine/machine_problems.ts";
import { LastingReason } from "../../../resources/reasons/lasting.ts";

const labels = { [label.LABEL_CLUSTER]: "prod" };
const READY = { stage: Stage.RUNNING, ready: true, configUpToDate: true };
const NOT_READY = MachineReason.MachineNotReady("services: kubelet not healthy");

function idOf(index: number): string {
  return `1d4f0c6e-0000-4000-8000-${String(index).padStart(12, "0")}`;
}

/** The cluster "prod", whose machines are ready. The first is its control plane. */
async function openFleet(size: number) {
  const clock = virtualClock(1_000_000_000);
  const state = createState({ store: openMemoryStore(), clock }, []);
  const stop = new AbortController();
  let reads = 0;
  const counted: StateView = {
    peek: (ref) => (reads++, state.peek(ref)),
    snapshot: (...query) => state.snapshot(...query).filter(() => ++reads),
  };
  const putMachine = async (index: number, spec = READY, connected = true) => {
    const id = idOf(index);
    const own = { ...labels, ...index === 0 && { [label.LABEL_CONTROL_PLANE_ROLE]: "" } };
    const annotations = {
      [label.ANNOTATION_WAS_READY]: "",
      [label.ANNOTATION_NOT_READY_CODE]: NOT_READY.code,
      [label.ANNOTATION_NOT_READY_REASON]: NOT_READY.message,
    };
    const status = { connected, cluster: "prod", network: { hostname: `node-${index}` } };
    await putResource(state, MachineStatus, { id, labels: own, spec: status });
    await putResource(state, ClusterMachine, { id, labels: own, spec: {} });
    await putResource(state, ClusterMachineStatus, { id, labels: own, annotations, spec });
  };
  const putWait = ({ type }: ResourceType, id: string, { code, severity, message }: Reason) => {
    const since = timestampFromMs(clock.nowMs());
    return putResource(state, ControllerWait, {
      id: `${code}/${id}`,
      labels: { [LABEL_ITEM_ID]: id, [LABEL_OPEN_WAIT]: "" },
      spec: {
        itemType: type,
        itemId: id,
        state: "waiting",
        code,
        severity,
        reason: message,
        since,
      },
    });
  };
  for (let index = 0; index < size; index++) await putMachine(index);
  await putResource(state, MachineSet, { id: "prod-workers", labels, spec: {} });
  const lease = shareFleet({ state, clock, signal: stop.signal })({});
  /** Also checks that `explain` reports each problem of the list. */
  const list = async (afterMs = 1) => {
    await clock.pass(afterMs);
    reads = 0;
    const all = await listOpenProblems(counted, lease, clock.nowMs());
    const view = viewOf(CATALOGUE.flatMap((type) => state.snapshot(type)));
    for (const { ref, reason } of all) {
      const explainer = new Explainer(
        createReader(view, view, { waits: new WaitRegistry() }, clock.nowMs()),
      );
      const { trees } = await explainer.explainAll([ref]);
      ok(
        trees.flatMap(causesOf).some((one) => one.reason.message === reason.message),
        reason.message,
      );
    }
    return groupProblems(all, clock.nowMs()).map((
      { obstacle: { code, count, clusters, isOutage } },
    ) => `${code} ${count} [${clusters}]${isOutage ? " outage" : ""}`);
  };
  return {
    state,
    lease,
    putMachine,
    putWait,
    list,
    reads: () => reads,
    [Symbol.dispose]: () => stop.abort(),
  };
}

Deno.test("the wait of a machine set or of the server is a problem while it lasts", async () => {
  using fleet = await openFleet(2);
  deepStrictEqual(await fleet.list(), []);
  await fleet.putWait(MachineSet, "prod-workers", ClusterReason.DuplicateHostname("two are db-1"));
  await putResource(fleet.state, BackendStatus, { id: "backend", spec: {} });
  await fleet.putWait(BackendStatus, "backend", {
    code: "New",
    severity: "actionRequired",
    message: "new",
  });
  deepStrictEqual(await fleet.list(), ["DuplicateHostname 1 [prod]", "New 1 []"]);
  await removeResource(fleet.state, ControllerWait, "DuplicateHostname/prod-workers");
  deepStrictEqual(await fleet.list(), ["New 1 []"]);
});

Deno.test("a machine that is down is no problem while it is out of service", async () => {
  using fleet = await openFleet(3);
  for (const index of [1, 2]) {
    const spec = { outOfService: { reason: "new fan" } };
    await putResource(fleet.state, DisruptionRequest, { id: idOf(index), spec });
    const member = { ...READY, ready: false, outOfService: {} };
    await fleet.putMachine(index, member, index === 1);
  }
  deepStrictEqual(await fleet.list(3_600_000), []);
  await removeResource(fleet.state, DisruptionRequest, idOf(2));
  deepStrictEqual(await fleet.list(), ["MachineDisconnected 1 [prod] outage"]);
});

Deno.test("an unready machine is an outage at once, and shows its diagnosis", async () => {
  using fleet = await openFleet(4);
  for (const index of [1, 2]) await fleet.putMachine(index, { ...READY, ready: false });
  await fleet.putMachine(3, { ...READY, ready: false }, false);
  deepStrictEqual(await fleet.list(), [
    "MachineDisconnected 1 [prod] outage",
    "MachineNotReady 2 [prod] outage",
  ]);
  const { code, message } = MachineReason.CNIMissing();
  await putResource(fleet.state, MachineDiagnosis, {
    id: idOf(1),
    labels,
    spec: { code, message },
  });
  deepStrictEqual((await fleet.list(125_000)).sort(), [
    "CNIMissing 1 [prod] outage",
    "MachineDisconnected 1 [prod] outage",
    "MachineUnhealthy 1 [prod] outage",
  ]);
  await fleet.putMachine(1);
  strictEqual((await fleet.list()).length, 2);
});

Deno.test("a planned change is no problem, and a blocker becomes one with age", async () => {
  using fleet = await openFleet(3);
  await fleet.putMachine(1, { ...READY, stage: Stage.REBOOTING, ready: false }, false);
  await fleet.putWait(ClusterMachine, idOf(1), MachineReason.MachineDisconnected());
  await fleet.putMachine(2, { ...READY, configUpToDate: false });
  await fleet.putWait(ClusterMachine, idOf(2), {
    ...NOT_READY,
    code: RolloutReason.RolloutStopped.code,
    severity: "blocked",
  });
  deepStrictEqual(await fleet.list(), []);
  deepStrictEqual(await fleet.list(60_000), ["RolloutStopped 1 [prod]"]);
});

Deno.test("a machine set does not repeat the problem of its machine", async () => {
  using fleet = await openFleet(2);
  await fleet.putWait(ClusterMachine, idOf(1), ConfigReason.InvalidConfig("bad"));
  await fleet.putWait(MachineSet, "prod-workers", ClusterReason.MachineSetConfigErrors("bad"));
  deepStrictEqual(await fleet.list(), ["InvalidConfig 1 [prod]"]);
});

Deno.test("an unreachable Kubernetes API is an outage, unless a control plane reboots", async () => {
  using fleet = await openFleet(1);
  const [id, annotations] = ["prod", { [label.ANNOTATION_WAS_READY]: "" }];
  await putResource(fleet.state, ClusterStatus, { id, annotations, spec: {} });
  await putResource(fleet.state, LoadBalancerConfig, { id, labels, spec: {} });
  await putResource(fleet.state, LoadBalancerStatus, { id, spec: {} });
  await fleet.putWait(LoadBalancerConfig, id, ClusterReason.KubernetesAPINotReady("refused"));
  deepStrictEqual(await fleet.list(), []);
  deepStrictEqual(await fleet.list(20_000), ["KubernetesAPIDown 1 [prod] outage"]);
  await fleet.putMachine(0, { ...READY, stage: Stage.REBOOTING, ready: false }, false);
  deepStrictEqual(await fleet.list(20_000), []);
});

Deno.test("the list reads as much for a large rollout as for a small one", async () => {
  const reads = [];
  for (const size of [2, 50]) {
    using fleet = await openFleet(size);
    for (let index = 0; index < size; index++) {
      await fleet.putWait(ClusterMachine, idOf(index), MachineReason.ChangePending("a change"));
    }
    await fleet.putWait(MachineSet, "prod-workers", ClusterReason.DuplicateHostname("db-1"));
    await fleet.list();
    const { machines, waits } = fleet.lease.suspects;
    reads.push([fleet.reads(), machines.size, waits.size]);
  }
  deepStrictEqual(reads[1], reads[0]);
});

Deno.test("a failure whose error keeps changing requires action all the same", async () => {
  for (const [field, minutes] of [["silentSince", 2], ["unreadySince", 5]] as const) {
    using fleet = await openFleet(2);
    const failing = { ...READY, ready: false, [field]: timestampFromMs(1_000_000_000) };
    for (let minute = 1; minute <= minutes; minute++) {
      const rewritten = { ...failing, managementAddress: String(minute) };
      await fleet.putMachine(1, rewritten);
      const code = minute < minutes ? "MachineNotReady" : "MachineUnhealthy";
      deepStrictEqual(await fleet.list(60_001), [`${code} 1 [prod] outage`]);
    }
  }
});

Deno.test("the end of an ordered downtime does not restart the time for a boot", async () => {
  using fleet = await openFleet(2);
  const since = timestampFromMs(1_000_000_000);
  const booting = { ...READY, ready: false, stage: Stage.BOOTING, unreadySince: since };
  const ordered = { ...booting, orderedDownSince: since };
  await fleet.putMachine(1, ordered);
  const isOverdue = async (ms: number): Promise<boolean> =>
    (await fleet.list(ms)).some((line) => line.startsWith("MachineUnhealthy"));
  deepStrictEqual(await isOverdue(14 * 60_000), false);
  await fleet.putMachine(1, booting);
  deepStrictEqual(await isOverdue(60_001), true);
});

Deno.test("a lasting problem is listed, and takes over the outage of its machine", async () => {
  using fleet = await openFleet(2);
  const put = (index: number, { code, message }: Reason, isLasting = true) =>
    putResource(fleet.state, MachineProblems, {
      id: idOf(index),
      labels,
      spec: { problems: [{ code, message, isLasting }] },
    });
  await put(1, LastingReason.NodePressure("NetworkUnavailable"), false);
  deepStrictEqual(await fleet.list(), []);
  await put(1, LastingReason.NodePressure("DiskPressure"));
  deepStrictEqual(await fleet.list(), ["NodePressure 1 [prod]"]);
  await fleet.putMachine(1, READY, false);
  deepStrictEqual(await fleet.list(), ["MachineDisconnected 1 [prod] outage"]);
  await fleet.putMachine(1);
  await removeResource(fleet.state, MachineProblems, idOf(1));
  await fleet.putMachine(0, { ...READY, ready: false });
  await put(0, LastingReason.EtcdPeerAddressChanged("10.0.0.1", "10.9.0.1"));
  deepStrictEqual(await fleet.list(125_000), [
    "MachineUnhealthy 1 [prod] outage",
    "EtcdPeerAddressChanged 1 [prod] outage",
  ]);
});
