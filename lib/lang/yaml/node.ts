// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The YAML syntax tree, with source positions and with anchors and merge keys resolved.
 *
 * All aliases of a node share one object, so code that walks the tree must limit its steps.
 *
 * @module
 */

import { CodedError } from "../../base/errors.ts";

/** A mapping with unique string keys. */
export interface MapNode {
  readonly kind: "map";
  readonly offset: number;
  readonly entries: readonly MapEntry[];
}

/** A key of a mapping with its value. */
export interface MapEntry {
  readonly key: string;
  readonly keyOffset: number;
  readonly value: YamlNode;
}

/** A sequence. */
export interface SeqNode {
  readonly kind: "seq";
  readonly offset: number;
  readonly items: readonly YamlNode[];
}

/** A scalar as written. */
export interface ScalarNode {
  readonly kind: "scalar";
  readonly offset: number;
  /** The text without quotes and escapes. */
  readonly text: string;
  /** Whether the scalar is unquoted, so that it may resolve to a number or another type. */
  readonly isPlain: boolean;
  /** An explicit tag, such as `!!int`. */
  readonly tag: string | undefined;
}

/** A node of a document. */
export type YamlNode = MapNode | SeqNode | ScalarNode;

/** The root of a document. */
export interface YamlRoot {
  readonly node: YamlNode;
  /** Where the document begins: at its separator, if it has one. */
  readonly start: number;
}

/** Line and column, both from 1. */
export interface Position {
  readonly line: number;
  readonly column: number;
}

/** The documents of a text. */
export interface YamlText {
  /** The length of the source text, which determines the step budget of a traversal. */
  readonly length: number;
  /** Roots of the documents; an empty document is a null scalar. */
  readonly roots: readonly YamlRoot[];
  position(offset: number): Position;
}

/** A traversal may take this many steps, plus one for each character of the source. */
const BASE_STEP_LIMIT = 500_000;

/** Limits the steps of a tree traversal, because aliases can expand a small input enormously. */
export class StepBudget {
  #left: number;

  constructor({ length }: Pick<YamlText, "length">) {
    this.#left = BASE_STEP_LIMIT + length;
  }

  /** Takes one step. */
  step(): void {
    if (--this.#left < 0) {
      throw new CodedError("invalidArgument", "Cannot read YAML: aliases expand to too many nodes");
    }
  }
}

/** The node for an omitted value, as in `key:`. */
export function emptyNode(offset: number): ScalarNode {
  return { kind: "scalar", offset, text: "", isPlain: true, tag: undefined };
}
