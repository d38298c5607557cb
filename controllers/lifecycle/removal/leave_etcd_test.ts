// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual, throws } from "node:assert/strict";
import { CodedError, formatError } from "../../../lib/base/errors.ts";
import type { EtcdMember } from "../../../talos/etcd_member.ts";
import { fakeEtcd, fakeMember, fakeTarget } from "../../safety/etcd/testing.ts";
import { BlockedError } from "../../../lib/cosi/plan.ts";
import { type EtcdPort, leaveEtcd, memberOf } from "./leave_etcd.ts";
import type { EtcdMembership } from "./removal_facts.ts";
import { fakeFinalCheck } from "../../rollout/disruption/testing.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";

function member(id: bigint, hostname: string, host: string): EtcdMember {
  return { id, hostname, isLearner: false, peerUrls: [`https://${host}:2380`] };
}

const OTHERS = [member(2n, "b", "10.0.0.2"), member(3n, "c", "[fd00::3]")];

/** The first of three control planes. */
const LEAVING: EtcdMembership = {
  cluster: "c",
  findAway: () => Promise.resolve([]),
  memberId: 1n,
  nodename: "a",
  addresses: ["10.0.0.1", "fd00::1"],
  peers: [],
  otherMemberIds: [2n, 3n],
};

Deno.test("memberOf() finds the member of a machine, and never one of another", () => {
  const own = member(1n, "a", "10.0.0.1");
  const cases: readonly (readonly [string, EtcdMember[], Partial<EtcdMembership>, bigint?])[] = [
    ["told by its ID", [own], {}, 1n],
    ["told by its ID, not started", [member(1n, "", "10.0.0.1")], {}, 1n],
    ["told by its ID, renamed", [member(1n, "z", "10.0.0.9")], {}, 1n],
    ["it has left", [], {}],
    ["it joined anew and did not tell", [member(7n, "a", "[fd00::1]")], {}, 7n],
    ["it never told", [member(7n, "", "10.0.0.1")], { memberId: 0n }, 7n],
    ["it never told, and all are known", [], { memberId: 0n }],
    ["it never told, beside a strange learner", [fakeMember("z+")], { memberId: 0n }],
    ["an unknown member is left alone", [member(9n, "z", "10.0.0.9")], {}],
    ["told by another machine too", [], { memberId: 2n }],
  ];
  for (const [what, members, change, expected] of cases) {
    const found = memberOf([...members, ...OTHERS], { ...LEAVING, ...change });
    strictEqual(found?.id, expected, what);
  }
});

Deno.test("memberOf() does not guess", () => {
  const cases: readonly (readonly [string, EtcdMember, Partial<EtcdMembership>])[] = [
    ["its name at another address", member(7n, "a", "10.0.0.9"), {}],
    ["its address with another name", member(7n, "z", "10.0.0.1"), {}],
    ["nobody's, and it never told", member(7n, "z", "10.0.0.9"), { memberId: 0n }],
  ];
  for (const [what, unknown, change] of cases) {
    throws(
      () => memberOf([unknown, ...OTHERS], { ...LEAVING, ...change }),
      (error) => error instanceof BlockedError && error.reason.code === "RemovalBlocked",
      what,
    );
  }
});

function leave(talos: EtcdPort, id: string, away: readonly string[] = []): Promise<string> {
  const peers = [..."abcd"].filter((other) => other !== id).map(fakeTarget);
  const etcd = {
    ...LEAVING,
    memberId: fakeMember(id).id,
    otherMemberIds: [],
    peers,
    findAway: () => Promise.resolve(away),
  };
  return leaveEtcd(
    talos,
    { target: fakeTarget(id), etcd, check: fakeFinalCheck() },
    new AbortController().signal,
  ).then(
    () => "",
    formatError,
  );
}

Deno.test("leaveEtcd() removes a member only if the others keep quorum", async () => {
  const cases: readonly (readonly [string, RegExp?, string[]?])[] = [
    ["a b c"],
    ["a b"],
    ["a! b c"],
    ["a b c d!"],
    ["a+ b"],
    ["a! b c d+"],
    ["a b c+!"],
    ["b c"],
    ["a b c!", /only 1 of the 2 remaining members.*"c"/],
    ["a b c", /only 1 of the 2 remaining members.*"b"/, ["b"]],
    ["a b c+", /catching up/],
    ["a b+!", /last voting member/],
    ["a! b!", /No reachable etcd member/],
  ];
  for (const [members, refusal, away] of cases) {
    const etcd = fakeEtcd(members);
    match(await leave(etcd, "a", away), refusal ?? /^$/, members);
    strictEqual(etcd.left(), refusal === undefined ? members.replace(/^a\S* /, "") : members);
  }
});

Deno.test("leaveEtcd() removes only one of two members if quorum needs the other", async () => {
  const etcd = fakeEtcd("a b c d!");
  await Promise.all([leave(etcd, "a"), leave(etcd, "b")]);
  strictEqual(etcd.left(), "b c d!");
});

Deno.test("leaveEtcd() removes a member that cannot leave through another member", async () => {
  const etcd = {
    ...fakeEtcd("a b c"),
    etcdLeave: () => Promise.reject(new CodedError("unavailable", "Too sick")),
  };
  await leave(etcd, "a");
  strictEqual(etcd.left(), "b c");
});

/** The calls that change etcd when `a` leaves, or else the reason code of the refusal. */
async function callsOf(members: string, departure: Partial<Parameters<typeof leaveEtcd>[1]> = {}) {
  const calls: string[] = [];
  const talos: EtcdPort = {
    ...fakeEtcd(members),
    etcdLeave: ({ machineId }) => Promise.resolve(void calls.push(`${machineId} leaves`)),
    etcdRemoveMember: ({ machineId }) => Promise.resolve(void calls.push(`${machineId} removes`)),
  };
  const etcd = { ...LEAVING, peers: [..."bc"].map(fakeTarget) };
  const usual = { target: fakeTarget("a"), etcd, check: fakeFinalCheck() };
  await leaveEtcd(talos, { ...usual, ...departure }, new AbortController().signal)
    .catch(({ reason }) => calls.push(reason.code));
  return calls;
}

Deno.test("leaveEtcd() lets only a reachable voter leave by itself", async () => {
  deepStrictEqual(await callsOf("a b c"), ["a leaves"]);
  deepStrictEqual(await callsOf("a+ b c"), ["b removes"]);
  deepStrictEqual(await callsOf("a b c", { target: undefined }), ["b removes"]);
});

Deno.test("leaveEtcd() changes nothing in a dry run, and names the guard that refuses", async () => {
  deepStrictEqual(await callsOf("a b c", { isDryRun: true }), []);
  deepStrictEqual(await callsOf("a b c!", { isDryRun: true }), ["EtcdQuorumAtRisk"]);
  const check = fakeFinalCheck(RolloutReason.ClusterLocked());
  deepStrictEqual(await callsOf("a b c", { check }), ["ClusterLocked"]);
});
