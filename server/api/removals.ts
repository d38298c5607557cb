// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Deletions through the API that have a special meaning.
 *
 * Deleting a Link, or the Machine derived from it, unregisters the machine: all its data is
 * deleted, its cluster drops it without a reset, and it may join again. A node token is also stored
 * on the machine, so deleting it only allows the next join without the token. Deleting a
 * PublicKey also revokes the Kubernetes tokens and sign-in links that the key issued.
 *
 * @module
 */

import { revokeIssuedBy, revokeKey } from "../../access/accounts/keys.ts";
import type { Removal } from "../../lib/cosi/remote/service.ts";
import { type Kind, type Ref, refOf } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { notFound } from "../../lib/cosi/state/rules.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import { PublicKey } from "../../resources/auth/accounts.ts";
import { Link, NodeUniqueToken } from "../../resources/link/link.ts";
import { MachineReadmission } from "../../resources/link/admission.ts";
import { Machine } from "../../resources/machine/machine.ts";

/** Types that clients may remove although they cannot write them. */
export const REMOVABLE = [Link, Machine, NodeUniqueToken, PublicKey] as const;

/** Whether a kind is one of {@linkcode REMOVABLE}. */
export function isRemovable({ namespace, type }: Kind): boolean {
  return REMOVABLE.some((each) => each.type === type && each.namespace === namespace);
}

/**
 * Returns a lookup for the special handling of a deletion; it gives `undefined` for an ordinary
 * deletion.
 */
export function createRemovals(state: StateCore): (ref: Ref) => Removal | undefined {
  return (ref) => {
    if (!isRemovable(ref)) return undefined;
    if (ref.type === PublicKey.type) return keyRemoval(state, ref);
    return ref.type === NodeUniqueToken.type ? tokenRemoval(state, ref) : linkRemoval(state, ref);
  };
}

function keyRemoval(state: StateCore, ref: Ref): Removal {
  return {
    async begin() {
      const isReady = await state.teardown(ref, { owner: "" });
      await revokeIssuedBy(state, ref.id);
      return isReady;
    },
    async finish() {
      if (state.peek(ref) === undefined) throw notFound(ref);
      await revokeKey(state, ref.id);
    },
  };
}

function linkRemoval(state: StateCore, ref: Ref): Removal {
  const link = refOf(Link, ref.id);
  const options = { owner: "" };
  return {
    begin: () => state.teardown(link, options),
    finish: (signal) => state.teardownAndDestroy(link, { ...options, signal }),
  };
}

function tokenRemoval(state: StateCore, ref: Ref): Removal {
  const open = async (): Promise<void> => {
    if (state.peek(ref) === undefined) throw notFound(ref);
    await putResource(state, MachineReadmission, { id: ref.id, spec: {} });
  };
  return { begin: () => open().then(() => true), finish: open };
}
