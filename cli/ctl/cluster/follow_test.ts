// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import { openState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { followCluster } from "./follow.ts";

Deno.test("followCluster() says once that the server is unreachable, and continues", async () => {
  const state = await openState({ store: openMemoryStore() });
  await putResource(state, Cluster, { id: "prod", spec: {} });
  let failures = 3;
  const watchKind: typeof state.watchKind = (...args) =>
    failures-- > 0
      ? Promise.reject(new CodedError("unavailable", "refused"))
      : state.watchKind(...args);
  const { error } = console;
  const lines: string[] = [];
  console.error = (line: string) => lines.push(line);
  try {
    const flaky = Object.create(state, { watchKind: { value: watchKind } });
    lines.push(await followCluster(flaky, "prod", [], () => "done"));
  } finally {
    console.error = error;
    await state.close();
  }
  deepStrictEqual(lines, ["batuta: the server is unreachable; waiting for it", "done"]);
});
