// SPDX-License-Identifier: AGPL-3.0-or-later

/** Test helpers that create accounts with signing keys. @module */

import type { StateCore } from "../../lib/cosi/state/core.ts";
import { identityOf } from "../../resources/auth/names.ts";
import type { Role } from "../../resources/auth/roles.ts";
import { readPgpKey } from "../signature/public_key.ts";
import { encodeServiceKey, generateKey } from "../signature/new_key.ts";
import { openSigner, type Signer } from "../signature/signer.ts";
import { storeKey } from "./keys.ts";
import { createAccount, findAccount } from "./users.ts";

/** A confirmed key of an account. */
export interface Enrolled extends Signer {
  /** The value for `OMNI_SERVICE_ACCOUNT_KEY`. It also works for a user account. */
  readonly serviceKey: string;
}

/** Creates a key for a name, and an account with this role if the name has none. */
export async function enrol(
  state: StateCore,
  name: string,
  role: Role,
  { keyRole, lifetimeMs = 3_600_000 }: { keyRole?: Role; lifetimeMs?: number } = {},
): Promise<Enrolled> {
  const identity = identityOf(name);
  if (findAccount(state, identity) === undefined) await createAccount(state, { identity, role });
  const { publicKey, privateKey } = await generateKey({
    name: "test",
    email: identity,
    lifetimeMs,
  });
  const key = await readPgpKey(publicKey, { nowMs: Date.now(), maxLifetimeMs: lifetimeMs });
  await storeKey(state, key, { identity, role: keyRole });
  return { ...await openSigner(name, privateKey), serviceKey: encodeServiceKey(name, privateKey) };
}
