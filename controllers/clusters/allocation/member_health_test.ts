// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import type { Finding } from "../../safety/evidence/checks.ts";
import { type Checking, withHealth } from "./member_health.ts";
import { fakeMembers, fakeState } from "./testing.ts";

/** The server has not tried to reach machine `u` since its start. Every leaving machine has the findings. */
function check(words: string, findings: Partial<Finding>[] = [], hasEtcd = true) {
  const { put, reader } = fakeState();
  put(ClusterMachine, "u", {}, { labels: { [LABEL_CLUSTER]: "c" } });
  put(Machine, "u", { connected: true });
  const gate = {
    inspect: () => findings,
    checkStability: (_id: string, { tolerated }: { tolerated: string[] }) => ({
      verdict: { reason: tolerated.includes("node") ? "lenient" : "strict" },
    }),
  } as unknown as Checking;
  return withHealth(fakeMembers(words), { ...gate, hasEtcd, reader, signal: AbortSignal.any([]) });
}

Deno.test("withHealth() checks only the machines that take over, and needs no Node without a CNI", async () => {
  const reasons = async (...args: Parameters<typeof check>) =>
    (await check(...args)).map(({ healthGateReason }) => healthGateReason);
  const unchecked = "it has not been checked yet";
  deepStrictEqual(await reasons("a- b", [], false), ["", ""]);
  deepStrictEqual(await reasons("a- b c>"), ["strict", "strict", unchecked]);
  deepStrictEqual(await reasons("a- b", [{ check: "node" }]), ["lenient", "lenient"]);
  deepStrictEqual(await reasons("a,replace b,replaces=a"), [unchecked, "strict"]);
  deepStrictEqual(await reasons("a,replace b?,replaces=a"), ["", ""]);
});

Deno.test("withHealth() assumes that a leaving control plane serves the API until it is observed", async () => {
  const silent = { check: "talos-api", isInconclusive: true } as const;
  const rows: readonly (readonly [string, Partial<Finding>[], boolean | undefined])[] = [
    ["a-", [], true],
    ["u-", [{ check: "kube-apiserver-readyz" }], false],
    ["a-", [{ check: "etcd" }], true],
    ["a-", [{ check: "etcd", isCorrupt: true }], false],
    ["a-", [silent], true],
    ["a-", [{ check: "talos-api" }], undefined],
    ["a-", [{ ...silent, isUnreachable: true }], undefined],
    ["u-", [{ ...silent, isUnreachable: true }], true],
    ["u a-", [], undefined],
  ];
  for (const [words, findings, expected] of rows) {
    strictEqual((await check(words, findings))[0]?.servesApi, expected, JSON.stringify(findings));
  }
});
