// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stores and revokes the public keys that accounts sign calls with. Only confirmed keys are stored.
 *
 * @module
 */

import { timestampFromMs, timestampMs } from "@bufbuild/protobuf/wkt";
import type { Metadata, Resource } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import {
  createResource,
  listResources,
  peekResource,
  putResource,
  removeResource,
} from "../../lib/cosi/typed.ts";
import { PublicKeySpec_Type } from "../../proto/gen/omni/specs_pb.ts";
import { LABEL_IDENTITY, LABEL_USER_ID, PublicKey, SignIn } from "../../resources/auth/accounts.ts";
import type { Role } from "../../resources/auth/roles.ts";
import { KubernetesToken } from "../../resources/kubernetes/session.ts";
import type { CheckedKey } from "../signature/public_key.ts";
import { getAccount, withAccountLock } from "./users.ts";

/** A key in the state. */
export type StoredKey = Resource<typeof PublicKey>;

/** The account that a key belongs to. */
export interface KeyHolder {
  readonly identity: string;
  /** The highest role that the key may use. If unset, the key has the role of its account. */
  readonly role?: Role | undefined;
}

/** Returns the expiry time of a key in Unix milliseconds; 0 if it has none. */
export function expiryOf({ spec }: StoredKey): number {
  return spec.expiration === undefined ? 0 : timestampMs(spec.expiration);
}

/** Stores a key. Throws `alreadyExists`: a key never moves to another account. */
export async function storeKey(
  state: StateCore,
  key: CheckedKey,
  holder: KeyHolder,
): Promise<void> {
  const { identity, userId } = getAccount(state, holder.identity);
  await createResource(state, PublicKey, key.id, {
    labels: { [LABEL_IDENTITY]: identity, [LABEL_USER_ID]: userId },
    spec: {
      publicKey: new TextEncoder().encode(key.text),
      type: key.kind === "plain" ? PublicKeySpec_Type.PLAIN : PublicKeySpec_Type.PGP,
      expiration: timestampFromMs(key.expiresMs),
      identity: { email: identity },
      confirmed: true,
      role: holder.role ?? "",
    },
  });
}

/** Revokes a key, if it exists, with the Kubernetes tokens and sign-in links that it issued. */
export async function revokeKey(state: StateCore, id: string): Promise<void> {
  // Revoke the tokens and links first, so that a crash leaves a key that can be revoked again.
  await revokeIssuedBy(state, id);
  await removeKey(state, id);
  // Repeat for tokens and links that the key issued before it was removed.
  await revokeIssuedBy(state, id);
}

/** Removes only the key. Tokens that it issued for programs stay valid, as they do when it expires. */
export function removeKey(state: StateCore, id: string): Promise<void> {
  return removeResource(state, PublicKey, id);
}

/**
 * Earlier releases did not record which key issued an automation token. Any key of the account that
 * existed at that time may have issued it.
 */
function mayHaveIssued(
  key: StoredKey,
  { metadata, spec }: Resource<typeof KubernetesToken>,
): boolean {
  return spec.issuerKeyId === "" && spec.user !== "" &&
    spec.userId === key.metadata.labels[LABEL_USER_ID] &&
    createdMs(key.metadata) <= createdMs(metadata);
}

function createdMs({ created }: Metadata): number {
  return Number(created?.seconds ?? 0n) * 1000 + (created?.nanos ?? 0) / 1e6;
}

/** Revokes the Kubernetes tokens and sign-in links that a key issued, and keeps the key. */
export async function revokeIssuedBy(state: StateCore, keyId: string): Promise<void> {
  if (keyId === "") return;
  const key = peekResource(state, PublicKey, keyId);
  const tokens = listResources(state, KubernetesToken).filter((token) =>
    token.spec.issuerKeyId === keyId || key !== undefined && mayHaveIssued(key, token)
  );
  await Promise.all(
    tokens.map(({ metadata }) => removeResource(state, KubernetesToken, metadata.id)),
  );
  await withAccountLock(state, async () => {
    for (const { metadata: { id }, spec: { link, ...spec } } of listResources(state, SignIn)) {
      if (link?.makerKeyId === keyId) await putResource(state, SignIn, { id, spec });
    }
  });
}
