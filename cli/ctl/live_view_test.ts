// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects } from "node:assert/strict";
import { CodedError, type ErrorCode } from "../../lib/base/errors.ts";
import { openState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { followTypes } from "./live_view.ts";

/** The clusters that a follower sees first, if its first watches fail with these codes. */
async function firstView(failures: ErrorCode[]): Promise<string[]> {
  const state = await openState({ store: openMemoryStore() });
  await putResource(state, Cluster, { id: "one", spec: {} });
  const watchKind: typeof state.watchKind = (...args) => {
    const code = failures.shift();
    return code ? Promise.reject(new CodedError(code, "refused")) : state.watchKind(...args);
  };
  const stop = new AbortController();
  let seen: string[] = [];
  await followTypes(
    Object.create(state, { watchKind: { value: watchKind } }),
    [[Cluster]],
    (view) => {
      seen = [...view(Cluster).keys()];
      stop.abort();
    },
    stop.signal,
  ).finally(() => state.close());
  return seen;
}

Deno.test("followTypes() waits for a server that restarts before the first watch", async () => {
  deepStrictEqual(await firstView(["unavailable", "unimplemented"]), ["one"]);
  await rejects(firstView(["permissionDenied"]), /refused/);
});
