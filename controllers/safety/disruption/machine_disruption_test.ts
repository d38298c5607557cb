// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, rejects, strictEqual } from "node:assert/strict";
import { readPod } from "../../../adapters/kubernetes/objects.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { RemovalStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
  RebootSlot,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { ClusterRepairStatus } from "../../../resources/maintenance/cluster_repair_status.ts";
import {
  ClusterDisruptions,
  DisruptionRequest,
  MachineDisruption,
} from "../../../resources/maintenance/disruption.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { TalosMachineStatus } from "../../../resources/talos_cache/runtime.ts";
import { listUnavailable, markUnavailable } from "../etcd/mutex.ts";
import { liveStatus } from "../evidence/testing.ts";
import { clusterDisruptionsController } from "../scheduling/cluster_disruptions.ts";
import { machineDisruptionController, type ProcedurePorts } from "./machine_disruption.ts";
import { NOTHING_TO_DRAIN } from "./testing.ts";
import { createWorld, reconcile } from "./testing_world.ts";
import { AWAY_MS, BROKEN_MS } from "../timers.ts";

/** A machine with one pod. `calls` lists the changes that the machine and its node have seen. */
function start(id: string, members?: string) {
  const world = createWorld(members);
  const calls: string[] = [];
  const note = (call: string) => Promise.resolve(void calls.push(call));
  const pod = readPod({ metadata: { namespace: "shop", name: "web", uid: "1" } });
  const node = { pods: [pod], isStuck: false };
  const ports: ProcedurePorts = {
    clock: world.ports.clock,
    talos: {
      ...world.ports.talos,
      reboot: (_target, options) => note(options?.isPowerCycle ? "power-cycle" : "reboot"),
    },
    kubernetes: {
      ...NOTHING_TO_DRAIN,
      ...world.ports.kubernetes,
      listLeavingPods: () => Promise.resolve(node.pods),
      setUnschedulable: async (_cluster, _name, isSet) => {
        if (world.isCordoned !== isSet) await note(isSet ? "cordon" : "uncordon");
        world.isCordoned = isSet;
      },
      evict: async () => {
        node.pods = node.isStuck ? [{ ...pod, isTerminating: true }] : [];
        await note("evict");
        return { kind: "evicted" };
      },
    },
    shutDown: () => note("shutdown"),
    teardown: {
      tearDown: () => Promise.resolve(world.edit(DisruptionRequest, id, { phase: "tearingDown" })),
    },
  };
  const [procedure, budget] = [
    machineDisruptionController(ports),
    clusterDisruptionsController(ports),
  ];
  /** Runs both controllers for a while, and assigns the rollout slot of a reboot. */
  const run = async (stepMs = 0) => {
    let record;
    for (let round = 0; round < 10; round++) {
      record = (await reconcile(world, procedure, MachineDisruption, id))?.spec;
      if (record?.rebootSlot === RebootSlot.REQUESTED) {
        world.put(MachineSetSlots, "s", { reboots: [id] });
      }
      await reconcile(world, budget, ClusterDisruptions, "c");
      world.nowMs += stepMs;
    }
    return record;
  };
  const boot = (key: string) => {
    world.put(Link, id, { nodePublicKey: key });
    world.put(TalosSessionStatus, id, { boot: key });
  };
  const request = (powerCycle = false) =>
    world.put(DisruptionRequest, id, { purpose: Purpose.REBOOT, ticket: "t", powerCycle });
  world.isCordoned = false;
  boot("1");
  return { world, ports, node, calls, run, boot, request };
}

Deno.test("a requested reboot drains the node, and uncordons it after the health gate", async () => {
  const { ports, calls, run, boot, request } = start("w");
  strictEqual(await run(), undefined);
  request();
  await run();
  await run(10_000);
  deepStrictEqual([calls.join(), listUnavailable(ports.talos)], ["cordon,evict,reboot", []]);
  boot("2");
  match((await run())?.reason ?? "", /stabilization period/);
  strictEqual(await run(10_000), undefined);
  strictEqual(calls.join(), "cordon,evict,reboot,uncordon");
});

Deno.test("a node that its user has cordoned stays cordoned after a power cycle", async () => {
  for (const isSetting of [false, true]) {
    const { world, calls, run, boot, request } = start("w");
    if (isSetting) world.put(Cluster, "c", {}, { [SETTINGS.rebootMode.key]: "powercycle" });
    world.isCordoned = true;
    request(!isSetting);
    await run();
    boot("2");
    strictEqual(await run(10_000), undefined);
    strictEqual(calls.join(), "evict,power-cycle");
  }
});

Deno.test("only a machine whose node is down is rebooted or repaired without a drain", async () => {
  const unmetConditions = [{ name: "staticPods", reason: "default/proxy-w not ready" }];
  const cases = [
    [{ status: { unmetConditions } }, "cordon,evict"],
    [{ stage: Stage.MACHINE_STAGE_BOOTING }, "cordon,evict"],
    [liveStatus(false), ""],
  ] as const;
  for (const [live, expected] of cases) {
    for (const isRepair of [false, true]) {
      const { world, calls, run, request } = start("w");
      world.put(TalosMachineStatus, "w", live);
      world.put(ClusterRepairStatus, "c", { cases: [{ machine: "w", step: "queued" }] });
      if (isRepair) {
        world.put(MachineSetSlots, "s", { slots: [{ machine: "w", purpose: "repair" }] });
      } else request();
      strictEqual((await run(BROKEN_MS))?.step, Step.READY);
      strictEqual(calls.filter((call) => call !== "reboot").join(), expected);
    }
  }
});

Deno.test("a control plane counts as unavailable from its reboot call until its next boot", async () => {
  const { world, ports, run, boot, request } = start("a");
  request();
  await run();
  world.edit(DisruptionRequest, "a", { phase: "tearingDown" });
  await run();
  deepStrictEqual(listUnavailable(ports.talos), ["a"]);
  boot("2");
  await run();
  deepStrictEqual(listUnavailable(ports.talos), []);
});

Deno.test("a control plane that ignores its reboot call is counted again after a while", async () => {
  const { world, ports, run, request } = start("a");
  request();
  await run();
  world.nowMs += AWAY_MS;
  deepStrictEqual(listUnavailable(ports.talos), []);
});

Deno.test("a refusal and a failed call are stored, but a bug is thrown", async () => {
  const { ports, run, request } = start("a", "a b c!");
  const { evict } = ports.kubernetes;
  request();
  ports.kubernetes.evict = () => Promise.reject(new CodedError("unavailable", "No answer"));
  match((await run())?.reason ?? "", /No answer/);
  ports.kubernetes.evict = () => Promise.reject(new TypeError("a bug"));
  await rejects(run(), TypeError);
  ports.kubernetes.evict = evict;
  strictEqual((await run())?.reasonCode, "EtcdQuorumAtRisk");
});

Deno.test("a machine without a Node needs no drain", async () => {
  const { world, calls, run, request } = start("w");
  world.nodes = [];
  request();
  await run();
  deepStrictEqual(calls, ["reboot"]);
});

Deno.test("a removal waits for terminating pods, unless its machine is known to be dead", async () => {
  const { world, node, run } = start("w");
  node.isStuck = true;
  world.edit(ClusterMachine, "w", { phase: "tearingDown" });
  world.put(ClusterMachineConfigStatus, "w", { removal: { step: RemovalStep.DRAIN } });
  strictEqual((await run())?.step, Step.DRAIN);
  world.put(TalosSessionStatus, "w", { connected: false, lastError: "timed out" });
  world.expired = "w";
  strictEqual((await run())?.step, Step.DRAIN);
  world.put(Machine, "w", { connected: false });
  strictEqual((await run())?.step, Step.READY);
});

function takeOut({ world }: ReturnType<typeof start>, id: string, mark: object = {}): void {
  const outOfService = { reason: "new fan", powerOff: true, ...mark };
  world.put(DisruptionRequest, id, {
    purpose: Purpose.DRAIN,
    ticket: "t",
    boot: "1",
    outOfService,
  });
}

Deno.test("a machine out of service is shut down once, after its drain, and returns when ready", async () => {
  const site = start("w");
  const { world, node, calls, run, boot } = site;
  world.nowMs = 0;
  node.isStuck = true;
  takeOut(site, "w");
  await run();
  strictEqual(calls.join(), "cordon,evict");
  node.pods = [];
  await run();
  await run();
  strictEqual(calls.join(), "cordon,evict,shutdown");
  takeOut(site, "w", { isReturning: true });
  await run();
  boot("2");
  world.put(TalosMachineStatus, "w", liveStatus(false));
  await run();
  strictEqual(calls.join(), "cordon,evict,shutdown");
  world.put(TalosMachineStatus, "w", liveStatus(true));
  strictEqual(await run(), undefined);
  strictEqual(calls.join(), "cordon,evict,shutdown,uncordon");
});

Deno.test("a machine that does not come back leaves the state out of service after a boot's time", async () => {
  const site = start("w");
  site.world.nowMs = 0;
  takeOut(site, "w");
  await site.run();
  site.world.put(TalosMachineStatus, "w", liveStatus(false));
  takeOut(site, "w", { isReturning: true });
  strictEqual((await site.run(60_000))?.step, Step.READY);
  strictEqual(await site.run(120_000), undefined);
});

Deno.test("no shutdown unless it is requested, in another boot, or during a rollout of the machine", async () => {
  const cases: ((site: ReturnType<typeof start>) => unknown)[] = [
    (site) => takeOut(site, "w", { powerOff: false }),
    ({ boot }) => boot("2"),
    ({ world }) => world.put(MachineSetSlots, "s", { slots: [{ machine: "w" }] }),
  ];
  for (const change of cases) {
    const site = start("w");
    takeOut(site, "w");
    change(site);
    await site.run();
    strictEqual(site.calls.join(), "cordon,evict");
  }
});

Deno.test("a control plane out of service is shut down only if etcd can spare it", async () => {
  const healthy = start("a");
  takeOut(healthy, "a");
  await healthy.run();
  deepStrictEqual(
    [healthy.calls.join(), listUnavailable(healthy.ports.talos)],
    ["cordon,evict,shutdown", ["a"]],
  );
  const weakened = start("a");
  takeOut(weakened, "a", { powerOff: false });
  await weakened.run();
  markUnavailable(weakened.ports.talos, { machine: "b", isPending: () => true });
  takeOut(weakened, "a");
  strictEqual((await weakened.run())?.reasonCode, "EtcdQuorumAtRisk");
  strictEqual(weakened.calls.join(), "cordon,evict");
});
