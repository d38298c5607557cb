// SPDX-License-Identifier: AGPL-3.0-or-later

/** Stores and deletes the write-only secrets of an adoption. @module */

import { SecretService } from "../../../proto/gen/batuta/secret_pb.ts";
import { type Channel, createClient } from "../../../lib/rpc/client.ts";
import { SECRET_PREFIX } from "../../../talos/config/adoption/credentials.ts";

/** Stores the values by name. One that the server has already stays as it is. */
export async function writeSecrets(
  channel: Channel,
  cluster: string,
  secrets: ReadonlyMap<string, string>,
): Promise<void> {
  const client = createClient(SecretService, channel);
  // The patches of an interrupted adoption may be outdated. They are replaced next.
  for (const [name, value] of secrets) await client.set({ cluster, name, value, force: true });
}

/** Deletes those that nothing uses. Deleting a cluster keeps its secrets. */
export async function deleteSecrets(channel: Channel, cluster: string): Promise<void> {
  const client = createClient(SecretService, channel);
  for (const { name, usedBy } of (await client.list({ cluster })).secrets) {
    if (name.startsWith(SECRET_PREFIX) && usedBy.length === 0) {
      await client.delete({ cluster, name });
    }
  }
}
