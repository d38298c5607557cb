// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { RolloutChange_Kind as Kind } from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { UpgradeReason } from "../../../resources/reasons/upgrade.ts";
import { Rollout } from "../../../resources/rollout/rollout.ts";
import { StagedCluster } from "../explain/testing_cluster.ts";

Deno.test("a change of the image is offered for an undo only if a write has caused it", async () => {
  const listUndos = async (number: bigint): Promise<string[] | undefined> => {
    const spec = { id: "a1", change: { kind: Kind.IMAGE }, cause: { number } };
    const [problem] = await new StagedCluster({})
      .put(Rollout, "prod-a1", { spec })
      .wait(UpgradeReason.UpgradeNotPossible("etcd would have no quorum"))
      .explain();
    return problem?.remedies.map(({ args }) => args.join(" ")).filter((line) => /undo/.test(line));
  };
  deepStrictEqual([await listUndos(7n), await listUndos(0n)], [["rollout undo prod/a1"], []]);
});
