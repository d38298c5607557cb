// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * What becomes of each field that clients may write: something reads it, or it is refused with the
 * reason. `deno task check:catalogue` proves the readers, and a refusal is its own rule.
 *
 * @module
 */

import type { DescField, DescMessage, Message } from "@bufbuild/protobuf";
import type { Change, Refuse } from "../cosi/resource.ts";
import { hasChanged, isWrite } from "./rules.ts";

/** Something acts on the field, and on all inside it. */
export interface Reading {
  readonly kind: "read";
  /** A controller that has the type as an input, or the file of another part that imports it. */
  readonly reader: string;
}

/** The field is for somebody outside this program, who finds it over the API. */
export interface Relay {
  readonly kind: "relayed";
  readonly to: string;
}

/** The field asks for what is so whatever it says. */
export interface Fulfilment {
  readonly kind: "fulfilled";
  readonly because: string;
}

/** The field would have no effect, so that nobody may set it. */
export interface Refusal<V = unknown> {
  readonly kind: "refused";
  /** To be read after the name of the field. */
  readonly reason: string;
  /** Whether a value asks for nothing; by default one that is empty. */
  readonly isHarmless?: (value: V) => boolean;
}

type FieldOf<M> = Exclude<keyof M, "$typeName" | "$unknown">;

/** What becomes of a value: one answer for all of it, or one for each of its fields. */
export type Fate<V> =
  | Reading
  | Relay
  | Fulfilment
  | Refusal<V>
  | (V extends Message ? Fates<V> : never);

/** An answer for each field of a message; one that is left out does not compile. */
export type Fates<M> = { readonly [F in FieldOf<M>]-?: Fate<NonNullable<M[F]>> };

/** The fates of a type without what its message is. */
export interface AnyFates {
  readonly [field: string]: AnyFate;
}

type AnyFate = Reading | Relay | Fulfilment | Refusal<never> | AnyFates;

/** A controller acts on it, or another part of the program, which is named by its file. */
export function readBy(reader: string): Reading {
  return { kind: "read", reader };
}

/** Somebody outside this program reads it over the API. */
export function relayedTo(to: string): Relay {
  return { kind: "relayed", to };
}

/** It is so whatever the field says. */
export function fulfilled(because: string): Fulfilment {
  return { kind: "fulfilled", because };
}

/** It would have no effect: a value is refused with the reason. */
export function refused<V>(reason: string, isHarmless?: (value: V) => boolean): Refusal<V> {
  return { kind: "refused", reason, ...(isHarmless === undefined ? {} : { isHarmless }) };
}

/** Whether a fate is one answer, as opposed to one for each field. */
export function isAnswer(fate: AnyFate): fate is Exclude<AnyFate, AnyFates> {
  return typeof fate["kind"] === "string";
}

/**
 * Refuses what the fates refuse. A value that is stored already is left alone: it was
 * accepted before, and whoever changes something else sends it along.
 */
export function refuseByFates(
  schema: DescMessage,
  fates: AnyFates,
  change: Change,
  refuse: Refuse,
): void {
  if (!isWrite(change)) return;
  refuseFields("spec", schema, fates, change.spec, change.stored?.spec, refuse);
}

function refuseFields(
  path: string,
  { fields }: DescMessage,
  fates: AnyFates,
  message: Message,
  stored: Message | undefined,
  refuse: Refuse,
): void {
  for (const field of fields) {
    const fate = fates[field.localName];
    const value = valueOf(message, field);
    if (fate === undefined || value === undefined) continue;
    const before = stored && valueOf(stored, field);
    const name = `${path}.${field.localName}`;
    if (!isAnswer(fate)) {
      if (field.message === undefined) continue;
      refuseFields(name, field.message, fate, value as Message, before as Message, refuse);
    } else if (fate.kind === "refused" && hasChanged(before, value)) {
      const isHarmless: (value: never) => boolean = fate.isHarmless ?? isEmpty;
      if (!isHarmless(value as never)) refuse(name, fate.reason);
    }
  }
}

function valueOf(message: Message, { localName }: DescField): unknown {
  return (message as unknown as Readonly<Record<string, unknown>>)[localName];
}

/** Whether a value is what a field holds that nobody set, or a message of such fields. */
function isEmpty(value: unknown): boolean {
  if (value === undefined || value === "" || value === 0 || value === 0n || value === false) {
    return true;
  }
  if (typeof value !== "object" || value === null) return false;
  if (value instanceof Uint8Array || Array.isArray(value)) return value.length === 0;
  return Object.entries(value).every(([name, item]) => name.startsWith("$") || isEmpty(item));
}
