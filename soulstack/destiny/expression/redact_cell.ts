// SPDX-License-Identifier: AGPL-3.0-or-later

/** Computes the redacted form of rendered values, as `redaction.ts` describes it. @module */

import { isMap, type Value, type ValueMap } from "../../../lib/lang/template/values.ts";
import { Findings } from "../finding.ts";
import { hasSecret, partOf, reconcile, redactAll } from "../redaction.ts";
import { type Cell, type Cells, renderCell, renderItems } from "./cell.ts";
import type { Expression } from "./expression.ts";
import { redactedScope, type Scope, valuesFor } from "./scope.ts";

function readsSecret({ parsed }: Expression, scope: Scope): boolean {
  return parsed.calls.some(({ name }) => name === "vault") ||
    hasSecret(valuesFor(parsed.reads, scope), valuesFor(parsed.reads, redactedScope(scope)));
}

/** `value` is what the cell has rendered in this scope. */
export function redactCell(cell: Cell, scope: Scope, value: Value): Value {
  switch (cell.kind) {
    case "constant":
      return value;
    case "secret":
      return redactAll(value, cell.reference);
    case "list":
      return cell.items.map((item, index) => redactCell(item, scope, partOf(value, String(index))));
    case "map":
      return redactCells(cell.entries, scope, value);
    case "text":
      if (!cell.parts.some((part) => typeof part !== "string" && readsSecret(part, scope))) {
        return value;
      }
      return reconcile(value, new Findings().attempt(() => renderCell(cell, redactedScope(scope))));
  }
}

export function redactCells(cells: Cells, scope: Scope, values: Value): ValueMap {
  return Object.fromEntries(
    [...cells].map(([key, cell]) => [key, redactCell(cell, scope, partOf(values, key))]),
  );
}

/** One item of a loop. `index` and `item` are the variables for `key` and `value`. */
export interface BoundItem {
  readonly key: Value;
  readonly value: Value;
  readonly index: (keys?: readonly string[], isRedacted?: boolean) => Value;
  readonly item: (keys?: readonly string[], isRedacted?: boolean) => Value;
}

/** Renders the items of a loop, like `renderItems`. */
export function bindItems(cell: Cell, scope: Scope): BoundItem[] {
  let all: Value | undefined;
  const redacted = () => all ??= redactCell(cell, scope, renderCell(cell, scope));
  const isSecret = (key: Value) => typeof key === "string" && !isMap(redacted());
  return renderItems(cell, scope).map(([key, value]) => ({
    key,
    value,
    index: (_, isRedacted) => isRedacted && isSecret(key) ? redactAll(key) : key,
    item: (_, isRedacted) => isRedacted ? partOf(redacted(), String(key)) : value,
  }));
}
