// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, strictEqual, throws } from "node:assert/strict";
import { CodedError } from "../../base/errors.ts";
import type { EtcdMember } from "../../talos/api.ts";
import { type EtcdPort, leaveEtcd, memberOf } from "./leave_etcd.ts";
import type { EtcdMembership } from "./removal_facts.ts";

function member(id: bigint, hostname: string, host: string): EtcdMember {
  return { id, hostname, isLearner: false, peerUrls: [`https://${host}:2380`] };
}

const OTHERS = [member(2n, "b", "10.0.0.2"), member(3n, "c", "[fd00::3]")];

/** The first of three control planes. */
const LEAVING: EtcdMembership = {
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
    ["it has left", [], {}],
    ["it joined anew and did not tell", [member(7n, "a", "[fd00::1]")], {}, 7n],
    ["it never told", [member(7n, "", "10.0.0.1")], { memberId: 0n }, 7n],
    ["it never told, and all are known", [], { memberId: 0n }],
    ["a stranger stays what it is", [member(9n, "z", "10.0.0.9")], {}],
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
      { code: "failedPrecondition" },
      what,
    );
  }
});

Deno.test("leaveEtcd() asks one after the other until the member is out", async () => {
  const calls: string[] = [];
  const silent = new Set(["a", "b"]);
  const answer = <T>(call: string, machine: string, value: T): Promise<T> => {
    calls.push(`${call} ${machine}`);
    // "b" is new in the cluster, and no control plane yet.
    return silent.has(machine)
      ? Promise.reject(
        new CodedError(machine === "b" ? "failedPrecondition" : "unavailable", "no answer"),
      )
      : Promise.resolve(value);
  };
  const talos: EtcdPort = {
    etcdLeave: ({ machineId }) => answer("leave", machineId, undefined),
    etcdMembers: ({ machineId }) =>
      answer("list", machineId, [member(1n, "a", "10.0.0.1"), ...OTHERS]),
    etcdRemoveMember: ({ machineId }, id) => answer(`remove ${id}`, machineId, undefined),
  };
  const targetOf = (machineId: string) => ({ machineId, address: "fdae::1", boot: "" });
  const etcd = { ...LEAVING, peers: ["b", "c"].map(targetOf) };
  const leave = (target?: string) =>
    leaveEtcd(
      talos,
      { kind: "leaveEtcd", target: target === undefined ? undefined : targetOf(target), etcd },
      new AbortController().signal,
    );
  await leave("a");
  deepStrictEqual(calls.splice(0), ["leave a", "list b", "list c", "remove 1 c"]);
  silent.delete("a");
  await leave("a");
  deepStrictEqual(calls.splice(0), ["leave a"]);
  silent.add("c");
  await rejects(leave(), { code: "unavailable" });
});
