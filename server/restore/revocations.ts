// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Carries revocations across a restore: machines, join tokens, keys with bearer tokens, and
 * Kubernetes tokens.
 *
 * `state restore` compares the backup with the state that it replaces, and stores the result in the
 * restore marker. The server applies it before it admits a machine or a client.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { instantMs, type Metadata, type ResourceType } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import type { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import {
  decoded,
  listResources,
  putResource,
  removeResource,
  replaceResource,
} from "../../lib/cosi/typed.ts";
import { Identity, PublicKey, User } from "../../resources/auth/accounts.ts";
import { hasLostRule, TokenExchangeRule } from "../../resources/auth/token_exchange_rule.ts";
import { KubernetesToken } from "../../resources/kubernetes/session.ts";
import { JoinToken } from "../../resources/link/join_token.ts";
import { Link } from "../../resources/link/link.ts";
import { MachineRevocation } from "../../resources/link/admission.ts";
import { Config as ServerIdentity } from "../../resources/link/join_config.ts";

/** A revocation that the restored state lacks. */
export type Revocation =
  | { readonly kind: "machine"; readonly id: string; readonly reason: string }
  | { readonly kind: "joinToken" | "key" | "kubernetesToken"; readonly sha256: string };

/** Passes each resource of a state to `visit`, and returns why not all could be read. */
export type StateReader = (visit: (resource: RawResource) => void) => Promise<string | undefined>;

/** How the replaced state differs from the backup in who has access. */
export interface AccessChanges {
  readonly revocations: readonly Revocation[];
  /** The revocations, for the operator. */
  readonly kept: readonly string[];
  /** What the restore undoes or cannot know, for the operator. */
  readonly warnings: readonly string[];
}

const TYPES: readonly ResourceType[] = [
  Identity,
  JoinToken,
  KubernetesToken,
  Link,
  MachineRevocation,
  PublicKey,
  ServerIdentity,
  TokenExchangeRule,
  User,
];

/** The ID of a join token is its secret, so the marker holds only hashes. */
function hashOf({ id }: Metadata): string {
  return createHash("sha256").update(id).digest("hex");
}

async function load(read: StateReader) {
  const all = new Map(TYPES.map(({ type }) => [type, new Map<string, RawResource>()]));
  let lastWriteMs = 0;
  const error = await read((resource) => {
    const { type, id, phase, updated } = resource.metadata;
    lastWriteMs = Math.max(lastWriteMs, instantMs(updated));
    if (phase === "running") all.get(type)?.set(id, resource);
  });
  return {
    error,
    lastWriteMs,
    list: <T extends ResourceType>(type: T) =>
      [...all.get(type.type)?.values() ?? []].map((raw) => decoded(type, raw)),
    find<T extends ResourceType>(type: T, id: string) {
      const raw = all.get(type.type)?.get(id);
      return raw && decoded(type, raw);
    },
  };
}

type Loaded = Awaited<ReturnType<typeof load>>;

/** Why the absence of a resource from the replaced state does not prove that it was deleted. */
function whyIncomparable(backup: Loaded, replaced: Loaded): string | undefined {
  const [ours, theirs] = [backup, replaced].map(({ list }) =>
    list(ServerIdentity)[0]?.spec.publicKey
  );
  return replaced.error ?? (ours === theirs ? undefined : "it is the state of another server");
}

/** Compares a backup with the state that it replaces. */
export async function findAccessChanges(
  readBackup: StateReader,
  readReplaced: StateReader,
): Promise<AccessChanges> {
  const [backup, replaced] = [await load(readBackup), await load(readReplaced)];
  const doubt = whyIncomparable(backup, replaced);
  const deleted = <T extends ResourceType>(type: T) =>
    doubt !== undefined
      ? []
      : backup.list(type).filter(({ metadata: { id, created } }) =>
        replaced.find(type, id) === undefined && created !== undefined &&
        instantMs(created) < replaced.lastWriteMs
      );
  const machines = replaced.list(MachineRevocation)
    .filter(({ metadata }) => backup.find(MachineRevocation, metadata.id) === undefined);
  const joinTokens = [
    ...deleted(JoinToken),
    ...backup.list(JoinToken).filter(({ metadata }) =>
      replaced.find(JoinToken, metadata.id)?.spec.revoked
    ),
  ].filter(({ spec }) => !spec.revoked);
  const withoutRule = doubt !== undefined
    ? []
    : backup.list(PublicKey).filter((key) =>
      replaced.find(PublicKey, key.metadata.id) !== undefined &&
      hasLostRule(key, (name) => replaced.find(TokenExchangeRule, name))
    );
  const [keys, tokens] = [[...deleted(PublicKey), ...withoutRule], deleted(KubernetesToken)];
  const hashed = (
    kind: "joinToken" | "key" | "kubernetesToken",
    resources: readonly { readonly metadata: Metadata }[],
  ) => resources.map(({ metadata }) => ({ kind, sha256: hashOf(metadata) }));
  const owners = new Set(keys.map(({ spec }) => spec.identity?.email ?? ""));
  return {
    revocations: [
      ...machines.map(({ metadata: { id }, spec: { reason } }) =>
        ({ kind: "machine", id, reason }) as const
      ),
      ...hashed("joinToken", joinTokens),
      ...hashed("key", keys),
      ...hashed("kubernetesToken", tokens),
    ],
    kept: [
      ...machines.map(({ metadata }) => `machine ${metadata.id}`),
      ...joinTokens.map(({ spec }) => `join token ${JSON.stringify(spec.name)}`),
      ...[...owners].map((owner) => `the revoked or expired keys of ${owner}`),
      ...tokens.length > 0 ? [`revoked or expired Kubernetes tokens: ${tokens.length}`] : [],
    ],
    warnings: [
      ...deleted(Identity).map(({ metadata }) => `the deleted account ${metadata.id} is back`),
      ...deleted(TokenExchangeRule).map(({ metadata }) =>
        `the deleted TokenExchangeRule ${metadata.id} is back`
      ),
      ...findRoleChanges(backup, replaced),
      ...deleted(Link).map(({ metadata }) => `the removed machine ${metadata.id} can join again`),
      ...doubt === undefined ? [] : [
        `the previous state cannot be compared with the backup (${doubt}): revoke again the ` +
        "machines, join tokens, keys and accounts that you revoked or deleted after the backup",
      ],
    ],
  };
}

function findRoleChanges(backup: Loaded, replaced: Loaded): string[] {
  return backup.list(Identity).flatMap(({ metadata: { id }, spec: { userId } }) => {
    const [was, is] = [backup, replaced].map(({ find }) => find(User, userId)?.spec.role);
    return is === undefined || is === was ? [] : `${id} has the role ${was} again, not ${is}`;
  });
}

/** Writes revocations to the restored state. It can be repeated. */
export async function applyRevocations(
  state: StateCore,
  revocations: readonly Revocation[],
): Promise<void> {
  const revoked = <T extends ResourceType>(kind: Revocation["kind"], type: T) => {
    const hashes = new Set(
      revocations.flatMap((each) => each.kind === kind && "sha256" in each ? each.sha256 : []),
    );
    return listResources(state, type).filter(({ metadata }) => hashes.has(hashOf(metadata)));
  };
  for (const each of revocations) {
    if (each.kind !== "machine") continue;
    await putResource(state, MachineRevocation, { id: each.id, spec: { reason: each.reason } });
  }
  for (const token of revoked("joinToken", JoinToken)) {
    await replaceResource(state, JoinToken, token, { spec: { ...token.spec, revoked: true } });
  }
  for (const [kind, type] of [["key", PublicKey], ["kubernetesToken", KubernetesToken]] as const) {
    for (const { metadata: { id, owner } } of revoked(kind, type)) {
      await removeResource(state, type, id, owner);
    }
  }
}
