// SPDX-License-Identifier: AGPL-3.0-or-later

/** Sets and removes the labels and taints of Kubernetes Nodes, in one patch for each scope. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { parseValues } from "../../../lib/lang/yaml/value.ts";
import { sortedMap, type YamlValue } from "../../../lib/lang/yaml/write.ts";
import type { Change } from "../../../proto/gen/batuta/preview_pb.ts";
import { usageError } from "../../usage.ts";
import { readLabelEdits } from "../labels.ts";
import { readList } from "../usage.ts";
import {
  findOwnPatch,
  hasSetting,
  otherPatches,
  patchText,
  type Scope,
  setElsewhere,
  writePatch,
} from "./scope.ts";

/** The options `--node-label` and `--node-taint`. */
export interface NodeOptions {
  readonly nodeLabel?: readonly string[];
  readonly nodeTaint?: readonly string[];
}

type Edits = ReadonlyMap<string, string | undefined>;

const EFFECTS = ["NoSchedule", "PreferNoSchedule", "NoExecute"];

/** Reads taints as `kubectl taint` does, and returns their values in the form of Talos. */
function readTaintEdits(words: readonly string[]): Edits {
  const edits = new Map<string, string | undefined>();
  for (const word of readList(words)) {
    const [, key, value, given = "", removal] =
      /^([^=:]+?)(?:=([^:]*?))?(?::([a-z]*))?(-)?$/i.exec(word) ?? [];
    const effect = EFFECTS.find((each) => each.toLowerCase() === given.toLowerCase());
    if (key === undefined || effect === undefined && removal === undefined) {
      throw usageError(
        `--node-taint must be key=value:Effect, key:Effect or key-, with one of the effects ${
          EFFECTS.join(", ")
        }: got "${word}"`,
      );
    }
    const text = removal ? undefined : value ? `${value}:${effect}` : effect;
    if (edits.has(key) && edits.get(key) !== text) {
      throw usageError(`taint "${key}" is given twice; Talos allows one taint for each key`);
    }
    edits.set(key, text);
  }
  return edits;
}

/** Keeps anything else that a user has added to the patch. */
function editField(scope: Scope, noun: string, field: string, edits: Edits): Change[] {
  if (edits.size === 0) return [];
  const name = `node-${noun}s`;
  const own = findOwnPatch(scope, name);
  const [first, ...others] = parseValues(own?.text ?? "") as Record<string, YamlValue>[];
  if (own !== undefined && first?.kind !== undefined) throw setElsewhere(`set a ${noun}`, own);
  const { machine, ...rest } = first ?? {};
  const { [field]: before, ...settings } = Object(machine) as Record<string, YamlValue>;
  const entries = new Map(Object.entries<YamlValue>(Object(before)));
  for (const [key, value] of edits) {
    if (value !== undefined) entries.set(key, value);
    else if (!entries.delete(key)) throw cannotRemove(scope, name, noun, field, key);
  }
  const isEmpty = entries.size + others.length + Object.keys({ ...rest, ...settings }).length === 0;
  const document = { machine: { ...settings, [field]: sortedMap(entries) }, ...rest };
  return writePatch(scope, name, isEmpty ? undefined : patchText(document, ...others));
}

function cannotRemove(
  scope: Scope,
  name: string,
  noun: string,
  field: string,
  key: string,
): CodedError {
  const action = `remove node ${noun} "${key}"`;
  const other = otherPatches(scope, name).find((patch) =>
    hasSetting(patch, [["v1alpha1", "machine", field, key], ["KubeNodeConfig", `${noun}s`, key]])
  );
  return other === undefined
    ? new CodedError("notFound", `Cannot ${action}: no config patch sets it; try kubectl`)
    : setElsewhere(action, other);
}

/** The changes of the options. */
export function nodeMetadataChanges(scope: Scope, options: NodeOptions): Change[] {
  return [
    ...editField(scope, "label", "nodeLabels", readLabelEdits(options.nodeLabel ?? [])),
    ...editField(scope, "taint", "nodeTaints", readTaintEdits(options.nodeTaint ?? [])),
  ];
}
