// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok } from "node:assert/strict";
import { RecordedCluster } from "./testing.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { MachineRolloutStatus, Rollout } from "../../../resources/rollout/rollout.ts";

Deno.test("a patch of 1,000 workers writes its Rollout twice, and each machine at most four times", async () => {
  const ids = Array.from({ length: 1_000 }, (_, at) => `w${at}`);
  await using cluster = await RecordedCluster.start(ids);
  await cluster.put(ConfigPatch, "p", { data: "one" });
  for (const wave of [ids.slice(0, 1), ids.slice(1, 100), ids.slice(100)]) {
    await cluster.apply(...wave);
    await cluster.pass(...wave);
  }
  const [first, ...others] = await cluster.harness.list(Rollout);
  const { metadata, spec } = await cluster.harness.eventually(
    Rollout,
    first?.metadata.id ?? "",
    ({ spec }) => ok(spec.ended),
  );
  deepStrictEqual([metadata.version, spec.machines.length, others], [2, 1_000, []]);
  const updates = (await cluster.harness.list(MachineRolloutStatus)).map(({ metadata }) =>
    metadata.version - 1
  );
  deepStrictEqual(updates.filter((count) => count > 4), []);
});
