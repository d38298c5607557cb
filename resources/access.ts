// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Declares that API clients may write a resource type, and which code reads the written fields.
 *
 * @module
 */

import type { DescMessage, MessageShape } from "@bufbuild/protobuf";
import type { Access, Change, Refuse } from "../lib/cosi/resource.ts";
import {
  type AnyFieldPolicies,
  type FieldPolicies,
  readBy,
  type Reading,
  refuseByFieldPolicies,
  type Relay,
} from "./field_policy.ts";

/** The code that acts on a resource type, and the policy of each field. */
export interface Effect<S extends DescMessage> {
  /** The code that acts on the resource's existence and labels. */
  readonly reader: Reading;
  readonly fields: FieldPolicies<MessageShape<S>>;
}

/** The `access` setting of a type that clients can write. */
export interface WritableAccess<S extends DescMessage> {
  validate(change: Change<S>, refuse: Refuse): void;
  readonly effect:
    | Relay
    | { readonly reader: Reading; readonly fields: AnyFieldPolicies };
}

/**
 * Makes a type writable by clients. Further validation rules are registered in `rulebook.ts`.
 *
 * @param effect The code that reads the resource, or the external consumer of the whole resource.
 */
export function writable<S extends DescMessage>(
  schema: S,
  effect: Relay | Effect<S>,
): WritableAccess<S> {
  return {
    effect,
    validate(change, refuse) {
      if ("fields" in effect) refuseByFieldPolicies(schema, effect.fields, change, refuse);
    },
  };
}

/** Returns the access setting if clients can write the type, and `undefined` otherwise. */
export function writableAccess<S extends DescMessage>(
  access: Access<S>,
): WritableAccess<S> | undefined {
  return typeof access === "object" && "effect" in access ? access as WritableAccess<S> : undefined;
}

/** Makes a type writable whose fields all have one reader. */
export function writableFor<S extends DescMessage>(schema: S, name: string): WritableAccess<S> {
  const reader = readBy(name);
  const fields = Object.fromEntries(schema.fields.map(({ localName }) => [localName, reader]));
  return { effect: { reader, fields }, validate() {} };
}
