// SPDX-License-Identifier: AGPL-3.0-or-later

/** Deletes the join token of an adopted cluster after its detach. @module */

import { sh } from "../../../lib/base/shell.ts";
import { findResource } from "../../../lib/cosi/typed.ts";
import { limitsOf } from "../../../resources/link/join_token_terms.ts";
import { Link } from "../../../resources/link/link.ts";
import { findJoinToken } from "../adoption/resources.ts";
import type { AdoptingServer } from "../adoption/server.ts";
import { withSecretRedacted } from "../join_token/join_token.ts";

/**
 * Deletes the token, unless it also admits a machine that left the cluster earlier and is still
 * registered. The cluster must be gone, because a node may need the token until then.
 *
 * @param detached The UUIDs of the detached machines.
 */
export async function deleteAdoptionToken(
  { state, say }: AdoptingServer,
  cluster: string,
  detached: readonly string[],
): Promise<void> {
  const token = await findJoinToken(state, cluster);
  const admitted = (token && limitsOf(token.metadata).machines) ?? [];
  if (token === undefined || !admitted.some((id) => detached.includes(id))) return;
  const { metadata, spec: { name } } = token;
  for (const id of admitted.filter((id) => !detached.includes(id))) {
    if ((await findResource(state, Link, id))?.metadata.phase !== "running") continue;
    const list = sh`batuta ctl jointoken machines ${name}`;
    return say(`the join token ${name} stays, because machine ${id} may need it; see "${list}"`);
  }
  await withSecretRedacted(metadata.id, state.teardownAndDestroy(metadata));
  say(`the join token ${name} is deleted`);
}
