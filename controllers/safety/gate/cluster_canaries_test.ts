// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import {
  ConfigVerificationSpec_Phase as Phase,
  Probe_Result as Result,
} from "../../../proto/gen/batuta/verification_pb.ts";
import {
  ClusterCanaries,
  ConfigVerification,
} from "../../../resources/config/config_verification.ts";
import { LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { planCanaries } from "./cluster_canaries.ts";
import { Rank } from "./verification_facts.ts";

const CHANGE = { id: "a", before: "1", after: "2" };
const PASSED = { phase: Phase.PASSED, slot: {} };
const FAILED = { phase: Phase.VERIFYING, canaryRank: Rank.FailsWithSlot, hasFailed: true };
const ROLLED_BACK = { ...PASSED, changes: [{ ...CHANGE, after: "1" }] };

/** Plans a cluster again and again. The names of control planes start with "c". */
function startCluster() {
  let current = fakeResource(ClusterCanaries, "one", {});
  return (machines: Record<string, object>) => {
    const verifications = Object.entries(machines).map(([id, spec]) => {
      const isWorker = id.startsWith("w");
      const canaryRank = isWorker ? Rank.BestWithoutSlot : Rank.MayChangeNow;
      return fakeResource(ConfigVerification, id, { changes: [CHANGE], canaryRank, ...spec }, {
        labels: isWorker ? {} : { [LABEL_CONTROL_PLANE_ROLE]: "" },
      });
    });
    // Its own write triggers the controller again.
    for (let round = 0; round < 2; round++) {
      const plan = planCanaries({ members: [], verifications, current, nowMs: 0 });
      current = fakeResource(ClusterCanaries, "one", plan.kind === "write" ? plan.spec : {});
    }
    const { canaries, passed, watched } = current.spec;
    return passed.length > 0
      ? `passed, watching ${watched}`
      : canaries.map(({ machine }) => machine).join();
  };
}

Deno.test("a failed change goes to no control plane when its canary is locked, removed or rolled back", () => {
  for (
    const after of [{ w1: { ...FAILED, canaryRank: 0 } }, {}, { w1: ROLLED_BACK }] as Record<
      string,
      object
    >[]
  ) {
    const plan = startCluster();
    deepStrictEqual([
      plan({ c: {}, w1: {} }),
      plan({ c: {}, w1: FAILED }),
      plan({ c: {}, ...after }),
      plan({ c: {}, ...after, w2: {} }),
      plan({ c: {}, ...after, w2: PASSED }),
    ], ["w1", "w1", "", "w2", "passed, watching w2"]);
  }
});

Deno.test("only the control plane on which a change has failed may try it again", () => {
  const plan = startCluster();
  plan({ c2: {} });
  plan({ c1: {}, c2: FAILED });
  deepStrictEqual([plan({ c1: {}, c2: ROLLED_BACK }), plan({ c1: {}, c2: {} })], ["", "c2"]);
});

Deno.test("a canary that recovers by itself releases only one further machine", () => {
  const plan = startCluster();
  plan({ w1: {}, w2: {}, w3: {} });
  plan({ w1: FAILED, w2: {}, w3: {} });
  deepStrictEqual(plan({ w1: PASSED, w2: {}, w3: {} }), "w2");
});

Deno.test("a later failure of the canary takes its pass back", () => {
  const plan = startCluster();
  plan({ c: {}, w: {} });
  deepStrictEqual(plan({ c: {}, w: PASSED }), "passed, watching w");
  deepStrictEqual(plan({ c: {}, w: { ...PASSED, hasFailed: true, regression: "no DNS" } }), "");
});

Deno.test("a setting with another value on each machine has one canary at a time", () => {
  deepStrictEqual(startCluster()({ c: { changes: [{ ...CHANGE, after: "3" }] }, w: {} }), "w");
});

Deno.test("a change goes ahead untested after three canaries could start no pod", () => {
  const plan = startCluster();
  const untested = { phase: Phase.PASSED, probes: [{ test: "new-pod", baseline: Result.FAILED }] };
  deepStrictEqual([
    plan({ w1: {}, w2: {} }),
    plan({ w1: untested, w2: {} }),
    plan({ w2: untested, w3: {} }),
    plan({ w3: untested, w4: {} }),
  ], ["w1", "w2", "w3", "passed, watching "]);
});
