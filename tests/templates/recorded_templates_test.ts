// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

import { strictEqual } from "node:assert";
import { CodedError } from "../../lib/base/errors.ts";
import { parseTemplate } from "../../lib/lang/template/template.ts";
import type { Value } from "../../lib/lang/template/values.ts";
import { recordingTest } from "../../lib/base/testing_recordings.ts";

interface Case {
  readonly name: string;
  readonly template: string;
  readonly output?: string;
  readonly error?: string;
}

/** Converts whole numbers to ints: JSON does not distinguish them from floats, but Go does. */
function withInts(value: unknown): Value {
  if (Array.isArray(value)) return value.map(withInts);
  if (typeof value === "number" && Number.isInteger(value)) return BigInt(value);
  if (typeof value !== "object" || value === null) return value as Value;
  return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, withInts(each)]));
}

function outcome(template: string, data: Value): string {
  try {
    return `output ${parseTemplate({ name: "t", text: template }).fill(data)}`;
  } catch (error) {
    if (!(error instanceof CodedError)) throw error;
    return `error ${error.details["phase"]}`;
  }
}

/** The recording was made without these Sprig functions. The outputs are those of Sprig. */
const WITH_SPRIG: Readonly<Record<string, string>> = {
  '{{ dict "a" 1 }}': "map[a:1]",
  "{{ list 1 2 }}": "[1 2]",
  '{{ indent 2 "a" }}': "  a",
};

recordingTest("S48: templates do what Go's did", "facts/soul-stack", ({ read }) => {
  const { data, cases }: { data: unknown; cases: Case[] } = JSON.parse(read("template-cases.json"));
  const root = withInts(data);
  for (const { name, template, output = WITH_SPRIG[template], error } of cases) {
    const expected = output === undefined ? `error ${error}` : `output ${output}`;
    strictEqual(outcome(template, root), expected, `${name}: ${template}`);
  }
});
