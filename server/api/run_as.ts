// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Sets `spec.runAs`, the account with whose permissions a controller acts on a resource.
 *
 * Whoever changes the spec becomes that account, so an edit never borrows the permissions of an
 * earlier editor. Only an Admin, who has every permission, may name another in `spec.account`.
 *
 * @module
 */

import { create, equals, fromBinary, type Message, toBinary } from "@bufbuild/protobuf";
import { refuseLimitedBearer } from "../../access/permissions/bearer_limits.ts";
import type { Principal } from "../../access/permissions/principal.ts";
import { CodedError } from "../../lib/base/errors.ts";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import type { StateView } from "../../lib/cosi/typed.ts";
import { type StoredAccount, StoredAccountSchema } from "../../proto/gen/batuta/account_pb.ts";
import { nameOf } from "../../resources/auth/names.ts";
import { DeferredChangeSet } from "../../resources/cluster/deferred_changes.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import type { Authorizer } from "./authorizer.ts";

type Spec = Message & { account?: string; runAs?: StoredAccount | undefined };

/** The principal of a stored account; `undefined` if the account was removed. */
export function principalOfStored(
  authorizer: Authorizer,
  account: StoredAccount | undefined,
): Principal | undefined {
  const principal = account && authorizer.findPrincipal(account.name);
  return principal?.userId === account?.userId ? principal : undefined;
}

function chooseAccount(authorizer: Authorizer, caller: Caller, name = ""): Principal {
  const editor = authorizer.principalOf(caller);
  if (name === "") return editor;
  authorizer.require(editor, "Admin");
  const named = authorizer.findPrincipal(name);
  if (named !== undefined && named.kind !== "provider") return named;
  const cause = authorizer.mode === "accounts"
    ? `there is no user or service account ${JSON.stringify(name.slice(0, 256))}`
    : "there are no accounts while auth.enabled is false; leave the account out";
  throw new CodedError("invalidArgument", `Cannot use spec.account: ${cause}`);
}

/** Returns the draft with its `runAs`, or unchanged if its type has no such field. */
export function withRunAs(
  { authorizer, types, state }: {
    readonly authorizer: Authorizer;
    readonly types: readonly ResourceType[];
    readonly state: StateView;
  },
  draft: ResourceDraft,
  caller: Caller,
): ResourceDraft {
  const { metadata } = draft;
  const schema = types.find(({ type }) => type === metadata.type)?.schema;
  if (schema?.field.runAs === undefined) return draft;
  const stored: Spec | undefined = state.peek(metadata)?.decode(schema);
  let spec: Spec;
  try {
    spec = {
      ...fromBinary(schema, draft.protoSpec, { readUnknownFields: false }),
      runAs: stored?.runAs,
    };
  } catch (cause) {
    throw new CodedError("invalidArgument", `The spec is not a valid ${schema.typeName}`, {
      cause,
    });
  }
  if (!stored || !equals(schema, stored, spec) || !principalOfStored(authorizer, stored.runAs)) {
    // Each deferred change is authorized with the limits of the token, when it is stored.
    if (metadata.type !== DeferredChangeSet.type) {
      refuseLimitedBearer(authorizer.principalOf(caller));
    }
    const { identity, userId } = chooseAccount(authorizer, caller, spec.account);
    spec.runAs = create(StoredAccountSchema, { name: nameOf(identity), userId });
  }
  return { metadata, protoSpec: toBinary(schema, spec), yamlSpec: "" };
}
