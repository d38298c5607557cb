// SPDX-License-Identifier: AGPL-3.0-or-later

/** The keys with which accounts sign. A key signs from its confirmation until it expires. @module */

import { timestampFromMs, timestampMs } from "@bufbuild/protobuf/wkt";
import { CodedError } from "../../base/errors.ts";
import type { Resource } from "../../cosi/resource.ts";
import type { StateCore } from "../../cosi/state/core.ts";
import { createResource, peekResource, removeResource, replaceResource } from "../../cosi/typed.ts";
import { PublicKeySpec_Type } from "../../proto/gen/omni/specs_pb.ts";
import { identityOf } from "../../resources/auth/names.ts";
import { LABEL_IDENTITY, PublicKey } from "../../resources/auth/public_key.ts";
import type { Role } from "../../resources/auth/roles.ts";
import { LABEL_USER_ID } from "../../resources/auth/user.ts";
import type { CheckedKey } from "../signature/public_key.ts";
import { getAccount } from "./users.ts";

/** A key in the state. */
export type StoredKey = Resource<typeof PublicKey>;

/** For whom a key is stored. */
export interface KeyHolder {
  /** Needs an account only once the key is confirmed. */
  readonly identity: string;
  readonly confirmed: boolean;
  /** The most that the key may; without it the key follows its account. */
  readonly role?: Role | undefined;
}

/** When a key expires. */
export function expiryOf({ spec }: StoredKey): number {
  return spec.expiration === undefined ? 0 : timestampMs(spec.expiration);
}

/** Stores a key. Throws `alreadyExists`: a key never changes hands. */
export async function storeKey(
  state: StateCore,
  key: CheckedKey,
  holder: KeyHolder,
): Promise<void> {
  const { confirmed, role = "" } = holder;
  const identity = identityOf(holder.identity);
  const bound = confirmed ? { [LABEL_USER_ID]: getAccount(state, holder.identity).userId } : {};
  await createResource(state, PublicKey, key.id, {
    labels: { [LABEL_IDENTITY]: identity, ...bound },
    spec: {
      publicKey: new TextEncoder().encode(key.text),
      type: key.kind === "plain" ? PublicKeySpec_Type.PLAIN : PublicKeySpec_Type.PGP,
      expiration: timestampFromMs(key.expiresMs),
      identity: { email: identity },
      confirmed,
      role,
    },
  });
}

/** Confirms a key for the account that it was registered for. Throws `notFound` for any other. */
export async function confirmKey(state: StateCore, id: string, name: string): Promise<void> {
  const { identity, userId } = getAccount(state, name);
  const key = peekResource(state, PublicKey, id);
  if (key?.spec.identity?.email !== identity) {
    throw new CodedError("notFound", `Cannot confirm the key: "${identity}" has no such key`);
  }
  if (key.spec.confirmed) return;
  await replaceResource(state, PublicKey, key, {
    labels: { ...key.metadata.labels, [LABEL_USER_ID]: userId },
    spec: { ...key.spec, confirmed: true },
  });
}

/** Removes a key if it is there. */
export function revokeKey(state: StateCore, id: string): Promise<void> {
  return removeResource(state, PublicKey, id);
}
