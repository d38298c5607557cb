// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses the input values and secrets that an operator passes on the command line or in files.
 * Error messages never quote these values.
 *
 * @module
 */

import { formatError } from "../../lib/base/errors.ts";
import { isMap, type Value, type ValueMap } from "../../lib/lang/template/values.ts";
import { type Node, parseDocument } from "../../soulstack/destiny/document/node.ts";
import { listOctalLiterals } from "../../soulstack/destiny/document/octal_literals.ts";
import { sourceError } from "../../soulstack/destiny/finding.ts";
import { describeNumericMode, MODE_KEY } from "../../soulstack/destiny/modules/numeric_mode.ts";
import { Secrets } from "../../soulstack/destiny/secrets.ts";
import { fieldOf, mapOf, mergeDeeply } from "../../soulstack/destiny/value.ts";
import { readText } from "../input_file.ts";
import { usageError } from "../usage.ts";

/** Reads a YAML or JSON file that contains a map. Returns `undefined` for an empty file. */
export function readMapFile(path: string | undefined): Node | undefined {
  if (path === undefined) return undefined;
  let text: string;
  try {
    text = readText(path);
  } catch (error) {
    throw usageError(formatError(error));
  }
  const node = parseDocument(path, text);
  if (node === undefined || isMap(node.value)) return node;
  throw usageError(`"${path}" must contain a map in YAML or JSON, such as "name: value"`);
}

/** Returns the value of a document. Refuses a mode whose leading zero no later step could see. */
export function checkedValueOf(document: Node | undefined, name = ""): Value | undefined {
  for (const { key, node, losesZero } of document ? listOctalLiterals(document, name) : []) {
    if (losesZero && MODE_KEY.test(key)) {
      throw sourceError(node.place, "mode_not_a_string", describeNumericMode(key));
    }
  }
  return document?.value;
}

/** Uses a file as the secret store. A numeric password keeps its exact text. */
export function readSecrets(file: string | undefined): Secrets {
  const store = readMapFile(file);
  const written = (node: Node): Value => typeof node.value === "object" ? node.value : node.written;
  return new Secrets((path) => {
    const node = store?.get(path);
    if (node === undefined || !isMap(node.value)) return node && written(node);
    return Object.fromEntries([...node.entries].map(([field, each]) => [field, written(each)]));
  });
}

/** The part of an input field's schema that is needed to parse a command-line value. */
export interface Typed {
  readonly type: string;
  readonly items?: Typed | undefined;
}

/**
 * Merges the input files and then each `--input`. A later value of a field replaces an earlier one.
 * The fields in `resets`, which may be paths such as `db.port`, become null.
 */
export function readInput(
  contract: ReadonlyMap<string, Typed>,
  files: readonly string[],
  words: readonly string[],
  resets: readonly string[] = [],
): ValueMap {
  const fromFiles = files.map((file) => mapOf(checkedValueOf(readMapFile(file))));
  const fromWords = words.map((word, index): ValueMap => {
    if (word.trimStart().startsWith("{")) {
      return mapOf(checkedValueOf(parseDocument("--input", word)));
    }
    const [, name, text] = /^\s*([\w.-]+)\s*=(.*)$/s.exec(word) ?? [];
    if (name !== undefined && text !== undefined) {
      return { [name]: typed(text, contract.get(name), name) };
    }
    throw usageError(
      `--input option number ${
        index + 1
      } must be NAME=VALUE or a JSON object; a file is given by --input-file`,
    );
  });
  const given: ValueMap = Object.fromEntries([...fromFiles, ...fromWords].flatMap(Object.entries));
  return resets.flatMap((list) => list.split(/[\s,]+/)).filter(Boolean).reduce((input, path) => {
    const keys = path.split(".");
    if ((keys.reduce<Value | undefined>(fieldOf, input) ?? null) !== null) {
      throw usageError(`The input "${path}" is both given and reset: leave out one of them`);
    }
    return mergeDeeply(input, mapOf(keys.reduceRight<Value>((at, key) => ({ [key]: at }), null)));
  }, given);
}

/** Parses a value by its field's type: `1.10` stays text for a string and is 1.1 for a number. */
function typed(text: string, field: Typed | undefined, name: string): Value {
  if (field === undefined || field.type === "string") return text;
  if (field.type === "array" && !text.trimStart().startsWith("[")) {
    return text.split(",").map((item) => item.trim()).filter(Boolean).map((item) =>
      typed(item, field.items, name)
    );
  }
  return checkedValueOf(parseDocument(`--input ${name}`, text), name) ?? (text.trim() || null);
}
