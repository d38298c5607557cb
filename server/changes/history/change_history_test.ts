// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { deepStrictEqual, ok } from "node:assert/strict";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { PastChangeSchema } from "../../../proto/gen/batuta/history_pb.ts";
import { ChangeHistory } from "./change_history.ts";

Deno.test("the history of many clusters is bounded, and the largest lose their oldest changes", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  const book = new ChangeHistory(state, { nowMs: () => 1_000 }, 60_000, 10_000);
  const add = async (cluster: string, id: string): Promise<void> => {
    book.add(create(PastChangeSchema, { cluster, id }));
    await book.save();
  };
  await add("quiet", "only");
  for (let index = 0; index < 30; index++) await add(`busy-${index % 3}`, `${index}`.padEnd(1_000));
  const ids = book.list().map(({ id }) => id);
  ok(ids.join("").length <= 10_000);
  deepStrictEqual([ids[0]?.trim(), ids.at(-1)], ["29", "only"]);
});
