// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import type { Reason } from "../../../lib/base/reason.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { fakeFinalCheck } from "../../rollout/disruption/testing.ts";
import type { RemovalFacts } from "./removal_facts.ts";
import { type Case, decide, DRAINED, DRAINING, ETCD, ID, NODE, walk } from "./testing.ts";

Deno.test("planRemoval() records a step before it acts", () => {
  deepStrictEqual(decide({}), { does: "wait", says: "the machine is being reset", next: "reset" });
  strictEqual(decide({ at: ["reset", 0] }).does, "reset");
  const node = { removal: { node: NODE, check: DRAINING } };
  strictEqual(decide(node).next, "drain");
  // An earlier release may have stored this step.
  strictEqual(decide({ ...node, at: ["cordon", 0] }).next, "drain");
});

Deno.test("planRemoval() takes the steps that a machine needs, in their order", () => {
  const all = { node: NODE, check: DRAINED, etcd: ETCD };
  const inMaintenance = { stage: Stage.MACHINE_STAGE_MAINTENANCE };
  const cases: readonly (readonly [string, Case, readonly string[]])[] = [
    ["a worker without a node", {}, ["reset"]],
    ["a control plane that runs", { removal: all }, ["leaveEtcd", "reset"]],
    ["the whole cluster", { removal: { ...all, isClusterLeaving: true } }, ["reset"]],
    [
      "a control plane that was wiped by hand",
      { removal: all, facts: inMaintenance },
      ["leaveEtcd", "removeNode", "destroy"],
    ],
    [
      "a control plane that is gone for good, by force",
      { removal: { ...all, isForced: true }, facts: { isConnected: false, stage: undefined } },
      ["leaveEtcd", "removeNode", "destroy"],
    ],
    [
      "a machine that was removed while it was lost",
      { removal: all, facts: { isConnected: false, stage: undefined, target: undefined } },
      ["leaveEtcd", "removeNode", "destroy"],
    ],
    [
      "a control plane that stays in BOOTING",
      { removal: all, facts: { stage: Stage.MACHINE_STAGE_BOOTING } },
      ["leaveEtcd", "reset"],
    ],
  ];
  for (const [what, situation, expected] of cases) deepStrictEqual(walk(situation), expected, what);
});

Deno.test("planRemoval() repeats the reset request only until the reset begins", () => {
  const { MACHINE_STAGE_BOOTING: booting, MACHINE_STAGE_RESETTING: resetting } = Stage;
  const cases: readonly (readonly [string, Case, string])[] = [
    ["it has just said yes", { resetAgo: 10 }, "wait"],
    ["it said yes and went on running", { resetAgo: 90 }, "reset"],
    ["its node must be drained again", { resetAgo: 90, removal: { node: NODE } }, "wait"],
    ["it said yes and stays in BOOTING", { resetAgo: 90, facts: { stage: booting } }, "reset"],
    ["it is at it", { resetAgo: 90, facts: { stage: resetting } }, "wait"],
    ["it came up again with its configuration", { resetAgo: 10, resetIn: "boot-1" }, "reset"],
    [
      "it came up again and waits for etcd that it has left",
      { resetAgo: 10, resetIn: "boot-1", facts: { stage: booting } },
      "reset",
    ],
    [
      "it comes up and has not shown as what",
      {
        resetAgo: 10,
        resetIn: "boot-1",
        facts: { stage: booting },
        removal: { isAuthenticated: false },
      },
      "wait",
    ],
    ["its API is not up", { facts: { stage: undefined } }, "wait"],
    [
      "its API tells nothing for minutes",
      { at: ["reset", 90], facts: { stage: undefined } },
      "reset",
    ],
  ];
  for (const [what, situation, expected] of cases) {
    strictEqual(decide({ at: ["reset", 0], ...situation }).does, expected, what);
  }
});

Deno.test("planRemoval() finishes once the machine has lost its configuration", () => {
  const facts = { stage: Stage.MACHINE_STAGE_MAINTENANCE };
  const inOneBoot = { appliedInBoot: "boot-2" };
  const told = { ...inOneBoot, applyingSha256: "hash" };
  const cases: readonly (readonly [string, Case, string])[] = [
    ["in another boot", {}, "destroy"],
    ["with the same key, after a reset", { stored: inOneBoot, resetAgo: 20 }, "destroy"],
    ["with a configuration that is about to take effect", { stored: inOneBoot }, "wait"],
    ["when that has had its time", { stored: inOneBoot, at: ["reset", 60] }, "check"],
    ["when nobody knows whether it took one", { stored: told, sha256: "" }, "check"],
  ];
  for (const [what, situation, expected] of cases) {
    strictEqual(decide({ at: ["reset", 0], ...situation, facts }).does, expected, what);
  }
  strictEqual(decide({ sha256: "" }).says, "the machine was never configured");
});

Deno.test("planRemoval() applies each step's timeout, and gives advice while it waits", () => {
  const removal = { node: NODE, check: DRAINING, etcd: { ...ETCD, peers: [] } };
  const away = { isConnected: false, stage: undefined };
  const cases: readonly (readonly [string, Case, string, RegExp])[] = [
    ["pods leave", { at: ["drain", 60], removal }, "wait", /shop\/till/],
    [
      "nobody can take the member out",
      { at: ["etcd", 9_999], removal, facts: away },
      "wait",
      /machine release/,
    ],
    [
      "the machine is away",
      { at: ["reset", 9], facts: away },
      "wait",
      /not connected.*machine release/,
    ],
    [
      "the machine reboots after its reset",
      { at: ["reset", 100], resetAgo: 90, facts: away },
      "wait",
      /^the machine is being reset$/,
    ],
    [
      "the machine does not come back",
      { at: ["reset", 9], resetAgo: 900, facts: away },
      "wait",
      /accepted a reset at 2026-01-01T11:45:00.000Z and has not come back.*machine release/,
    ],
    [
      "the machine refuses the credentials",
      {
        at: ["reset", 900],
        resetAgo: 800,
        facts: { stage: undefined },
        removal: { sessionError: "no" },
      },
      "wait",
      /does not answer \(no\).*machine release/,
    ],
    ["the node cannot be removed", { at: ["node", 181], removal }, "destroy", /left/],
  ];
  for (const [what, situation, does, says] of cases) {
    const outcome = decide(situation);
    strictEqual(outcome.does, does, what);
    match(outcome.says, says, what);
  }
});

Deno.test("planRemoval() finishes a forced removal, and wipes no member that etcd needs", () => {
  const removal = { isForced: true, etcd: ETCD, node: NODE };
  const forced = (situation: Case) => decide({ ...situation, removal });
  strictEqual(forced({ at: ["etcd", 60] }).does, "leaveEtcd");
  // The member cannot be removed from etcd, so the machine is not reset and keeps its data.
  deepStrictEqual(forced({ at: ["etcd", 181] }).next, "node");
  strictEqual(forced({ at: ["reset", 5] }).does, "reset");
  strictEqual(forced({ at: ["reset", 31], resetAgo: 20 }).next, "node");
  strictEqual(forced({ at: ["node", 5] }).does, "removeNode");
  strictEqual(forced({ at: ["end", 5] }).does, "destroy");
});

Deno.test("planRemoval() advises a forced removal if resets never wipe the machine", () => {
  for (const reset of [{ resetAgo: 10 }, { resetAgo: 90 }, { resetAgo: 90, resetIn: "boot-1" }]) {
    match(decide({ at: ["reset", 900], ...reset }).says, /machine release/);
  }
});

Deno.test("planRemoval() finishes a forced removal of a machine stuck in maintenance mode", () => {
  const { does } = decide({
    at: ["reset", 900],
    stored: { appliedInBoot: "boot-2" },
    facts: { stage: Stage.MACHINE_STAGE_MAINTENANCE },
    removal: { isForced: true },
  });
  strictEqual(does, "destroy");
});

Deno.test("planRemoval() keeps the Node if a remaining machine has the same name", () => {
  const removal = { node: { ...NODE, isShared: true } };
  deepStrictEqual(walk({ removal }), ["reset"]);
  strictEqual(decide({ removal, at: ["node", 0] }).does, "uncordon");
});

Deno.test("planRemoval() waits a week for a machine that is off, and no longer", () => {
  const facts = { isConnected: false, stage: undefined };
  match(decide({ at: ["reset", 6 * 86_400], facts }).says, /after 7 days the removal finishes/);
  strictEqual(decide({ at: ["reset", 8 * 86_400], facts }).does, "destroy");
});

Deno.test("planRemoval() wipes no control plane while a start of etcd is not confirmed", () => {
  for (
    const [step, starter, does] of [["etcd", ID, "wait"], ["etcd", "other", "wait"], [
      "reset",
      "other",
      "wait",
    ], ["reset", ID, "reset"]] as const
  ) {
    const decided = decide({ at: [step, 0], removal: { starter } });
    deepStrictEqual([decided.does, decided.next], [does, step]);
  }
  deepStrictEqual(
    walk({ removal: { starter: ID, isForced: true }, facts: { isConnected: false } }),
    ["destroy"],
  );
});

Deno.test("planRemoval() never abandons etcd, and says how to force the removal", () => {
  for (const removal of [{ etcd: { ...ETCD, peers: [] } }, { starter: ID }]) {
    const after = (seconds: number) =>
      decide({ at: ["etcd", seconds], removal, facts: { isConnected: false } });
    match(after(1_800).says, /machine release/);
    strictEqual(after(1e8).next, "etcd");
  }
});

Deno.test("planRemoval() wipes nothing before the disruption is ready for it, unless it is forced", () => {
  const next = (removal: Partial<RemovalFacts>) =>
    decide({ at: ["drain", 86_400], removal: { node: NODE, ...removal } }).next;
  strictEqual(next({ check: DRAINING }), "drain");
  strictEqual(next({ check: DRAINED }), "reset");
  strictEqual(next({ check: DRAINING, isForced: true }), "reset");
});

Deno.test("planRemoval() waits for a machine to reconnect after a server restart", () => {
  const facts = { stage: undefined };
  const after = (isObserved: boolean) =>
    walk({
      facts,
      removal: { node: NODE, etcd: ETCD, check: DRAINED, isAuthenticated: false, isObserved },
    });
  deepStrictEqual(after(false), []);
  deepStrictEqual(after(true), ["leaveEtcd"]);
  const draining = { removal: { node: NODE, check: DRAINING }, facts };
  strictEqual(decide({ at: ["drain", 20], ...draining }).next, "drain");
});

Deno.test("planRemoval() does not wipe a machine that was unreachable while it waited", () => {
  const removal = { node: NODE, check: DRAINING };
  const away = { isConnected: false, stage: undefined };
  for (const facts of [away, { stage: undefined }, { stage: Stage.MACHINE_STAGE_BOOTING }]) {
    strictEqual(decide({ at: ["drain", 90], removal, facts }).next, "drain");
  }
  strictEqual(decide({ at: ["reset", 90], removal }).does, "wait");
  strictEqual(decide({ at: ["etcd", 90], removal: { ...removal, etcd: ETCD } }).does, "wait");
  strictEqual(decide({ removal: { ...removal, etcd: ETCD }, facts: away }).next, "drain");
  strictEqual(decide({ removal: { node: NODE, etcd: ETCD }, facts: away }).next, "etcd");
  strictEqual(decide({ removal: { node: NODE }, facts: away }).next, "drain");
});

Deno.test("planRemoval() never gives up a machine by a timeout under a lock or with health checks", () => {
  const facts = { isConnected: false, stage: undefined };
  for (const step of ["drain", "reset"]) {
    const after = (refusal: Reason) =>
      decide({ at: [step, 1e6], facts, removal: { node: NODE, check: fakeFinalCheck(refusal) } })
        .next;
    strictEqual(after(DisruptionReason.WaitingForDisruptionBudget()), "node");
    strictEqual(after(RolloutReason.ClusterLocked()), step);
    strictEqual(
      decide({ at: [step, 1e6], facts, removal: { node: NODE, hasChecks: true } }).next,
      step,
    );
    strictEqual(decide({ at: [step, 1e6], removal: { check: DRAINING } }).next, step);
  }
});

Deno.test("planRemoval() makes no irreversible call while the removal can be canceled", () => {
  const does = (at: string, removal: Partial<RemovalFacts>, facts = {}) =>
    decide({ isCancelable: true, at: [at, 0], removal: { node: NODE, ...removal }, facts }).does;
  strictEqual(does("drain", { check: DRAINING }), "wait");
  strictEqual(does("reset", { check: DRAINING }), "wait");
  strictEqual(does("drain", {}, { isConnected: false }), "wait");
  strictEqual(does("reset", {}), "clear");
  strictEqual(does("etcd", { etcd: ETCD }), "dry run");
  strictEqual(does("node", {}), "clear");
  strictEqual(does("node", { node: undefined }), "clear");
});

Deno.test("planRemoval() does not wait for a provider's machine that cannot return after its reset", () => {
  const away: Case = { at: ["reset", 5], facts: { isConnected: false, stage: undefined } };
  const removal = { mayStayAway: true };
  strictEqual(decide({ ...away, resetAgo: 5 }).does, "wait");
  strictEqual(decide({ ...away, removal }).does, "wait");
  strictEqual(decide({ ...away, removal, resetAgo: 5 }).does, "destroy");
});
