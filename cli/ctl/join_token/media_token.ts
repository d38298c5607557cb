// SPDX-License-Identifier: AGPL-3.0-or-later

/** Chooses the join token of boot media for which the user has named none. @module */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource, findResources } from "../../../lib/cosi/typed.ts";
import type { JoinTokenSpec } from "../../../proto/gen/omni/specs_pb.ts";
import {
  DEFAULT_JOIN_TOKEN_ID,
  DefaultJoinToken,
  JoinToken,
} from "../../../resources/link/join_token.ts";
import { expiryMs, limitsOf, whyTokenIsInvalid } from "../../../resources/link/join_token_terms.ts";

/** The join token that `media` creates expires after this time. @limit Machines */
const MEDIA_TOKEN_MS = 30 * 86_400_000;

/** A join token for boot media. `id` is its secret. */
export interface MediaToken {
  readonly id: string;
  readonly name: string;
  readonly expiresMs: number;
}

/** Creates a join token, as `ManagementService` does. */
type CreateToken = (
  spec: Pick<JoinTokenSpec, "name" | "expirationTime">,
) => Promise<{ id: string }>;

/**
 * Returns the default token if it has a limit. Anyone who finds old media could join with any other,
 * so the media of one day then share a token that expires.
 */
export async function chooseMediaToken(
  state: State,
  create: CreateToken,
  nowMs: number,
): Promise<MediaToken> {
  const tokens = await findResources(state, JoinToken);
  const defaultId = (await findResource(state, DefaultJoinToken, DEFAULT_JOIN_TOKEN_ID))?.spec
    .tokenId;
  const limited = tokens.filter(({ metadata, spec }) =>
    metadata.phase === "running" && whyTokenIsInvalid(spec, nowMs) === undefined &&
    (expiryMs(spec) < Infinity || Object.values(limitsOf(metadata)).some(Boolean))
  );
  const prefix = `media-${new Date(nowMs).toISOString().slice(0, 10).replaceAll("-", "")}`;
  const found = limited.find(({ metadata }) => metadata.id === defaultId) ??
    limited.find(({ spec }) => spec.name.startsWith(prefix));
  if (found !== undefined) {
    return { id: found.metadata.id, name: found.spec.name, expiresMs: expiryMs(found.spec) };
  }
  const taken = new Set(tokens.map(({ spec }) => spec.name));
  let name = prefix;
  for (let number = 2; taken.has(name); number++) name = `${prefix}-${number}`;
  const expiresMs = nowMs + MEDIA_TOKEN_MS;
  const { id } = await create({ name, expirationTime: timestampFromMs(expiresMs) });
  return { id, name, expiresMs };
}
