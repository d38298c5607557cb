// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import type { Reason } from "../../../lib/base/reason.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { RemovalStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { whyEtcdIsBusy, whyNotJoining } from "./etcd_join.ts";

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

Deno.test("whyEtcdIsBusy() lets a third member join, for which a reboot waits", () => {
  const waits = (others: string[], step: RemovalStep) =>
    whyEtcdIsBusy({ joinsEtcd: true, others }, [
      status("a", 0),
      status("b", 0),
      fakeResource(ClusterMachineConfigStatus, "c", { removal: { step } }),
    ], ["a", "b", "c"]) !== undefined;
  deepStrictEqual(
    [waits([], RemovalStep.ETCD), waits(["a"], RemovalStep.ETCD), waits(["a"], RemovalStep.RESET)],
    [false, true, false],
  );
});

Deno.test("whyEtcdIsBusy() adds no member after a failed change, unless the fix waits for it", () => {
  const stop = RolloutReason.RolloutStopped("a is unhealthy");
  const join = (blocker: Reason, members: string, hasFix = false, joinsEtcd = true) =>
    whyEtcdIsBusy(
      { joinsEtcd, others: [], blocker, isSetStopped: blocker === stop },
      [status("a", 0, !hasFix), status("b", 0), status("c", 0)],
      [...members],
    )?.code;
  deepStrictEqual(
    [join(stop, "ab"), join(stop, "abc", true), join(stop, "ab", true)],
    [stop.code, stop.code, undefined],
  );
  deepStrictEqual(join(stop, "ab", false, false), undefined);
  // The new control plane is the remedy for these.
  deepStrictEqual(join(RolloutReason.LastHealthyApiServer("a", ["b"]), "abc"), undefined);
  deepStrictEqual(join(EtcdReason.EtcdQuorumAtRisk("a is needed"), "abc"), undefined);
});
