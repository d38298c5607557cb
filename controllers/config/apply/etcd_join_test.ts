// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { fakeResource } from "../../../cosi/testing.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/cluster_machine_config_status.ts";
import { whyNotJoining } from "./etcd_join.ts";

function status(id: string, second: number, isApplied = true) {
  const { metadata, spec } = fakeResource(
    ClusterMachineConfigStatus,
    id,
    { clusterMachineConfigSha256: isApplied ? "a" : "", applyingSha256: isApplied ? "" : "a" },
  );
  const created = { seconds: BigInt(second), nanos: 0 };
  return { metadata: { ...metadata, created, updated: created }, spec };
}

Deno.test("whyNotJoining() admits the bootstrap machine and one more, in the order of their statuses", () => {
  const statuses = [status("a", 3, false), status("b", 1, false), status("c", 2, false)];
  const admitted = (members: string[]) =>
    ["a", "b", "c", "d"].filter((id) => !whyNotJoining(id, statuses, members, 5_000));
  deepStrictEqual(admitted([]), ["b", "c"]);
  deepStrictEqual(admitted(["b"]), ["b", "c"]);
  deepStrictEqual(admitted(["b", "c"]), ["a", "b", "c"]);
});

Deno.test("whyNotJoining() waits ten minutes for a control plane that does not join", () => {
  const waits = (nowMs: number) =>
    whyNotJoining("c", [status("a", 0), status("b", 1)], ["a"], nowMs)?.message;
  deepStrictEqual([waits(600_000), waits(601_000)], [
    "control planes join etcd one at a time: waiting for b",
    undefined,
  ]);
});
