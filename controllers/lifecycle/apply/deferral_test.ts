// SPDX-License-Identifier: AGPL-3.0-or-later

import type { ApplyFacts } from "./apply_steps.ts";
import { withDeferral } from "./deferral.ts";
import { type ConfigAction } from "../config_facts.ts";
import { liveStatus } from "../../safety/evidence/testing.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { deepStrictEqual, ok } from "node:assert/strict";
import { GateState } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";

const ANNOUNCED = { applyingSha256: "new", gate: GateState.PENDING };

/** Whether the next status is deferred, and the call that precedes its write. */
function next(isApplyDeferred: boolean, facts: Partial<ApplyFacts>, call?: "apply") {
  const current = fakeResource(ClusterMachineConfigStatus, "m", { ...ANNOUNCED, isApplyDeferred });
  const plan = withDeferral(
    fakeResource(ClusterMachine, "m", {}),
    { current, live: liveStatus(true), ...facts } as ApplyFacts,
    { kind: "write", spec: current.spec, ...call && { action: { kind: call } as ConfigAction } },
  );
  ok(plan.kind === "write");
  return [plan.spec.isApplyDeferred, plan.action?.kind];
}

Deno.test("a machine whose call waits is observed only if it may return its slot", () => {
  deepStrictEqual(next(false, {}), [false, undefined]);
  deepStrictEqual(next(false, { verdict: { isPassed: false, reason: "" } }), [true, undefined]);
  deepStrictEqual(next(false, { live: undefined }), [true, undefined]);
});

Deno.test("a deferral ends before the call, so that no verdict outlasts a lost reply", () => {
  deepStrictEqual(next(true, {}, "apply"), [false, undefined]);
  deepStrictEqual(next(false, {}, "apply"), [false, "apply"]);
});
