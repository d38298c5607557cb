// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Writes the inline mappings of a template as text, byte for byte as `omnictl` does: with sorted
 * keys and normalized scalars. Any other layout would make each client rewrite the other's patches.
 *
 * @module
 */

import { compareKeys } from "../../lib/lang/yaml/key_order.ts";
import {
  emptyNode,
  type MapEntry,
  type MapNode,
  type ScalarNode,
  type SeqNode,
  type StepBudget,
  type YamlNode,
} from "../../lib/lang/yaml/node.ts";
import { resolveScalar } from "../../lib/lang/yaml/resolve.ts";
import {
  joinDocuments,
  NodeText,
  RawScalar,
  SPEC_LAYOUT,
  writeYaml,
  type YamlValue,
} from "../../lib/lang/yaml/write.ts";
import { nodeStyle, writeFloat } from "../../lib/lang/yaml/write_scalar.ts";

/** The text that the nodes were parsed from, and the limit of the traversal. */
export interface InlineSource {
  readonly source: string;
  readonly budget: StepBudget;
}

const TIMESTAMP =
  /^(\d{4})-(\d\d?)-(\d\d?)(?:[Tt ](\d\d?):(\d\d?):(\d\d?)(?:[.,](\d+))?(Z|[-+]\d\d:\d\d)?)?$/;

/** The smallest power of ten that Go prints in exponent notation. */
const FIRST_EXPONENT = 6;

/** A timestamp in the RFC 3339 form of Go; `undefined` if the text is not a timestamp. */
function timestampOf(text: string): string | undefined {
  const parts = TIMESTAMP.exec(text);
  // Only a valid date would need quotes to stay a string.
  if (parts === null || nodeStyle(text) === "plain") return undefined;
  const two = (index: number) => (parts[index] ?? "").padStart(2, "0");
  const fraction = `.${(parts[7] ?? "").slice(0, 9)}`.replace(/\.?0*$/, "");
  const zone = (parts[8] ?? "Z").replace(/[-+]00:00/, "Z");
  return `${parts[1]}-${two(2)}-${two(3)}T${two(4)}:${two(5)}:${two(6)}${fraction}${zone}`;
}

function scalarOf(node: ScalarNode): string | RawScalar {
  if (node.isPlain && node.tag === undefined) {
    const special = node.text === "-0" ? node.text : timestampOf(node.text);
    if (special !== undefined) return new RawScalar(special);
  }
  const resolved = resolveScalar(node);
  // Only an impossible date, such as February 30, is still a timestamp here.
  if (resolved.type === "str" || resolved.type === "timestamp") return node.text;
  if (resolved.type === "null") return new RawScalar("null");
  return new RawScalar(
    resolved.type === "float" ? writeFloat(resolved.value, FIRST_EXPONENT) : String(resolved.value),
  );
}

/** An unquoted key such as `80` is a number. The syntax tree does not record the quotes of keys. */
function keyOf({ key, keyOffset }: MapEntry, source: string): string | RawScalar {
  return source.startsWith(key, keyOffset) ? scalarOf({ ...emptyNode(keyOffset), text: key }) : key;
}

/** Go sorts booleans and numbers by value, and before strings. */
function compareTypedKeys(a: string | RawScalar, b: string | RawScalar): number {
  if (typeof a === "string") return typeof b === "string" ? compareKeys(a, b) : 1;
  if (typeof b === "string") return -1;
  const valueOf = ({ text }: RawScalar) => text === "true" ? 1 : Number(text) || 0;
  return valueOf(a) - valueOf(b);
}

/**
 * Whether Go would write a string as a block scalar that loses its leading spaces or does not
 * parse. It states an indentation of four, whatever the real `step` from the parent is.
 */
function breaksAsBlock(text: string, step: number): boolean {
  return /^\n+ /.test(text) || step !== SPEC_LAYOUT.width && /^ .*\n/s.test(text);
}

/** Converts a mapping or a list whose entries are written at the column `indent`. */
function collectionOf(node: MapNode | SeqNode, indent: number, from: InlineSource): YamlValue {
  const isFlow = "[{".includes(from.source.charAt(node.offset));
  const step = node.kind === "seq" ? 2 : SPEC_LAYOUT.width - indent % SPEC_LAYOUT.width;
  const valueOf = (child: YamlNode): YamlValue => {
    from.budget.step();
    if (child.kind !== "scalar") return collectionOf(child, indent + step, from);
    if (breaksAsBlock(child.text, step)) return new NodeText(child.text, "double");
    // Inside brackets or braces, `omnictl` reads a timestamp with a time of day as a string.
    return isFlow && child.text.includes(":") ? child.text : scalarOf(child);
  };
  if (node.kind === "seq") return node.items.map(valueOf);
  const entries = node.entries.map((entry) =>
    [indent === 0 ? entry.key : keyOf(entry, from.source), valueOf(entry.value)] as const
  );
  return new Map(entries.sort(([a], [b]) => compareTypedKeys(a, b)));
}

/** Writes one YAML document for each mapping. */
export function writeInline(documents: readonly MapNode[], from: InlineSource): string {
  return joinDocuments(
    documents.map((node) => writeYaml(collectionOf(node, 0, from), SPEC_LAYOUT)),
  );
}
