// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Computes a service's parameters (its essence) for one host by merging the layers that apply to
 * that host.
 *
 * @module
 */

import { normalize } from "node:path/posix";
import type { ValueMap } from "../../../lib/lang/template/values.ts";
import { type Cell, renderCell } from "../expression/cell.ts";
import { evaluateCondition } from "../expression/expression.ts";
import { bindItems, redactCell } from "../expression/redact_cell.ts";
import { extend, type Scope } from "../expression/scope.ts";
import { sourceError } from "../finding.ts";
import { mapValues } from "../input/merge.ts";
import { partOf } from "../redaction.ts";
import type { Essence } from "../source/essence.ts";
import { mapOf, mergeDeeply, textsOf } from "../value.ts";

/** Merges the layers that apply to a host, and returns the result with its redacted form. */
export function mergeEssence(
  { files, stack }: Essence,
  host: { sid: string; covens: readonly string[]; family: string },
  outer: Scope,
): { merged: ValueMap; redacted: ValueMap } {
  const { sid, covens, family } = host;
  let merged: ValueMap = {};
  let redacted: ValueMap = {};
  const ofHost = extend(outer, {
    host: { sid, covens },
    vars: (_, isRedacted) => isRedacted ? redacted : merged,
  });
  const lay = (cell: Cell | undefined, scope: Scope) => {
    if (cell === undefined) return;
    const layer = mapOf(renderCell(cell, scope));
    const hidden = redactCell(cell, scope, layer);
    redacted = mergeDeeply(redacted, mapValues(layer, (_, key) => partOf(hidden, key)));
    merged = mergeDeeply(merged, layer);
  };
  if (stack === undefined) {
    const names = [
      "_default",
      `os/${family}`,
      ...covens.toSorted().map((coven) => `coven/${coven}`),
    ];
    for (const name of names) lay(files.get(`${name}.yaml`), ofHost);
  }
  for (const { file, inline, when, isOptional, items, as } of stack ?? []) {
    const scopes = items === undefined
      ? [ofHost]
      : bindItems(items, ofHost).map(({ item }) => extend(ofHost, { [as]: item }));
    for (const scope of scopes) {
      if (!evaluateCondition(when, scope)) continue;
      lay(inline, scope);
      if (file === undefined) continue;
      const name = normalize(textsOf(renderCell(file, scope)).join());
      if (!files.has(name) && !isOptional) {
        throw sourceError(
          file.node.place,
          "io_error",
          `essence/ has no file "${name}": create it, or add "optional: true"`,
        );
      }
      lay(files.get(name), ofHost);
    }
  }
  return { merged, redacted };
}
