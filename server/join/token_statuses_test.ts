// SPDX-License-Identifier: AGPL-3.0-or-later

import { ok } from "node:assert/strict";
import { inspect } from "node:util";
import { systemClock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { silentLogger } from "../../lib/base/log.ts";
import { startRuntime } from "../../lib/cosi/engine/runtime.ts";
import { createState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import { DefaultJoinToken, JoinToken } from "../../resources/link/join_token.ts";
import { tokenFingerprint } from "../../resources/link/join_token_terms.ts";
import { tokenStatusReconciler } from "./token_statuses.ts";

Deno.test("a failed update of a token's status is retried, and logged without the token", async () => {
  const id = "the-secret-token";
  const state = createState({ store: openMemoryStore() }, []);
  await putResource(state, JoinToken, { id, spec: {} });
  await putResource(state, DefaultJoinToken, { id: "default", spec: { tokenId: id } });
  let logged = "";
  const retried = Promise.withResolvers<void>();
  const onDefault = (): Promise<void> =>
    logged === ""
      ? Promise.reject(new CodedError("unavailable", `Cannot write "${id}"`))
      : Promise.resolve(retried.resolve());
  await using _runtime = startRuntime({
    state,
    controllers: [],
    reconcilers: [tokenStatusReconciler({ state, clock: systemClock, onDefault })],
    logger: { ...silentLogger, warn: (_message, fields) => void (logged += inspect(fields)) },
  });
  await retried.promise;
  ok(logged.includes(tokenFingerprint(id)) && !logged.includes(id), logged);
});
