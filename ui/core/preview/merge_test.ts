// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { deepStrictEqual } from "node:assert/strict";
import { tombstoneMetadata } from "../../../lib/cosi/state/tombstone.ts";
import { PreviewReplySchema } from "../../../proto/gen/batuta/preview_pb.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import type { Api } from "../connection/api.ts";
import { mergeEdits } from "./merge.ts";
import { changesOf, computePreview } from "./preview_result.ts";
import { isWrite, update } from "./steps.ts";

Deno.test("mergeEdits() keeps the additions, changes and removals of both sides", () => {
  const merged = mergeEdits<Record<string, number>>(
    { a: 1, b: 1, c: 1, d: 1, same: 1 },
    { a: 2, b: 1, d: 1, same: 2, mine: 1 },
    { a: 1, b: 2, c: 1, same: 2, theirs: 1 },
  );
  deepStrictEqual(merged, { value: { a: 2, b: 2, same: 2, mine: 1, theirs: 1 }, conflicts: [] });
});

Deno.test("mergeEdits() never mixes two lists, durations or oneofs", () => {
  const of = (a: number, b: number) => ({
    list: [a, b],
    duration: { $typeName: "google.protobuf.Duration", seconds: BigInt(a), nanos: b },
    oneof: { case: `kind${a}`, value: b },
  });
  deepStrictEqual(mergeEdits(of(1, 1), of(2, 1), of(1, 2)), {
    value: of(2, 1),
    conflicts: ["list", "duration", "oneof"],
  });
});

Deno.test("computePreview() previews an edit on top of a concurrent scale-up", async () => {
  const set = (machineCount: number, maxParallelism: number) => ({
    metadata: tombstoneMetadata(MachineSet.namespace, MachineSet.type, "w"),
    spec: create(MachineSet.schema, {
      machineAllocation: { name: "any", machineCount },
      updateStrategyConfig: { rolling: { maxParallelism } },
    }),
  });
  const steps = [update(MachineSet, set(2, 1), { spec: set(2, 5).spec })];
  for (const [parallelism, conflicts] of [[1, 0], [4, 1]] as const) {
    const asked: ReturnType<typeof changesOf>[] = [];
    const preview = ({ changes }: { changes: ReturnType<typeof changesOf> }) => {
      asked.push(changes);
      return create(PreviewReplySchema, { versions: [{ version: 99 }] });
    };
    const api = { client: () => ({ preview }), find: () => set(3, parallelism) } as unknown as Api;
    const { plan, clashes } = await computePreview(api, { steps });
    deepStrictEqual(plan.steps.filter(isWrite).map(({ after }) => after?.spec), [set(3, 5).spec]);
    deepStrictEqual([clashes.length, asked.length], [conflicts, 2]);
  }
});
