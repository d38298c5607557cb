// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, notStrictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import {
  ConfigVerificationSpec_Phase as Phase,
  Probe_Result as Result,
} from "../../../proto/gen/batuta/verification_pb.ts";
import {
  ClusterCanaries,
  ConfigVerification,
} from "../../../resources/config/config_verification.ts";
import { LABEL_CONTROL_PLANE_ROLE, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { planCanaries } from "./cluster_canaries.ts";
import type { UntestedFacts } from "./untested_changes.ts";
import { Merit, Rank } from "./verification_facts.ts";

const CHANGE = { id: "a", before: "1", after: "2" };
const PASSED = { phase: Phase.PASSED, slot: {} };
const FAILED = { phase: Phase.VERIFYING, canaryRank: Rank.FailsWithSlot, hasFailed: true };
const ROLLED_BACK = { ...PASSED, changes: [{ ...CHANGE, after: "1" }] };

/** Plans a cluster again and again. The names of control planes start with "c". */
function startCluster(more: Partial<UntestedFacts & { isApiDown: boolean }> = {}) {
  let current = fakeResource(ClusterCanaries, "one", {});
  return (
    machines: Record<string, object>,
    acknowledged: string[] = [],
    skipped: string[] = [],
  ) => {
    const acceptance = { cluster: "one", acknowledged };
    const facts = {
      members: [],
      nowMs: 0,
      acceptance,
      hasReadyNode: true,
      isApiDown: false,
      cniFailure: undefined,
      ...more,
    };
    const verifications = Object.entries(machines).map(([id, spec]) => {
      const isWorker = id.startsWith("w");
      const canaryRank = isWorker ? Rank.BestWithoutSlot : Rank.MayChangeNow;
      return fakeResource(ConfigVerification, id, {
        changes: [CHANGE],
        changeId: "a=2",
        canaryRank,
        ...spec,
      }, {
        labels: isWorker
          ? { [LABEL_MACHINE_SET]: id.replace(/\d+$/, "") }
          : { [LABEL_CONTROL_PLANE_ROLE]: "" },
      });
    });
    // Its own write triggers the controller again.
    for (let round = 0; round < 2; round++) {
      const plan = planCanaries({ ...facts, verifications, current, skipped });
      current = fakeResource(ClusterCanaries, "one", plan.kind === "write" ? plan.spec : {});
    }
    const { canaries, passed, watched, untested } = current.spec;
    const hold = untested.find(({ hold }) => hold !== "")?.hold;
    if (hold !== undefined && canaries.length === 0) return hold;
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
      plan({ c: {}, ...after, w2: { canaryRank: 0 } }),
      plan({ c: {}, ...after, w2: {} }),
      plan({ c: {}, ...after, w2: PASSED }),
    ], ["w1", "w1", "", "w2", "passed, watching w2"]);
  }
});

Deno.test("a failed change that only control planes can test needs an acceptance of its own", () => {
  const untested = riskIdOf(afterCanary(DENIED.probes));
  const plan = startCluster();
  plan({ c1: {}, c2: {}, w1: {} });
  plan({ c1: {}, c2: {}, w1: FAILED });
  const hold = plan({ c1: {}, c2: {} }, [untested]);
  match(hold, /^the change of a has failed on w1, and only control planes are left to test it; /);
  const accepted = [riskIdOf(hold)];
  deepStrictEqual(plan({ c1: {}, c2: {} }, accepted), "c1");
  plan({ c1: FAILED, c2: {} }, accepted);
  match(plan({ c2: {} }, accepted), /^the change of a has failed on c1, w1, /);
});

Deno.test("only the control plane on which a change has failed may try it again", () => {
  const plan = startCluster();
  plan({ c2: {} });
  plan({ c1: {}, c2: FAILED });
  deepStrictEqual([
    plan({ c1: {}, c2: { ...ROLLED_BACK, phase: Phase.VERIFYING } }),
    plan({ c1: {}, c2: {} }),
  ], ["", "c2"]);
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

const NO_BASELINE = { baseline: Result.FAILED, message: "denied" };
const TESTED = { baseline: Result.PASSED, result: Result.PASSED };
const DENIED = { ...PASSED, probes: [{ test: "new-pod", ...NO_BASELINE }] };

function riskIdOf(hold: string): string {
  return /rollout approve (one-\w+)/.exec(hold)?.[1] ?? "";
}

/** The outcome for "w2" after the canary "w1" has passed with these probes. */
function afterCanary(
  probes: readonly object[],
  more: Partial<UntestedFacts & { nowMs: number }> = {},
): string {
  const plan = startCluster(more);
  plan({ w1: {}, w2: {} });
  return plan({ w1: { ...PASSED, probes }, w2: {} });
}

Deno.test("an untested change waits after its first machine until it is accepted", () => {
  const plan = startCluster();
  plan({ w1: {}, w2: {}, w3: {} });
  const hold = plan({ w1: DENIED, w2: {}, w3: {} });
  match(hold, /^no pod could test the change of a on w1: denied; revert the change, or run /);
  const accepted = [riskIdOf(hold)];
  deepStrictEqual([
    plan({ w2: {}, w3: {} }),
    plan({ w2: {}, w3: {} }, accepted),
    plan({ w2: DENIED, w3: {} }, accepted),
  ], [hold, "w2", "passed, watching w2"]);
});

Deno.test("an acceptance works in advance, and only for its own change", () => {
  const id = riskIdOf(afterCanary(DENIED.probes));
  const resultOf = (changeId: string): string => {
    const plan = startCluster();
    plan({ w1: { changeId }, w2: { changeId } }, [id]);
    return plan({ w1: { ...DENIED, changeId }, w2: { changeId } }, [id]);
  };
  deepStrictEqual(resultOf("a=2"), "passed, watching w1");
  match(resultOf("a=3"), /^no pod could test/);
  notStrictEqual(riskIdOf(resultOf("a=3")), id);
});

Deno.test("an untested change holds other values of its setting, but not its correction", () => {
  const plan = startCluster();
  const other = { changes: [{ ...CHANGE, after: "3" }], changeId: "a=3" };
  plan({ w1: {}, w2: other });
  match(plan({ w1: DENIED, w2: other }), /^no pod could test/);
  const corrected = { ...other, changes: [{ id: "a", before: "2", after: "3" }] };
  deepStrictEqual(plan({ w1: corrected, w2: other }), "w1");
  deepStrictEqual(plan({ w1: { ...corrected, ...PASSED }, w2: other }), "w2");
});

Deno.test("a change is untested without a new pod, a peer, or a result after an outage", () => {
  const newPod = { test: "new-pod", ...TESTED };
  const lostPeer = { test: "pod", peer: "b", ...NO_BASELINE, result: Result.UNKNOWN };
  const isHeld = (...probes: object[]) => afterCanary(probes).startsWith("no pod could test");
  deepStrictEqual([
    isHeld(newPod, lostPeer),
    isHeld(newPod, { test: "pod", ...NO_BASELINE }),
    isHeld(newPod, { test: "name", ...NO_BASELINE, result: Result.UNKNOWN }),
    isHeld({ kind: "container", ...NO_BASELINE }),
  ], [true, true, true, true]);
  deepStrictEqual([
    isHeld(newPod, lostPeer, { test: "pod", peer: "c", ...TESTED }),
    isHeld(newPod, { kind: "container", ...NO_BASELINE }),
    isHeld(newPod, { test: "name", ...NO_BASELINE }),
    isHeld(newPod, { test: "workload-port", ...NO_BASELINE, result: Result.UNKNOWN }),
    isHeld(),
  ], [false, false, false, false, false]);
});

Deno.test("an unready canary proves nothing, unless the cluster has no ready node", () => {
  const probes = [{ test: "new-pod", ...NO_BASELINE, wasUnready: true }];
  deepStrictEqual(
    [true, false].map((hasReadyNode) => afterCanary(probes, { hasReadyNode })),
    ["w2", "passed, watching w1"],
  );
});

Deno.test("a canary that was allowed to fail a check proves nothing, although its pods work", () => {
  const plan = startCluster();
  const slot = { tolerated: ["kubelet-config"] };
  plan({ w1: {}, w2: {} });
  deepStrictEqual(
    plan({ w1: { ...PASSED, slot, probes: [{ test: "new-pod", ...TESTED }] }, w2: {} }),
    "w2",
  );
});

Deno.test("after a canary without the Kubernetes API, only a control plane goes next", () => {
  const plan = startCluster({ isApiDown: true });
  const w1 = { ...PASSED, probes: [{ test: "new-pod", ...NO_BASELINE, wasUnready: true }] };
  deepStrictEqual(
    [plan({ w1: {}, w2: {} }), plan({ w1, w2: {} }), plan({ c: {}, w2: {} })],
    ["w1", "", "c"],
  );
});

Deno.test("a failed change of the CNI holds changes of machines before their canary", () => {
  const plan = startCluster({ cniFailure: "no DNS" });
  const hold = plan({ w1: {} });
  match(hold, /a change of the CNI has failed: no DNS/);
  deepStrictEqual(plan({ w1: {} }, [riskIdOf(hold)]), "w1");
});

Deno.test("skipping the probe that could not run ends the wait", () => {
  const plan = startCluster();
  plan({ w1: {}, w2: {} });
  const hold = plan({ w1: DENIED, w2: {} });
  deepStrictEqual([plan({ w2: {} }, [], ["pull"]), plan({ w2: {} }, [], ["network"])], [
    hold,
    "w2",
  ]);
});

Deno.test("a control plane's slot is no reason to replace a worker that may change now", () => {
  const unready = Rank.BestWithoutSlot - Merit.Ready;
  const cases: [canary: number, rank: number, expected: string][] = [
    [unready, Rank.HoldsSlot, "w1"],
    [unready, Rank.FailsWithSlot, "c1"],
    [unready - Merit.MayChangeNow, Rank.HoldsSlot, "c1"],
  ];
  for (const [canaryRank, rank, expected] of cases) {
    const plan = startCluster();
    plan({ w1: { canaryRank } });
    deepStrictEqual(plan({ c1: { canaryRank: rank }, w1: { canaryRank } }), expected);
  }
});

Deno.test("a slot is no reason to replace a canary of the same set", () => {
  const waiting = Rank.BestWithoutSlot - Merit.FreeSlot;
  const cases: [canary: number, challenger: string, rank: number, expected: string][] = [
    [waiting, "w1", Rank.HoldsSlot, "w2"],
    [waiting, "w1", Rank.BestWithoutSlot, "w2"],
    [waiting - Merit.Ready, "w1", Rank.HoldsSlot, "w2"],
    [waiting - Merit.Ready, "w1", waiting, "w1"],
    [waiting, "w1", Rank.FailsWithSlot, "w1"],
    [waiting, "web1", Rank.BestWithoutSlot, "web1"],
  ];
  for (const [canaryRank, challenger, rank, expected] of cases) {
    const plan = startCluster();
    plan({ w2: { canaryRank } });
    deepStrictEqual(plan({ [challenger]: { canaryRank: rank }, w2: { canaryRank } }), expected);
  }
});
