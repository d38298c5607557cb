// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { EtcdRoster } from "../../../resources/cluster/control_plane.ts";
import { JOINING_MS, PROOF_MS } from "../timers.ts";
import { type AuditedMachine, type AuditFacts, planAudit } from "./audit_plan.ts";
import { memberHex, surveyEtcd } from "./survey.ts";
import { fakeEtcd, fakeTarget } from "./testing.ts";
import { RestoreCheck } from "../../../resources/backup/restore_check.ts";

const ZERO = timestampFromMs(0);
const DUE = { nowMs: PROOF_MS.unknown };

/** Audits the members `a`, `b` and a third one, which has had no machine since time 0. */
async function audit(
  third: string,
  joining: Partial<AuditedMachine> = {},
  facts: Partial<AuditFacts> = {},
  owner = {},
) {
  const usual = { sinceMs: 0, isConnected: true, lacksMember: true, nodename: "", addresses: [] };
  return planAudit({
    machines: [
      { ...usual, id: "a", memberId: 1n },
      { ...usual, id: "b", memberId: 2n },
      { ...usual, id: "new", memberId: 0n, addresses: ["10.0.0.9"], ...joining },
    ],
    survey: await surveyEtcd(
      fakeEtcd(`a b ${third}`),
      [..."ab"].map(fakeTarget),
      new AbortController().signal,
    ),
    current: fakeResource(EtcdRoster, "c", {
      members: [{ id: memberHex(3n), straySince: ZERO, ...owner }],
    }),
    lock: undefined,
    nowMs: 0,
    ...facts,
  });
}

Deno.test("a new learner is not reported while a connected machine is joining", async () => {
  const reported = async (...input: Parameters<typeof audit>) =>
    (await audit(...input)).waiting?.message ?? "nothing";
  strictEqual(await reported("c+"), "nothing");
  match(await reported("c"), /member \d+ "c"/);
  match(await reported("c+", { isConnected: false }), /learner \d+ "c"/);
  match(await reported("c+", { memberId: 9n }), /learner/);
  match(await reported("c+", {}, { nowMs: JOINING_MS }), /learner/);
});

Deno.test("a member is removed only if no present machine may own it", async () => {
  const owner = { machine: "new", machineSince: ZERO };
  const cases = [
    ["c", {}, {}, 3n],
    ["c", {}, owner, undefined],
    ["c", { sinceMs: 1 }, owner, 3n],
    ["c+", { nodename: "c" }, {}, 3n],
    ["c+", { nodename: "c", isConnected: false }, {}, undefined],
  ] as const;
  for (const [third, machine, entry, expected] of cases) {
    strictEqual((await audit(third, machine, DUE, entry)).action?.id, expected);
  }
});

Deno.test("a learner stays while a machine may be starting it, however long that takes", async () => {
  for (const machine of [{ nodename: "c" }, { nodename: "c", memberId: 9n }, {}]) {
    const { action, waiting } = await audit("c+", { ...machine, lacksMember: false }, DUE);
    deepStrictEqual([action, waiting], [undefined, undefined]);
  }
  strictEqual((await audit("c+", { memberId: 9n, lacksMember: false }, DUE)).action?.id, 3n);
});

Deno.test("the audit repeats sooner while a member is a learner or has no machine", async () => {
  const { retryAfterMs: usualMs = 0 } = await audit("c", { memberId: 3n });
  for (const third of ["c", "c+"]) ok(((await audit(third)).retryAfterMs ?? Infinity) < usualMs);
});

Deno.test("an unreachable etcd starts the proof again", async () => {
  const { action, spec } = await audit("c", {}, { ...DUE, survey: "No answer" });
  deepStrictEqual([action, spec.error, spec.members?.length], [undefined, "No answer", 3]);
  ok(spec.members?.every(({ straySince }) => straySince === undefined));
});

Deno.test("a clock that is set back starts the proof again, and does not wait for its old time", async () => {
  const { action, spec } = await audit("c", {}, { nowMs: -60_000 });
  deepStrictEqual([action, spec.members?.at(-1)?.straySince?.seconds], [undefined, -60n]);
});

Deno.test("a restored server removes only a member that it knows", async () => {
  for (const [known, expected] of [[1n, undefined], [3n, 3n]] as const) {
    const restored =
      fakeResource(RestoreCheck, "c", { etcdMembers: { known: [memberHex(known)] } }).spec
        .etcdMembers;
    strictEqual((await audit("c", {}, { ...DUE, restored })).action?.id, expected);
  }
});
