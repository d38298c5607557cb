// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Field policies: for each field that clients can write, a declaration of which code reads it or
 * why it is refused. This prevents settings that are accepted and then ignored. `deno task
 * check:catalogue` verifies the declared readers.
 *
 * @module
 */

import type { DescField, DescMessage, Message } from "@bufbuild/protobuf";
import type { Change, Refuse } from "../lib/cosi/resource.ts";
import { hasChanged, isWrite } from "./rules.ts";

/** Server code reads the field, including its nested fields. */
export interface Reading {
  readonly kind: "read";
  /**
   * The name of a controller that has the type as an input, or a source file that imports the type.
   */
  readonly reader: string;
}

/** An external consumer reads the field through the API. */
export interface Relay {
  readonly kind: "relayed";
  readonly to: string;
}

/** The requested behavior always applies, whatever the field's value. */
export interface Fulfilment {
  readonly kind: "fulfilled";
  readonly because: string;
}

/** The field is unsupported, so clients must not set it. */
export interface Refusal<V = unknown> {
  readonly kind: "refused";
  /** Follows the field's name in the error message. */
  readonly reason: string;
  /** Whether a value is accepted because it requests nothing. By default, empty values are. */
  readonly isHarmless?: (value: V) => boolean;
}

type FieldOf<M> = Exclude<keyof M, "$typeName" | "$unknown">;

/** The policy of a field: one for the whole value, or one for each nested field. */
export type FieldPolicy<V> =
  | Reading
  | Relay
  | Fulfilment
  | Refusal<V>
  | (V extends Message ? FieldPolicies<V> : never);

/** A policy for each field of a message. A missing field is a compile error. */
export type FieldPolicies<M> = { readonly [F in FieldOf<M>]-?: FieldPolicy<NonNullable<M[F]>> };

/** Field policies of any message type. */
export interface AnyFieldPolicies {
  readonly [field: string]: AnyFieldPolicy;
}

type AnyFieldPolicy = Reading | Relay | Fulfilment | Refusal<never> | AnyFieldPolicies;

/** Declares the reader: a controller's name, or the path of another source file. */
export function readBy(reader: string): Reading {
  return { kind: "read", reader };
}

/** Declares an external consumer that reads the field through the API. */
export function relayedTo(to: string): Relay {
  return { kind: "relayed", to };
}

/** Declares that the requested behavior always applies. */
export function fulfilled(because: string): Fulfilment {
  return { kind: "fulfilled", because };
}

/** Declares an unsupported field: a value is refused with the reason. */
export function refused<V>(reason: string, isHarmless?: (value: V) => boolean): Refusal<V> {
  return { kind: "refused", reason, ...(isHarmless === undefined ? {} : { isHarmless }) };
}

/** Whether a policy covers the whole value, instead of each nested field. */
export function isLeafPolicy(
  policy: AnyFieldPolicy,
): policy is Exclude<AnyFieldPolicy, AnyFieldPolicies> {
  return typeof policy["kind"] === "string";
}

/**
 * Refuses values in unsupported fields. An unchanged stored value is accepted, because clients send
 * it back when they edit other fields.
 */
export function refuseByFieldPolicies(
  schema: DescMessage,
  policies: AnyFieldPolicies,
  change: Change,
  refuse: Refuse,
): void {
  if (!isWrite(change)) return;
  refuseFields("spec", schema, policies, change.spec, change.stored?.spec, refuse);
}

function refuseFields(
  path: string,
  { fields }: DescMessage,
  policies: AnyFieldPolicies,
  message: Message,
  stored: Message | undefined,
  refuse: Refuse,
): void {
  for (const field of fields) {
    const policy = policies[field.localName];
    const value = valueOf(message, field);
    if (policy === undefined || value === undefined) continue;
    const before = stored && valueOf(stored, field);
    const name = `${path}.${field.localName}`;
    if (!isLeafPolicy(policy)) {
      if (field.message === undefined) continue;
      refuseFields(name, field.message, policy, value as Message, before as Message, refuse);
    } else if (policy.kind === "refused" && hasChanged(before, value)) {
      const isHarmless: (value: never) => boolean = policy.isHarmless ?? isEmpty;
      if (!isHarmless(value as never)) refuse(name, policy.reason);
    }
  }
}

function valueOf(message: Message, { localName }: DescField): unknown {
  return (message as unknown as Readonly<Record<string, unknown>>)[localName];
}

/** Whether a value is a field's default, or a message with only default values. */
function isEmpty(value: unknown): boolean {
  if (value === undefined || value === "" || value === 0 || value === 0n || value === false) {
    return true;
  }
  if (typeof value !== "object" || value === null) return false;
  if (value instanceof Uint8Array || Array.isArray(value)) return value.length === 0;
  return Object.entries(value).every(([name, item]) => name.startsWith("$") || isEmpty(item));
}
