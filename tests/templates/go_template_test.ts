// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Renders random templates with Go's own engine and with ours: the texts, or the kinds of error, are
 * equal. `BATUTA_SEED` repeats the run whose seed a failure names.
 */

import { deepStrictEqual, strictEqual } from "node:assert";
import { SEED } from "../../lib/base/testing_seed.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { parseTemplate } from "../../lib/lang/template/template.ts";
import type { Value } from "../../lib/lang/template/values.ts";
import { Chance } from "../simulation/chance.ts";
import { askGoProgram, buildGoProgram } from "../support/go_program.ts";
import { DATA, TemplateWriter } from "./random_go_template.ts";
import { SPRIG_CALLS } from "./sprig_calls.ts";

const COUNT = 4_000;

interface Answer {
  readonly output?: string;
  readonly error?: string;
  readonly reason?: string;
}

/** Converts integral numbers to ints, as the Go program does. */
function withInts(value: unknown): Value {
  if (Array.isArray(value)) return value.map(withInts);
  if (typeof value === "number" && Number.isInteger(value)) return BigInt(value);
  if (typeof value !== "object" || value === null) return value as Value;
  return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, withInts(each)]));
}

function fill(template: string, data: Value): Answer {
  try {
    return { output: parseTemplate({ name: "t", text: template }).fill(data) };
  } catch (error) {
    if (!(error instanceof CodedError)) throw error;
    return { error: String(error.details["phase"]) };
  }
}

/**
 * An intended difference: Go's "slice" refuses numbers from the data as bounds; ours accepts them.
 */
function isMeant(theirs: Answer): boolean {
  return theirs.reason?.includes("cannot index slice/array with type interface {}") ?? false;
}

const { program, reason } = await buildGoProgram("template");

Deno.test({
  name: `parseTemplate() gives what Go's text/template gives${
    program === undefined ? ` (skipped: ${reason})` : ""
  }`,
  ignore: program === undefined,
  fn: async () => {
    if (program === undefined) return;
    const writer = new TemplateWriter(new Chance(SEED));
    const templates = [...SPRIG_CALLS, ...Array.from({ length: COUNT }, () => writer.write())];
    const answers = await askGoProgram<Answer>(
      program,
      templates.map((template) => ({ template, data: DATA })),
    );
    strictEqual(answers.length, templates.length);
    const data = withInts(DATA);
    for (const [index, template] of templates.entries()) {
      const theirs = answers[index] ?? {};
      const ours = fill(template, data);
      if (isMeant(theirs)) continue;
      const expected = theirs.error === undefined
        ? { output: theirs.output }
        : { error: theirs.error };
      deepStrictEqual(ours, expected, `${template}\nBATUTA_SEED=${SEED}: ${theirs.reason ?? ""}`);
    }
  },
});
