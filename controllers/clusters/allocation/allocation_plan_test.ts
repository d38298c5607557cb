// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { testReason } from "../../../lib/cosi/testing_reason.ts";
import { MachineSetAllocation } from "../../../resources/cluster/machine_set_statuses.ts";
import { allocationOf } from "../../../resources/cluster/set_allocation.ts";
import {
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_FROM_CLASS,
  LABEL_WORKER_ROLE,
} from "../../../resources/labels.ts";
import { type AllocationFacts, planAllocation } from "./allocation_plan.ts";
import { fakeMembers, fakeSet, PREFIX } from "./testing.ts";

type Facts = Partial<AllocationFacts>;
type SetOrSize = ReturnType<typeof fakeSet> | number;
type Row<T> = readonly [SetOrSize, members: string, expected: T, Facts?];

const [NAMED, PLANES] = [fakeSet(), fakeSet(2, "planes")];
const LOCK = { lock: testReason("locked") };
const PAUSE = { hold: { kind: "pause", blocker: testReason("paused") } } as const;
const SHORT = { supply: { free: [], shortage: "none is free" } };
const FREE = { supply: { free: ["x"], shortage: "" } };

/** The plan, unless it deletes the allocation. */
function plan(setOrSize: SetOrSize, words: string, facts: Facts = {}) {
  const set = typeof setOrSize === "number" ? fakeSet(setOrSize) : setOrSize;
  const members = fakeMembers(words, allocationOf(set) !== undefined);
  const result = planAllocation(set, {
    members,
    cancelable: new Set(
      members.filter((each) => each.membership !== "staying").map(({ id }) => id),
    ),
    current: fakeResource(MachineSetAllocation, "", { former: ["a", "z"] }),
    supply: { free: [], shortage: "" },
    ...{ lock: undefined, misfits: [], removals: new Map(), taken: new Set() },
    ...{ unnamedSurplus: 0, unsettledMs: 0, hasEtcd: true, nowMs: 20_000 },
    ...facts,
  });
  return result.kind === "write" ? result : undefined;
}

/** Compares the written nodes, in the notation of the members. */
function checkWrites(rows: readonly Row<string>[]): void {
  for (const [set, words, expected, facts] of rows) {
    const written = (plan(set, words, facts)?.action ?? []).map((
      { id, phase, annotations = {} },
    ) => [
      id + (phase === "tearingDown" ? "-" : ""),
      ...Object.entries(annotations).map(([key, value]) =>
        key.replace(PREFIX, "") + (value && `=${value}`)
      ),
    ]);
    strictEqual(written.join(" "), expected, `${words} gives ${written.join(" ")}`);
  }
}

Deno.test("planAllocation() chooses a surplus once, whatever holds the cluster", () => {
  checkWrites([
    [1, "a b c", "c-,scaled-down=1 b-,scaled-down=1", { ...PAUSE, ...LOCK }],
    [1, "a b#", "a-,scaled-down=1"],
    [1, "a! b?", "a-,scaled-down=1"],
    [1, "a? b,replace", "a-,scaled-down=1"],
    [1, "a,replace b", "a-,replace,scaled-down=1", { misfits: ["b"] }],
    [1, "a b", "a-,scaled-down=1", { misfits: ["a"] }],
    [1, "a b c", "c-,scaled-down=1", { unnamedSurplus: 1 }],
    [1, "a b c", "", { unnamedSurplus: 3 }],
    [0, "a", "a-,scaled-down=0"],
    [fakeSet(0, "planes"), "a b", "b-,scaled-down=0"],
    [NAMED, "a b", ""],
    [1, "a! b,replaces=a", ""],
    [1, "a! b,replaces=a", "b", { unnamedSurplus: 1 }],
    [1, "a! b#,replaces=a", ""],
    [1, "a,replace b?,replaces=a c", "b-,replaces=a,scaled-down=1 a-,replace,scaled-down=1"],
    [1, "a#,replace b?,replaces=a c", "c-,scaled-down=1"],
  ]);
});

Deno.test("planAllocation() takes back only a usable machine, and only when its set has grown", () => {
  checkWrites([
    [1, "a>,scaled-down=0 b>,scaled-down=0", "a"],
    [1, "a>,scaled-down", "a"],
    [1, "a>,scaled-down=1", ""],
    [1, "a>", ""],
    [1, "a>,scaled-down=0 b", "a,scaled-down=1"],
    [1, "a>!,scaled-down=0", "a,scaled-down=1"],
    [1, "a>,scaled-down=0", "a,scaled-down=1", { misfits: ["a"] }],
    [1, "a>,scaled-down=0", "a,scaled-down=1", { cancelable: new Set() }],
  ]);
});

Deno.test("planAllocation() marks the stages of a removal, and drops stale marks", () => {
  checkWrites([
    [0, "a-,scaled-down=0", "a,scaled-down=0,may-drain"],
    [0, "a-,scaled-down=0 b-", "b,may-drain", LOCK],
    [0, "a> b>", "a,may-drain,may-leave", {
      removals: new Map([["a", "cleared"], ["b", "drained"]]),
    }],
    [1, "a,may-drain", "a"],
    [1, "a> b,replaces=a", ""],
    [1, "b,replaces=a", "b"],
    [NAMED, "a,replace=b b>,replaces=a", "a"],
    [NAMED, "a,replace=b b>", "", { taken: new Set("b") }],
    [NAMED, "a,replace=b b?,replaces=a", ""],
    [NAMED, "", "a", { members: fakeMembers("a") }],
    [NAMED, "", "", { members: fakeMembers("a"), unsettledMs: 1 }],
    [1, "", "a", { members: fakeMembers("a", false) }],
  ]);
});

Deno.test("planAllocation() records whose place a new machine takes", () => {
  checkWrites([
    [1, "", "x", FREE],
    [1, "", "", { ...FREE, ...LOCK }],
    [1, "a>", "x,replaces=a", FREE],
    [2, "a> b,replaces=a", "x", FREE],
    [1, "a,replace", "x,replaces=a", FREE],
    [2, "a,replace=x", "x,replaces=a", FREE],
    [2, "a,replace b?,replaces=a", "x", FREE],
    [NAMED, "a#,replace=x", ""],
  ]);
  const keys = [LABEL_CONTROL_PLANE_ROLE, LABEL_WORKER_ROLE, LABEL_FROM_CLASS];
  for (
    const [set, expected] of [[PLANES, [true, false, true]], [NAMED, [false, true, false]]] as const
  ) {
    const { labels = {} } = plan(set, "a,replace=x")?.action?.[0] ?? {};
    deepStrictEqual(keys.map((key) => key in labels), expected);
  }
});

Deno.test("planAllocation() removes a replaced machine only when its successor can take over", () => {
  const replaced = "a-,replace,wipe-consent=replacement";
  checkWrites([
    [1, "a,replace b,replaces=a", replaced],
    [1, "a,replace b,replaces=a", "", PAUSE],
    [1, "a,replace b,replaces=a", "", LOCK],
    [1, "a#,replace b,replaces=a", ""],
    [1, "a,replace b~,replaces=a", ""],
    [1, "a?,replace b?,replaces=a", ""],
    [PLANES, "a?,replace b+,replaces=a c", replaced],
    [PLANES, "a?,replace b+,replaces=a", ""],
    [PLANES, "a+,replace b+,replaces=a", replaced],
    [PLANES, "a,replace b+,replaces=a c", ""],
    [PLANES, "a?,replace b!,replaces=a c", ""],
    [Infinity, "a?,replace c", "a-,replace"],
    [Infinity, "a?,replace c", "a-,replace,wipe-consent=auto-repair", { repaired: new Set("a") }],
    [Infinity, "a,replace c", ""],
    [Infinity, "a?,replace=x c", "x,replaces=a"],
    [2, "a?,replace c", ""],
  ]);
});

Deno.test("planAllocation() says what a set waits for", () => {
  const rows: readonly Row<RegExp>[] = [
    [1, "a", /^$/],
    [Infinity, "a", /^$/],
    [Infinity, "", /^none is free$/, SHORT],
    [2, "a", /^1 of 2 machines: adding machines$/],
    [2, "a", /^1 of 2 machines: none is free$/, SHORT],
    [2, "a", /: locked$/, { ...SHORT, ...LOCK }],
    [0, "a# b", /^2 of 0 machines: no machine is named.*: a$/],
    [0, "a-", /^locked$/, LOCK],
    [1, "a", /^$/, LOCK],
    [1, "a,replace", /^a waits for a free machine to take its place$/],
    [1, "a,replace=x", /^a waits for x, which is in a set,.*: paused$/, PAUSE],
    [1, "a#,replace", /while it is locked$/],
    [1, "a,replace b~,replaces=a", /in its place \(kube-apiserver/],
    [1, "a,replace b~?,replaces=a", /in its place$/],
    [1, "a,replace b,replaces=a", /in its place$/],
  ];
  for (const [set, words, expected, facts] of rows) {
    match(plan(set, words, facts)?.waiting?.message ?? "", expected);
  }
});

Deno.test("planAllocation() counts the wanted and the missing machines", () => {
  const rows: readonly Row<string>[] = [
    [3, "a", "3 1", FREE],
    [1, "a,replace", "2 1"],
    [1, "a,replace=x", "1 0"],
    [1, "a#,replace", "2 0"],
    [1, "a,replace b?,replaces=a", "2 0"],
    [0, "a#", "0 0"],
    [Infinity, "a", "0 0"],
    [Infinity, "a", "0 1", { unsettledMs: 1 }],
    [NAMED, "a,replace", "0 0", { unsettledMs: 1 }],
  ];
  for (const [set, words, expected, facts] of rows) {
    const { wanted, missing } = plan(set, words, facts)?.spec ?? {};
    strictEqual(`${wanted} ${missing}`, expected, words);
  }
  deepStrictEqual(plan(1, "a> b")?.spec.former, ["z", "a"]);
});

Deno.test("planAllocation() polls only while a set has work, and sooner after a change", () => {
  const rows: readonly Row<number | undefined>[] = [
    [1, "a", undefined],
    [Infinity, "a", 5_000],
    [2, "a", 1_000],
    [0, "a-", 1_000],
    [NAMED, "a", 7, { unsettledMs: 7 }],
    [0, "a>", 5_000, { removals: new Map([["a", "draining"]]) }],
    [0, "a>", 1_000, { removals: new Map([["a", "drained"]]) }],
  ];
  for (const [set, words, expected, facts] of rows) {
    strictEqual(plan(set, words, facts)?.retryAfterMs, expected, words);
  }
  deepStrictEqual(Object.keys(plan(1, "a") ?? {}), ["kind", "spec", "labels"]);
  ok(plan(NAMED, "a") === undefined, "a set without a class needs no allocation");
});

Deno.test("planAllocation() reports the replacement of a locked machine as blocked", () => {
  strictEqual(plan(1, "a#,replace b,replaces=a")?.waiting?.code, "MachineLocked");
});
