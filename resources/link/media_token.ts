// SPDX-License-Identifier: AGPL-3.0-or-later

/** Chooses the join token of boot media for which the user has named none. @module */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Resource, ResourceType } from "../../lib/cosi/resource.ts";
import type { JoinTokenSpec } from "../../proto/gen/omni/specs_pb.ts";
import {
  DEFAULT_JOIN_TOKEN_ID,
  DefaultJoinToken,
  JoinToken,
  JoinTokenStatus,
} from "./join_token.ts";
import { expiryMs, limitsOf, tokenStateOf, whyTokenIsInvalid } from "./join_token_terms.ts";

/** The join token that is created for boot media expires after this time. @limit Machines */
const MEDIA_TOKEN_MS = 30 * 86_400_000;

/** A join token for boot media. `id` is its secret. */
export interface MediaToken {
  readonly id: string;
  readonly name: string;
  readonly expiresMs: number;
}

/** The reads of a client. */
interface Lookup {
  find<T extends ResourceType>(type: T, id: string): Promise<Resource<T> | undefined>;
  list<T extends ResourceType>(type: T): Promise<Resource<T>[]>;
}

/** Creates a join token, as `ManagementService` does. */
type CreateToken = (
  spec: Pick<JoinTokenSpec, "name" | "expirationTime">,
) => Promise<{ id: string }>;

/**
 * Returns the default token if it has a limit and still admits machines. Otherwise the media of one day
 * share a token that expires, because anyone who finds old media could join with an unlimited one.
 */
export function chooseMediaToken(
  lookup: Lookup,
  create: CreateToken,
  nowMs: number,
): Promise<MediaToken> {
  const choose = () => findOrCreate(lookup, create, nowMs);
  // A concurrent request may have taken the name, and its token then serves both.
  return choose().catch(choose);
}

async function findOrCreate(
  lookup: Lookup,
  create: CreateToken,
  nowMs: number,
): Promise<MediaToken> {
  const tokens = await lookup.list(JoinToken);
  const defaultId = (await lookup.find(DefaultJoinToken, DEFAULT_JOIN_TOKEN_ID))?.spec.tokenId;
  const usedUp = (await lookup.list(JoinTokenStatus))
    .flatMap((status) => tokenStateOf(status) === "used up" ? status.metadata.id : []);
  const limited = tokens.filter(({ metadata, spec }) =>
    metadata.phase === "running" && whyTokenIsInvalid(spec, nowMs) === undefined &&
    !usedUp.includes(metadata.id) &&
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
