// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match } from "node:assert/strict";
import { systemClock } from "../../../lib/base/clock.ts";
import { startHarness } from "../../../lib/cosi/testing.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER, LABEL_CONNECTED } from "../../../resources/labels.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { ClusterClockStatus } from "../../../resources/risk/independence.ts";
import { clusterClockStatusController } from "./cluster_clock_status.ts";

Deno.test("a clock is reported after two failed queries, and few machines are asked at once", async () => {
  let minutes = 0;
  let asked: string[] = [];
  const errors = new Map([["m0", "i/o timeout"]]);
  const controller = clusterClockStatusController({
    clock: { ...systemClock, nowMs: () => Date.now() + minutes * 61_000 },
    talos: {
      probeTime: ({ machineId: id }) => {
        asked.push(id);
        return id === "m1"
          ? Promise.reject(new Error("no session"))
          : Promise.resolve(errors.get(id) ?? "");
      },
    },
  });
  await using harness = startHarness(Object.assign(controller, { debounceMs: 0 }));
  const labels = { [LABEL_CLUSTER]: "prod", [LABEL_CONNECTED]: "" };
  for (let at = 0; at < 10; at++) {
    await harness.create(Machine, `m${at}`, {});
    const spec = { stage: Stage.RUNNING, ready: true };
    await harness.create(ClusterMachineStatus, `m${at}`, spec, { labels });
  }
  await harness.create(Cluster, "prod", {});
  const after = async (more: number): Promise<[number, string[]]> => {
    await harness.settled();
    [minutes, asked] = [minutes + more, []];
    await harness.update(Cluster, "prod", { talosVersion: crypto.randomUUID() });
    await harness.settled();
    const { spec } = await harness.eventually(ClusterClockStatus, "prod");
    return [asked.length, Object.keys(spec.unconfirmed)];
  };
  deepStrictEqual(await after(0), [0, []]);
  deepStrictEqual(await after(1), [8, []]);
  deepStrictEqual(await after(1), [3, ["m0"]]);
  const { reason } = await harness.eventuallyWaits(controller.name, "prod");
  match(reason, /no time server confirms the clock of m0: i\/o timeout/);
  deepStrictEqual(await after(1), [0, ["m0"]]);
  errors.clear();
  deepStrictEqual(await after(5), [2, []]);
  deepStrictEqual(asked.toSorted(), ["m0", "m1"]);
});
