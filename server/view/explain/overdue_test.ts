// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { RolloutChange_Kind as Kind } from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { onlyCauses } from "../../../resources/reasons/problem_text.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { ProgressDeadlineStatus, Rollout } from "../../../resources/rollout/rollout.ts";
import { idOf, StagedCluster } from "./testing_cluster.ts";
import { about } from "../../../lib/base/reason.ts";

function lateCluster(): StagedCluster {
  const change = { kind: Kind.TALOS, revision: "1.14.0" };
  const operations = [{ key: "TALOS/@1.14.0", kind: "talos", isExceeded: true }];
  return new StagedCluster()
    .put(Rollout, "prod-a1", { spec: { id: "a1", change } })
    .put(ProgressDeadlineStatus, "prod", { spec: { operations } })
    .wait(
      about(RolloutReason.ProgressDeadlineExceeded("the upgrade", "30m", "worker-1"), [
        idOf("worker-1"),
      ]),
    );
}

const reason = (code: string) => storedReason(code, code);

/** Each cause that needs a person, with its symptoms and remedies. */
async function callsOf(cluster: StagedCluster): Promise<string[]> {
  return onlyCauses(await cluster.explain()).filter(({ needsPerson }) => needsPerson).map((
    { code, symptoms, remedies },
  ) =>
    [code, ...symptoms.map((each) => each.code), ...remedies.map(({ args }) => args.join(" "))]
      .join(", ")
  );
}

Deno.test("a normal wait of the awaited machine is the cause, and gets the undo", async () => {
  const cluster = lateCluster()
    .wait(reason("WaitingForReplicas"), "worker-1")
    .wait(reason("WaitingForRolloutSlot"), "worker-2");
  deepStrictEqual(await callsOf(cluster), [
    "WaitingForReplicas, ProgressDeadlineExceeded, rollout undo prod/talos",
  ]);
});

Deno.test("neither a failed backup nor a wait for a turn is the cause", async () => {
  const cluster = lateCluster()
    .wait(reason("EtcdBackupFailed"))
    .wait(reason("WaitingForRolloutSlot"), "worker-1");
  deepStrictEqual(await callsOf(cluster), [
    "ProgressDeadlineExceeded, rollout undo prod/talos",
    "EtcdBackupFailed, backup create prod",
  ]);
});
