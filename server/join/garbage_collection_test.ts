// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { silentLogger } from "../../lib/base/log.ts";
import { openState, type StateCore } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { listResources, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { JoinRefusal, MachineReadmission } from "../../resources/link/admission.ts";
import { Link, NodeUniqueToken } from "../../resources/link/link.ts";
import { MachineStatusSnapshot } from "../../resources/machine/machine.ts";
import { JoinReason } from "../../resources/reasons/join.ts";
import {
  collectGarbage,
  garbageCollector,
  isUnusedLink,
  type LinkUse,
} from "./garbage_collection.ts";
import { createJoinRefusals } from "./refusals.ts";
import {
  ANNOTATION_FORCE_VALID_NODE_UNIQUE_TOKEN,
  ANNOTATION_FORGOTTEN_AT,
} from "../../resources/labels.ts";
import { JoinToken, JoinTokenUsage } from "../../resources/link/join_token.ts";

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const INSTALLED: LinkUse = {
  connected: false,
  idleMs: 0,
  isMember: false,
  isSeen: true,
  isInstalled: true,
  isReturned: false,
};

/** The facts about a Link, and the idle time after which it is removed. */
const CASES: readonly (readonly [string, Partial<LinkUse>, number])[] = [
  ["an installed machine", {}, Infinity],
  ["a machine that runs from its medium", { isInstalled: false }, 30 * DAY],
  ["a machine that never showed itself", { isSeen: false, isInstalled: false }, HOUR],
  ["a machine whose request is gone", { isReturned: true }, HOUR],
  ["a connected machine", { connected: true, isSeen: false }, Infinity],
  ["a member of a cluster", { isMember: true, isSeen: false, isReturned: true }, Infinity],
];

for (const [name, use, afterMs] of CASES) {
  Deno.test(`isUnusedLink() of ${name}`, () => {
    const early = Math.min(afterMs - 1, 10_000 * DAY);
    strictEqual(isUnusedLink({ ...INSTALLED, ...use, idleMs: early }), false);
    if (afterMs < Infinity) {
      strictEqual(isUnusedLink({ ...INSTALLED, ...use, idleMs: afterMs }), true);
    }
  });
}

Deno.test("isUnusedLink() uses a shorter timeout when there are thousands of unused Links", () => {
  const unseen = { ...INSTALLED, isSeen: false, isInstalled: false, idleMs: 300_000 };
  deepStrictEqual([isUnusedLink(unseen, 1_000), isUnusedLink(unseen, 1_001)], [false, true]);
  strictEqual(isUnusedLink({ ...INSTALLED, idleMs: HOUR }, 1_001), false);
});

const ID = "1d4f0c6e-0000-4000-8000-000000000001";
const OTHER = "1d4f0c6e-0000-4000-8000-000000000002";

async function run(
  state: StateCore,
  nowMs: number,
  silentMs: number,
  forgetAfterMs = 365 * DAY,
): Promise<void> {
  const clock = { nowMs: () => nowMs, sleep: () => Promise.resolve() };
  const refusals = createJoinRefusals(state, clock);
  const monitor = { silentMs: () => silentMs };
  await collectGarbage({ state, monitor, refusals, clock, log: silentLogger, forgetAfterMs });
}

Deno.test("collectGarbage() removes unused resources, and none before its timeout", async () => {
  await using state = await openTestState();
  await putResource(state, Link, { id: ID, spec: { nodePublicKey: "k" } });
  await putResource(state, Link, { id: OTHER, spec: { nodePublicKey: "k" } });
  await putResource(state, MachineSetNode, { id: OTHER, spec: {} });
  await putResource(state, MachineReadmission, { id: ID, spec: {} });
  await putResource(state, MachineStatusSnapshot, { id: ID, spec: {} });
  await putResource(state, MachineStatusSnapshot, { id: "gone", spec: {} });
  const nowMs = Date.now();
  const clock = { nowMs: () => nowMs, sleep: () => Promise.resolve() };
  await createJoinRefusals(state, clock).record(ID, JoinReason.MachineBeingRemoved(), "192.0.2.1");

  const phases = () => listResources(state, Link).map(({ metadata }) => metadata.phase);
  await run(state, nowMs + HOUR / 2, HOUR / 2);
  deepStrictEqual(phases(), ["running", "running"]);
  strictEqual(listResources(state, JoinRefusal).length, 1);
  strictEqual(listResources(state, MachineReadmission).length, 1);
  deepStrictEqual(listResources(state, MachineStatusSnapshot).map(({ metadata }) => metadata.id), [
    ID,
  ]);
  // The server has just started: the machine may be about to come back.
  await run(state, nowMs + 2 * HOUR, 0);
  deepStrictEqual(phases(), ["running", "running"]);
  await run(state, nowMs + 2 * HOUR, 2 * HOUR);
  deepStrictEqual(phases(), ["tearingDown", "running"]);
  strictEqual(peekResource(state, JoinRefusal, ID), undefined);
  strictEqual(peekResource(state, MachineReadmission, ID), undefined);
});

Deno.test("collectGarbage() unregisters an installed machine after notice, if it can rejoin", async () => {
  await using state = await openTestState();
  await putResource(state, JoinToken, { id: "good", spec: {} });
  await putResource(state, JoinToken, { id: "ended", spec: { revoked: true } });
  for (const id of ["back", "gone", "member", "shut-out", "taken"]) {
    const annotations = { [ANNOTATION_FORCE_VALID_NODE_UNIQUE_TOKEN]: "" };
    await putResource(state, Link, { id, spec: { nodePublicKey: id }, annotations });
    await putResource(state, NodeUniqueToken, {
      id,
      spec: { token: '{"Fingerprint":"f","Token":"t"}' },
    });
    await putResource(state, JoinTokenUsage, {
      id,
      spec: { tokenId: id === "shut-out" ? "ended" : "good" },
    });
  }
  await putResource(state, MachineSetNode, { id: "member", spec: {} });
  const after = async (days: number, silentMs = HOUR, forgetAfterMs?: number) => {
    await run(state, Date.now() + days * DAY, silentMs, forgetAfterMs);
    return listResources(state, Link).flatMap(({ metadata: { id, phase, annotations } }) =>
      phase !== "running" ? `${id} removed` : ANNOTATION_FORGOTTEN_AT in annotations ? id : []
    ).join();
  };
  deepStrictEqual([await after(364), await after(900, 0), await after(900, HOUR, 0)], ["", "", ""]);
  strictEqual(await after(900), "back,gone,taken");
  await putResource(state, MachineSetNode, { id: "taken", spec: {} });
  const { annotations = {} } = peekResource(state, Link, "back")?.metadata ?? {};
  await putResource(state, Link, { id: "back", spec: { connected: true }, annotations });
  deepStrictEqual([await after(929), await after(931, 0), await after(931)], [
    "gone",
    "gone",
    "gone removed",
  ]);
});

Deno.test("a Link is kept if its silence is unknown, or only a jump of the clock", async () => {
  for (const [silentMs, expected] of [[undefined, "running"], [DAY, "tearingDown"]] as const) {
    await using state = await openTestState();
    await putResource(state, Link, { id: ID, spec: { nodePublicKey: "k" } });
    const clock = { nowMs: () => Date.now() + DAY, sleep: () => Promise.resolve() };
    const collector = garbageCollector({
      state,
      clock,
      monitor: { silentMs: () => silentMs },
      refusals: createJoinRefusals(state, clock),
      log: silentLogger,
      forgetAfterMs: 0,
    });
    const phaseAfter = async (rounds: number) => {
      while (rounds-- > 0) await collector.reconcile("all", new AbortController().signal, () => {});
      return peekResource(state, Link, ID)?.metadata.phase;
    };
    deepStrictEqual([await phaseAfter(59), await phaseAfter(2)], ["running", expected]);
  }
});

Deno.test("createJoinRefusals() shows the latest machines, however many are refused", async () => {
  await using state = await openTestState();
  let nowMs = 0;
  const clock = { nowMs: () => nowMs += 1_000, sleep: () => Promise.resolve() };
  const refusals = createJoinRefusals(state, clock);
  for (let number = 0; number < 1_005; number++) {
    await refusals.record(`m${number}`, JoinReason.MachineBeingRemoved(), "a");
  }
  const shown = new Set(listResources(state, JoinRefusal).map(({ metadata }) => metadata.id));
  deepStrictEqual([shown.size, shown.has("m4"), shown.has("m5"), shown.has("m1004")], [
    1_000,
    false,
    true,
    true,
  ]);
});

async function openTestState(): Promise<StateCore & AsyncDisposable> {
  const state = await openState({ store: openMemoryStore() });
  return Object.assign(state, { [Symbol.asyncDispose]: () => state.close() });
}
