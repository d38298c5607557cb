// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses a YAML document into a tree of values, each with its file, line and column. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import type { Value } from "../../../lib/lang/template/values.ts";
import {
  type ScalarNode,
  StepBudget,
  type YamlNode,
  type YamlText,
} from "../../../lib/lang/yaml/node.ts";
import { parseYaml } from "../../../lib/lang/yaml/parse.ts";
import { resolveScalar } from "../../../lib/lang/yaml/resolve.ts";
import { sourceError, type SourcePosition, startOf } from "../finding.ts";

/** Aliases can nest deeper than the text does. */
const MAX_DEPTH = 100;

interface Origin {
  readonly file: string;
  readonly text: string;
  readonly yaml: YamlText;
  readonly budget: StepBudget;
}

const NO_ENTRIES: ReadonlyMap<string, Node> = new Map();

/**
 * A value in a document. Accessors for another type return nothing; `checkShape` reports the
 * mismatch.
 */
export class Node {
  readonly value: Value;
  readonly entries = NO_ENTRIES;
  readonly items: readonly Node[] = [];
  /** The scalar's source text: `1.10`, not 1.1. */
  readonly written: string = "";
  readonly #origin: Origin;
  readonly #offset: number;
  readonly #keyOffset: number;

  constructor(origin: Origin, yaml: YamlNode, depth = 0, keyOffset = yaml.offset) {
    origin.budget.step();
    this.#origin = origin;
    this.#offset = yaml.offset;
    this.#keyOffset = keyOffset;
    if (depth > MAX_DEPTH) {
      throw sourceError(
        this.place,
        "yaml_parse_error",
        `The YAML document may be nested at most ${MAX_DEPTH} levels deep`,
      );
    }
    if (yaml.kind === "map") {
      const entries = yaml.entries.map(({ key, keyOffset, value }) =>
        [key, new Node(origin, value, depth + 1, keyOffset)] as const
      );
      this.entries = new Map(entries);
      this.value = Object.fromEntries(entries.map(([key, { value }]) => [key, value]));
    } else if (yaml.kind === "seq") {
      this.items = yaml.items.map((item) => new Node(origin, item, depth + 1));
      this.value = this.items.map(({ value }) => value);
    } else if (hasOwnTag(yaml, origin.text)) {
      // Otherwise `when: !input.loud` would silently lose its first word.
      throw sourceError(
        this.keyPlace,
        "yaml_parse_error",
        'A value that begins with "!" is a tag in YAML: put it in quotes',
      );
    } else {
      this.written = yaml.text;
      this.value = scalarOf(yaml);
    }
  }

  get place(): SourcePosition {
    return this.#placeOf(this.#offset);
  }

  /** The position of this value's key. */
  get keyPlace(): SourcePosition {
    return this.#placeOf(this.#keyOffset);
  }

  get text(): string | undefined {
    return typeof this.value === "string" ? this.value : undefined;
  }

  /** Returns the value of a key. A key without a value counts as absent. */
  get(key: string): Node | undefined {
    const node = this.entries.get(key);
    return node?.value === null ? undefined : node;
  }

  /** Returns the position of a character, or of the whole string if escapes or folding hide it. */
  placeAt(index: number): SourcePosition {
    const before = this.written.slice(0, index).split("\n");
    const column = before.at(-1)?.length ?? 0;
    const line = this.written.slice(index - column).split("\n", 1)[0] ?? "";
    const found = this.#origin.text.indexOf(line, this.#offset + index - column);
    const place = this.#placeOf(Math.max(found, 0) + column);
    return found >= 0 && place.line <= this.place.line + before.length ? place : this.place;
  }

  #placeOf(offset: number): SourcePosition {
    return { file: this.#origin.file, ...this.#origin.yaml.position(offset) };
  }
}

/**
 * A lone "!" tag shows only as a scalar that the parser marks as quoted although it has no quotes.
 */
function hasOwnTag({ tag, isPlain, offset }: ScalarNode, source: string): boolean {
  if (tag !== undefined) return !/^!!(str|int|float|bool|null)$/.test(tag);
  return !isPlain && !/["'|>*&]/.test(source.charAt(offset));
}

/**
 * Resolves a scalar by YAML 1.2 rules only: `0644` is 644; `1_000`, `0b1` and dates are strings.
 */
function scalarOf(node: ScalarNode): Value {
  const resolved = resolveScalar(node);
  if (resolved.type === "null") return null;
  if (resolved.type === "str" || resolved.type === "timestamp" || /_|^[-+]?0b/i.test(node.text)) {
    return node.text;
  }
  return /^[-+]?\d{1,30}$/.test(node.text) ? BigInt(node.text) : resolved.value;
}

/**
 * Parses the single YAML document of a file. Returns `undefined` for an empty file.
 *
 * @throws SourceError if the content is not valid YAML.
 */
export function parseDocument(file: string, content: string): Node | undefined {
  const text = content.replace(/^\ufeff/, "").replace(/\r\n?/g, "\n");
  try {
    const yaml = parseYaml(text);
    const origin = { file, text, yaml, budget: new StepBudget(yaml) };
    const [first, second] = yaml.roots.map(({ node }) => new Node(origin, node)).filter((
      { value },
    ) => value !== null);
    if (second === undefined) return first;
    throw sourceError(
      second.place,
      "multi_document_not_allowed",
      'A file holds one document: remove the "---" above',
    );
  } catch (error) {
    if (!(error instanceof CodedError)) throw error;
    const { line = 1, column = 1, reason, duplicateKey = "" } = error.details;
    const place = { ...startOf(file), line: Number(line), column: Number(column) };
    const hasBareMarker = /[:,[] *\$\{/.test(text.split("\n")[place.line - 1] ?? "");
    const hint = hasBareMarker ? '; put a value with "${ }" in quotes' : "";
    const isType = file.endsWith("types.yml") &&
      /^[A-Z]/.test(String(duplicateKey));
    throw sourceError(
      place,
      isType ? "input_type_duplicate" : "yaml_parse_error",
      reason === undefined ? error.message : `Cannot read YAML: ${reason}${hint}`,
    );
  }
}
