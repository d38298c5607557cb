// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Plans and writes the secrets that a template has decrypted, as part of its change set. They need
 * the role that `secret set` needs. No change set can name any other secret.
 *
 * @module
 */

import { fromBinary } from "@bufbuild/protobuf";
import { CodedError } from "../../lib/base/errors.ts";
import type { Ref } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import type { StateView } from "../../lib/cosi/typed.ts";
import {
  ConfigSecret,
  secretNameOf,
  secretScopeOf,
  SOPS_SECRET_PREFIX,
} from "../../resources/config/config_secret.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import type { Authorizer } from "../api/authorizer.ts";
import type { Overlay } from "../api/overlay.ts";
import {
  checkNames,
  listingResources,
  type Named,
  nextVersionOf,
  recordSecret,
  type SecretRecords,
  storeSecret,
} from "./secrets.ts";

interface SecretChange {
  readonly ref: Ref;
  /** Absent for a deletion. */
  readonly draft: ResourceDraft | undefined;
}

/** Whether a change set may write this secret of a cluster. */
export function isDecryptedSecret({ namespace, type, id }: Ref): boolean {
  return type === ConfigSecret.type && namespace === ConfigSecret.namespace &&
    id.split("/").length === 2 && secretNameOf({ id }).startsWith(SOPS_SECRET_PREFIX);
}

function admit(authorizer: Authorizer, caller: Caller, ref: Ref): Named {
  const named = { cluster: secretScopeOf(ref), name: secretNameOf(ref) };
  authorizer.require(authorizer.principalOf(caller), "Operator", named.cluster);
  checkNames(named);
  return named;
}

function nextOf(state: StateView, named: Named, { protoSpec }: ResourceDraft) {
  let value: string;
  try {
    value = fromBinary(ConfigSecret.schema, protoSpec).value;
  } catch {
    throw new CodedError(
      "invalidArgument",
      `The spec is not a valid ${ConfigSecret.schema.typeName}`,
    );
  }
  return nextVersionOf(state, { ...named, value, restoreVersion: 0 });
}

/** A secret that is still listed stays. */
function isDeletable(state: StateView, ref: Ref, named: Named): boolean {
  return state.peek(ref) !== undefined && listingResources(state, named).length === 0;
}

/** Makes the change on an overlay, and returns its outcome. */
export function trySecret(
  authorizer: Authorizer,
  caller: Caller,
  overlay: Overlay,
  { ref, draft }: SecretChange,
): string {
  const named = admit(authorizer, caller, ref);
  if (draft === undefined) {
    if (!isDeletable(overlay, ref, named)) return "unchanged";
    overlay.remove(ref);
    return "deleted";
  }
  const next = nextOf(overlay, named, draft);
  if (next === undefined) return "unchanged";
  overlay.put(next);
  return next.metadata.version === 1 ? "created" : "updated";
}

/** Writes the change, and records it without the value. */
export async function writeSecret(
  run: SecretRecords & { readonly state: StateCore; readonly caller: Caller },
  { ref, draft }: SecretChange,
): Promise<void> {
  const { authorizer, state, caller } = run;
  const named = admit(authorizer, caller, ref);
  const before = state.peek(ref)?.metadata.version ?? 0;
  const next = draft && nextOf(state, named, draft);
  if (next !== undefined) await storeSecret(state, next);
  else if (draft === undefined && isDeletable(state, ref, named)) await state.destroy(ref);
  else return;
  recordSecret(run, caller, named, [before, next?.metadata.version ?? 0]);
}
