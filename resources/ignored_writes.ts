// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the types and fields that the server does not know. A newer client may write them, and would
 * take their acceptance for an effect.
 *
 * @module
 */

import type { DescMessage, Message } from "@bufbuild/protobuf";
import type { Change, Kind, Refuse, ResourceType } from "../lib/cosi/resource.ts";
import {
  describeUnknownField,
  listUnknownFields,
  type UnknownField,
} from "../lib/base/unknown_fields.ts";
import { writableAccess } from "./access.ts";
import { PROVIDER_NAMESPACE_PREFIX } from "./namespaces.ts";
import { isWrite } from "./rules.ts";

const SERVER_DOMAINS = /\.(?:(?:omni|system)\.sidero\.dev|talos\.dev|batuta\.altlinux\.org)$/i;

/**
 * Whether a client expects the server to act on a kind. Types of other domains, and all that a
 * provider keeps in its namespace, are the client's own data.
 */
export function isMeantForServer({ namespace, type }: Kind): boolean {
  return SERVER_DOMAINS.test(type) && !namespace.startsWith(PROVIDER_NAMESPACE_PREFIX);
}

/** The most unknown fields of one resource that are reported. */
const MAX_REPORTED = 10;

function keyOf({ parent, number, data }: UnknownField): string {
  return `${parent} ${number} ${data.toHex()}`;
}

function unknownIn(schema: DescMessage, spec: Message | undefined): UnknownField[] {
  return spec === undefined ? [] : listUnknownFields(schema, spec, "spec");
}

/**
 * Refuses the unknown fields that a write adds or changes. Clients send stored ones back when they
 * edit other fields. A type that only other clients read may have any field.
 */
export function checkUnknownFields(
  { schema, access }: ResourceType,
  change: Change,
  refuse: Refuse,
): void {
  const effect = writableAccess(access)?.effect;
  if (!isWrite(change) || effect !== undefined && !("fields" in effect)) return;
  const stored = new Set(unknownIn(schema, change.stored?.spec).map(keyOf));
  const added = unknownIn(schema, change.spec).filter((field) => !stored.has(keyOf(field)));
  for (const field of added.slice(0, MAX_REPORTED)) {
    refuse(field.parent, describeUnknownField(field));
  }
}
