// SPDX-License-Identifier: AGPL-3.0-or-later

/** Computes the redacted form of an input or output, as `redaction.ts` describes it. @module */

import { isList, isMap, type Value, type ValueMap } from "../../../lib/lang/template/values.ts";
import { hasSecret, partOf, reconcile, redactAll } from "../redaction.ts";
import { VAULT_PREFIX } from "../secrets.ts";
import { fieldOf } from "../value.ts";
import type { Contract, Field } from "./field.ts";
import { mapValues, schemaAt } from "./merge.ts";

/** A value before its defaults and references were resolved, and its redacted form. */
interface Given {
  readonly value: Value;
  readonly redacted: Value;
}

function partGiven({ value, redacted }: Given, key: string): Given {
  const part = isList(value) ? value[Number(key)] : fieldOf(value, key);
  return part === undefined
    ? { value: null, redacted: null }
    : { value: part, redacted: partOf(redacted, key) };
}

function redact(field: Field | undefined, value: Value, given: Given): Value {
  const isAbsent = given.value === null || given.value === "" && value !== "";
  const source = isAbsent
    ? { value: field?.default ?? null, redacted: field?.default ?? null }
    : given;
  const written = source.value;
  if (typeof written === "string" && written.startsWith(VAULT_PREFIX) && written !== value) {
    return redactAll(value, written.slice(VAULT_PREFIX.length));
  }
  const isDerived = hasSecret(written, source.redacted);
  if (isDerived && (typeof value !== "object" || typeof source.redacted !== "object")) {
    return reconcile(value, source.redacted);
  }
  // The parts of a secret field are secret too, and may have references of their own.
  const own = (inner: Field | undefined) =>
    field?.isSecret ? { ...inner ?? field, isSecret: true } : inner;
  if (isList(value)) {
    return value.map((item, index) =>
      redact(own(field?.items), item, partGiven(source, String(index)))
    );
  }
  if (!isMap(value)) return field?.isSecret ? redactAll(value) : value;
  return mapValues(
    value,
    (item, key) => redact(own(field && schemaAt(field, key)), item, partGiven(source, key)),
  );
}

/** `checked` is what `checkInput` has made of `given`. */
export function redactInput(
  contract: Contract,
  checked: ValueMap,
  given: ValueMap = checked,
  redacted: ValueMap = given,
): ValueMap {
  return mapValues(
    checked,
    (value, name) => redact(contract.get(name), value, partGiven({ value: given, redacted }, name)),
  );
}
