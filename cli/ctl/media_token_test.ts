// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { openState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { lookupOf, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { JoinTokenStatusSpec_State as TokenState } from "../../proto/gen/omni/specs_pb.ts";
import { ANNOTATION_MAX_USES, ANNOTATION_USES } from "../../resources/labels.ts";
import {
  DEFAULT_JOIN_TOKEN_ID,
  DefaultJoinToken,
  JoinToken,
  JoinTokenStatus,
} from "../../resources/link/join_token.ts";
import { chooseMediaToken } from "../../resources/link/media_token.ts";

const DAY_MS = 86_400_000;

Deno.test("media get a token that expires, unless the default token has a limit and is not used up", async () => {
  const state = await openState({ store: openMemoryStore() });
  const initial = { id: "secret", spec: { name: "initial" } };
  await putResource(state, JoinToken, initial);
  await putResource(state, DefaultJoinToken, {
    id: DEFAULT_JOIN_TOKEN_ID,
    spec: { tokenId: "secret" },
  });
  const choose = async (day: number): Promise<[string, number]> => {
    const { id, expiresMs } = await chooseMediaToken(lookupOf(state), async (spec) => {
      await putResource(state, JoinToken, { id: spec.name, spec });
      return { id: spec.name };
    }, day * DAY_MS);
    return [id, expiresMs / DAY_MS];
  };
  const first = "media-19700101";
  deepStrictEqual([await choose(0), await choose(0.5)], [[first, 30], [first, 30]]);
  await putResource(state, JoinToken, { id: first, spec: { name: first, revoked: true } });
  deepStrictEqual([await choose(0), await choose(1)], [[`${first}-2`, 30], ["media-19700102", 31]]);
  deepStrictEqual(peekResource(state, JoinToken, "secret")?.metadata.version, 1);
  await putResource(state, JoinToken, { ...initial, annotations: { [ANNOTATION_MAX_USES]: "5" } });
  deepStrictEqual(await choose(1), ["secret", Infinity]);
  await putResource(state, JoinTokenStatus, {
    id: "secret",
    spec: { state: TokenState.ACTIVE },
    annotations: { [ANNOTATION_MAX_USES]: "5", [ANNOTATION_USES]: "5" },
  });
  deepStrictEqual(await choose(1), ["media-19700102", 31]);
  await state.close();
});
