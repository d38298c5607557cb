// SPDX-License-Identifier: AGPL-3.0-or-later

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { fakeResource, type SpecInit } from "../../../lib/cosi/testing.ts";
import { RemovalStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { planRemoval } from "./removal_plan.ts";
import { fakeFinalCheck } from "../../rollout/disruption/testing.ts";

const START_MS = Date.parse("2026-01-01T12:00:00Z");
const RUNNING = Stage.MACHINE_STAGE_RUNNING;

/** Returns a function that plans the next step of one machine's reset. */
function startReset() {
  let spec: SpecInit<typeof ClusterMachineConfigStatus> = {
    clusterMachineConfigSha256: "a",
    removal: { step: RemovalStep.RESET, since: timestampFromMs(START_MS) },
  };
  return (boot: string, stage: Stage | undefined, seconds: number) => {
    const plan = planRemoval(fakeResource(ClusterMachine, "m", {}, { phase: "tearingDown" }), {
      config: undefined,
      current: fakeResource(ClusterMachineConfigStatus, "m", spec),
      status: undefined,
      boot,
      isConnected: true,
      stage,
      removal: undefined,
      target: { machineId: "m", address: "fdae::2", boot },
    }, {
      nowMs: START_MS + seconds * 1_000,
      isObserved: true,
      isForced: false,
      isClusterLeaving: true,
      isAuthenticated: stage === RUNNING,
      sessionError: "",
      etcd: undefined,
      node: undefined,
      check: fakeFinalCheck(),
    });
    ok(plan.kind === "write");
    spec = plan.spec;
    return plan;
  };
}

Deno.test("planRemoval() counts ten silent minutes after an accepted reset as progress", () => {
  const next = startReset();
  strictEqual(next("1", RUNNING, 0).action?.kind, "reset");
  deepStrictEqual(
    [90, 599, 601].map((seconds) => next("1", undefined, seconds).waiting?.code),
    ["RemovingMachine", "RemovingMachine", "RemovalBlocked"],
  );
});

Deno.test("planRemoval() powers off a machine that loads its configuration at every boot", () => {
  const next = startReset();
  const powersOff = ["1", "1", "2", "3"].map((boot, index) => {
    const { action } = next(boot, RUNNING, index * 100);
    return action?.kind === "reset" ? action.powersOff : undefined;
  });
  deepStrictEqual(powersOff, [false, false, false, true]);
  strictEqual(next("3", undefined, 400).waiting?.code, "ConfigReturnsAfterReset");
});
