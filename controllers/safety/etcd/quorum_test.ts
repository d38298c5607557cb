// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match } from "node:assert/strict";
import { canSpareOne, findQuorumRisk, type QuorumChange } from "./quorum.ts";
import type { Survey } from "./survey.ts";
import { fakeMember, fakeTarget } from "./testing.ts";

/** `!` is down, `+` is a learner, and `*` is corrupt. */
function surveyOf(text: string): Survey {
  const words = text.split(" ");
  const up = words.filter((word) => !word.includes("!"));
  return {
    members: words.map(fakeMember),
    alive: new Map(up.map((word) => [fakeMember(word).id, fakeTarget(word.charAt(0))])),
    alarmed: words.filter((word) => word.includes("*")).map((word) => fakeMember(word).id),
  };
}

const REBOOT = { reboots: "a" };
const DOWN = { ...REBOOT, isEtcdDown: true };
const REMOVAL = { removes: fakeMember("a") };
const SAFE = /^safe$/;

/** The members, the change, the verdict, and the machines that may reboot at any moment. */
const CASES: readonly (readonly [string | undefined, QuorumChange, RegExp, string[]?])[] = [
  ["a b c", REBOOT, SAFE],
  ["a b c", REBOOT, /without a: 1 of its 3 members/, ["b"]],
  ["a b c d e!", REBOOT, SAFE],
  ["a b c d!", REBOOT, /2 of its 4/],
  ["a b", REBOOT, SAFE],
  ["a b", { ...REBOOT, controlPlanes: 2 }, SAFE],
  ["a b", { ...REBOOT, controlPlanes: 3 }, /1 of its 2/],
  ["a", { ...REBOOT, controlPlanes: 3 }, SAFE],
  ["a b!", REBOOT, /0 of its 2/],
  ["a+ b!", REBOOT, SAFE],
  ["a b c d+!", REBOOT, /catching up/],
  ["a b c*", REBOOT, /1 of its 3/],
  ["a* b c*", REBOOT, SAFE],
  ["a b c!", DOWN, /1 of its 3/],
  ["a! b c!", DOWN, SAFE],
  ["a! b c!", REBOOT, /1 of its 3/],
  [undefined, DOWN, SAFE],
  [undefined, REBOOT, /no etcd member is reachable/],
  [undefined, REMOVAL, /no etcd member is reachable/],
  ["a", REMOVAL, /last voting member/],
  ["a b c*", REMOVAL, /only 1 of the 2/],
  ["a* b c", REMOVAL, SAFE],
  ["a! b c*", REMOVAL, SAFE],
  ["a b c d+", REMOVAL, /catching up/],
  ["a b c d+!", REMOVAL, SAFE],
  ["a! b c d+", REMOVAL, SAFE],
  ["a b c", REMOVAL, /only 1 of the 2/, ["b"]],
  ["a! b c", REMOVAL, SAFE, ["b"]],
];

Deno.test("findQuorumRisk() counts only the voters that answer and stay", () => {
  for (const [index, [members, change, expected, away]] of CASES.entries()) {
    const risk = findQuorumRisk(
      members === undefined ? undefined : surveyOf(members),
      change,
      away,
    );
    match(risk?.message ?? "safe", expected, `case ${index}, ${members}: ${risk?.message}`);
  }
});

Deno.test("canSpareOne() needs a majority, or all others where one failure is too many", () => {
  const needed = (voters: number) => [0, 1, 2, 3, 4].find((others) => canSpareOne(voters, others));
  deepStrictEqual([1, 2, 3, 4, 5].map(needed), [0, 1, 2, 3, 3]);
});
