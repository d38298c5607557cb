// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  ANNOTATION_SCALED_DOWN,
  ANNOTATION_WIPE_CONSENT,
  LABEL_FROM_CLASS,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { lacksConsent } from "../../../resources/cluster/wipe_consent.ts";
import { findHeldRemovals } from "../../safety/risk/unplanned_removals.ts";
import { riskIdOf } from "../../safety/risk_decision.ts";
import { fakeSet } from "./testing.ts";
import { planUnplannedRemovals, type RemovalFacts } from "./unplanned_removals.ts";

const NOW_MS = 100_000_000;
const RECORDS: Readonly<Record<string, string>> = { a: "scale-down", h: "held", x: "plan" };
const LETTERS: Readonly<Record<string, string>> = { "scale-down": "a", held: "h" };

/**
 * One letter for each node: `s` stays, `n` is new from a class, `x` has a plan, `z` leaves for a
 * size, `p` is pending, `a` is allowed as a scale-down, and `h` is held.
 */
function nodesOf(set: string, letters: string): Metadata[] {
  return [...letters].map((letter, at) => {
    const stage = RECORDS[letter];
    const { metadata } = fakeResource(MachineSetNode, `${set}-${at}`, {}, {
      phase: "sn".includes(letter) ? "running" : "tearingDown",
      labels: { [LABEL_MACHINE_SET]: set, ..."nz".includes(letter) && { [LABEL_FROM_CLASS]: "" } },
      annotations: {
        ...stage && { [ANNOTATION_WIPE_CONSENT]: stage },
        ...letter === "z" && { [ANNOTATION_SCALED_DOWN]: "0" },
      },
    });
    const created = timestampFromMs(letter === "n" ? NOW_MS - 61_000 : 1);
    return { ...metadata, created, updated: timestampFromMs(NOW_MS - 60_000) };
  });
}

/** The letters of the next records; `-` for a removal that goes on like a planned one. */
function decide(planes: string, workers: string, facts: Partial<RemovalFacts> = {}): string {
  const { nowMs = NOW_MS, isProtected = true } = facts;
  const updated = timestampFromMs(NOW_MS - 62_000);
  const nodes = { planes: nodesOf("planes", planes), workers: nodesOf("workers", workers) };
  const removals = Object.values(nodes).flat().filter(lacksConsent);
  const { records } = planUnplannedRemovals({
    cluster: "c",
    isProtected,
    sets: Object.entries(nodes).map(([id, all]) => ({
      set: { ...fakeSet(undefined, id).metadata, updated },
      members: all.filter(({ phase }) => phase === "running"),
      cutOff: [],
      counted: [],
      nowMs,
    })),
    removals,
    settled: new Map(),
    cancelable: new Set(removals.map(({ id }) => id)),
    approved: [],
    nowMs,
    ...facts,
  });
  return [...records.values()]
    .map((record) => record ? LETTERS[record] ?? "-" : isProtected ? "p" : "-").join("");
}

Deno.test("only removals that take a set, half of the control planes or ten machines are held", () => {
  for (
    const [planes, workers, expected] of [
      ["sss", "pps", "aa"],
      ["pss", "pss", "aa"],
      ["ppsss", "", "aa"],
      ["sss", "xxx", ""],
      ["sss", "ppppppppps", "aaaaaaaaa"],
      ["sss", "ppp", "hhh"],
      ["sss", "aap", "hhh"],
      ["sss", "xp", "h"],
      ["pps", "pss", "hhh"],
      ["ps", "", "h"],
      ["pss", "ppppppppps", "hhhhhhhhhh"],
      ["sss", "ppnn", "hh"],
      ["sss", "hps", "hh"],
    ] as const
  ) strictEqual(decide(planes, workers), expected, `${planes} ${workers}`);
  strictEqual(decide("sss", "ppnn", { nowMs: NOW_MS + 3_600_000 }), "aa");
});

Deno.test("a removal waits 30 seconds for further ones, while the server can hear them", () => {
  const after = (ms: number) => decide("sss", "aps", { nowMs: NOW_MS - 60_000 + ms });
  deepStrictEqual([0, 29_000, 30_000, -3_600_000].map(after), ["ap", "ap", "aa", "aa"]);
  const listening = { startMs: NOW_MS - 5_000, stalls: [], offsetMs: 0 };
  strictEqual(decide("sss", "pss", { listening }), "p");
});

Deno.test("a smaller size does not wait, and is held only for a set or half of the control planes", () => {
  for (
    const [planes, workers, expected] of [
      ["zss", "zzzzzzzzzzzs", "aaaaaaaaaaaa"],
      ["sss", "zznn", "aa"],
      ["sss", "zzz", "hhh"],
      ["zzs", "", "hh"],
    ] as const
  ) {
    const stages = decide(planes, workers, { nowMs: NOW_MS - 60_000 });
    strictEqual(stages, expected, `${planes} ${workers}`);
  }
});

Deno.test("an approval covers exactly the machines that were held", () => {
  const approved = findHeldRemovals(nodesOf("workers", "hh")).map(({ risk }) =>
    riskIdOf("c", risk)
  );
  strictEqual(decide("sss", "hh", { approved }), "--");
  strictEqual(decide("sss", "hhp", { approved }), "--h");
  strictEqual(decide("sss", "hhh", { approved }), "hhh");
});

Deno.test("a release and the end of the protection end a hold", () => {
  strictEqual(decide("sss", "hh", { settled: new Map([["workers-0", "release"]]) }), "-h");
  strictEqual(decide("sss", "hp", { isProtected: false }), "--");
});

Deno.test("a removal that a deleted machine request causes is judged at once", () => {
  const facts = { nowMs: NOW_MS - 60_000, cancelable: new Set<string>() };
  deepStrictEqual([decide("sss", "ps", facts), decide("sss", "pp", facts)], ["a", "hh"]);
});
