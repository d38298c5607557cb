// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { parseAllDocuments } from "yaml";
import { SEED } from "../../lib/base/testing_seed.ts";
import { CodedError } from "../../lib/base/errors.ts";
import type { YamlNode } from "../../lib/lang/yaml/node.ts";
import { parseConfigText } from "./config_text.ts";
import { goldenFiles, goldenFolders, goldenTest, readGolden } from "./testing.ts";

function values(node: YamlNode): unknown {
  if (node.kind === "scalar") return node.text;
  if (node.kind === "seq") return node.items.map(values);
  return Object.fromEntries(node.entries.map(({ key, value }) => [key, values(value)]));
}

/** Parses a text with an independent YAML library; `undefined` if that reports an error. */
function readOther(text: string): unknown {
  const parsed = parseAllDocuments(text, { schema: "failsafe", prettyErrors: false });
  const documents = Array.isArray(parsed) ? parsed : [];
  if (documents.some(({ errors }) => errors.length > 0)) return undefined;
  return documents.map((document) => withoutNull(document.toJS()));
}

/** Replaces null with the empty string, which is how our YAML nodes represent it. */
function withoutNull(value: unknown): unknown {
  if (value === null) return "";
  if (Array.isArray(value)) return value.map(withoutNull);
  if (typeof value !== "object") return value;
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, withoutNull(item)]));
}

function readOurs(text: string): unknown {
  try {
    return parseConfigText(text).roots.map(({ node }) => values(node));
  } catch (error) {
    if (error instanceof CodedError) return undefined;
    throw error;
  }
}

const PIECES = [" ", "\n", "- ", ": ", " #", "[]", "{", "}", ",", "---\n", "x", "\n  ", "&a "];

function randomNumbers(seed: number): () => number {
  let state = seed >>> 0;
  return () => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return state / 2 ** 32;
  };
}

goldenTest("parseConfigText() agrees with another parser on intact and corrupt files", () => {
  const seed = SEED;
  const random = randomNumbers(seed);
  const texts = goldenFolders("talos/types").flatMap((folder) =>
    goldenFiles(`talos/types/${folder}/`).map((file) => readGolden(`talos/types/${folder}/${file}`))
  );
  for (const text of texts) assert.deepEqual(readOurs(text), readOther(text), text);
  for (let round = 0; round < 1000; round++) {
    const text = texts[Math.floor(random() * texts.length)] ?? "";
    const at = Math.floor(random() * text.length);
    const damaged = text.slice(0, at) + PIECES[Math.floor(random() * PIECES.length)] +
      text.slice(at);
    const ours = readOurs(damaged);
    // Each parser rejects some texts that the other accepts. If both accept, they must agree.
    const other = ours === undefined ? undefined : readOther(damaged);
    if (other === undefined) continue;
    assert.deepEqual(ours, other, `BATUTA_SEED=${seed}: ${JSON.stringify(damaged)}`);
  }
});
