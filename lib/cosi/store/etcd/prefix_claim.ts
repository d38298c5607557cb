// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps the states of several servers in one etcd apart.
 *
 * A state owns every key below its prefix, so the keys of a nested state would make it unreadable.
 * A server with the prefix of another would become its standby, and later take its clusters over.
 *
 * @module
 */

import { CodedError, codeOf } from "../../../base/errors.ts";
import type { EtcdClient } from "./client.ts";
import { etcdLayout, rangeEnd } from "./layout.ts";

/** The state that a server wants to open. */
export interface PrefixClaim {
  readonly prefix: string;
  /** The name that a server shares with its standbys. Without it, any state is accepted. */
  readonly serverName?: string | undefined;
}

/** The prefixes whose keys would include those of this prefix. */
export function outerPrefixesOf(prefix: string): string[] {
  const outer = [...`${prefix}/`.matchAll(/\//g)].map(({ index }) => prefix.slice(0, index));
  return [...new Set(outer.flatMap((each) => [each, each.replace(/\.batuta$/, "")]))].filter((
    each,
  ) => each !== prefix);
}

async function firstKeyBelow(client: EtcdClient, key: Uint8Array): Promise<string> {
  try {
    const { kvs } = await client.range({ key, rangeEnd: rangeEnd(key), limit: 1n });
    return new TextDecoder().decode(kvs[0]?.key);
  } catch (error) {
    // An etcd role may allow only the server's own prefix.
    if (codeOf(error) === "permissionDenied") return "";
    throw error;
  }
}

async function findOverlap(client: EtcdClient, prefix: string): Promise<string | undefined> {
  for (const outer of outerPrefixesOf(prefix)) {
    if (await firstKeyBelow(client, etcdLayout(outer).own)) return outer;
  }
  // A state's own keys sort before its resources.
  return /^(.*)\.batuta\//.exec(await firstKeyBelow(client, etcdLayout(prefix).resources))?.[1];
}

/** Throws `failedPrecondition` if the prefix is another server's, or if a new state would overlap one. */
export async function checkPrefix(
  client: EtcdClient,
  { prefix, serverName }: PrefixClaim,
): Promise<void> {
  const layout = etcdLayout(prefix);
  const read = async (key: Uint8Array) => (await client.range({ key })).kvs[0]?.value;
  const refusal = (why: string) =>
    new CodedError(
      "failedPrecondition",
      `Cannot use the etcd prefix "${prefix}": ${why}; give each server its own state.etcd.prefix, such as /batuta/east and /batuta/west`,
    );
  const owner = serverName && new TextDecoder().decode(await read(layout.serverName));
  if (owner && owner !== serverName) {
    throw refusal(`it belongs to server "${owner}", and state.etcd.serverName is "${serverName}"`);
  }
  const other = await read(layout.revision) ? undefined : await findOverlap(client, prefix);
  if (other !== undefined) throw refusal(`it overlaps the state under "${other}"`);
}

/** Checks again as the leader, for servers that start together, and records the server's name. */
export async function claimPrefix(client: EtcdClient, claim: PrefixClaim): Promise<void> {
  await checkPrefix(client, claim);
  if (!claim.serverName) return;
  const value = {
    key: etcdLayout(claim.prefix).serverName,
    value: new TextEncoder().encode(claim.serverName),
  };
  await client.txn({ success: [{ request: { case: "requestPut", value } }] });
}
