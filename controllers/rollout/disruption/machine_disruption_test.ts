// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, rejects, strictEqual } from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import { RemovalStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { MachineDisruptionSpec_Step as Step } from "../../../proto/gen/batuta/disruption_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { ClusterRepairStatus } from "../../../resources/maintenance/cluster_repair_status.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { TalosMachineStatus } from "../../../resources/talos_cache/runtime.ts";
import { listUnavailable } from "../../safety/etcd/mutex.ts";
import { liveStatus } from "../../safety/evidence/testing.ts";
import { AWAY_MS, BROKEN_MS } from "../../safety/timers.ts";
import { start } from "./testing_machine.ts";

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
