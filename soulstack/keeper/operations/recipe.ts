// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates the request fields that define the recipe of a voyage or a cadence. @module */

import * as z from "zod";
import { AMOUNT, COVENS, MODULE_NAME, NAME, setOf, SIDS, TAGS, TEXT } from "./fields.ts";
import { problem } from "../problem.ts";
import {
  DEFAULT_CONCURRENCY,
  type Kind,
  KINDS,
  MAX_TARGETS,
  type Recipe,
  targetsHosts,
} from "../voyages/recipe.ts";

export const KIND = z.enum(KINDS);

export const RECIPE = z.object({
  kind: KIND,
  module: MODULE_NAME.optional(),
  destiny: TEXT.trim().max(320).regex(/^[a-z][a-z0-9-]*@./, 'must be "name@ref"').optional(),
  scenario_name: TEXT.max(100).optional(),
  target: z.strictObject({
    all: z.boolean(),
    sids: SIDS,
    incarnations: setOf(NAME, MAX_TARGETS),
    service: NAME,
    coven: COVENS,
  }).partial().describe("Selects the hosts or incarnations that match all given conditions."),
  dry_run: z.boolean().optional(),
  timeout_seconds: z.int().min(1).max(86_400).optional().describe("Of a command; default 300."),
  tags: TAGS,
  skip_tags: TAGS,
  require_alive: z.boolean().optional().describe("Skips offline hosts instead of failing."),
  batch: AMOUNT.optional().describe("A batch starts when the previous batch has ended."),
  max_failures: AMOUNT.optional().describe(
    "Starts no more targets once this many have failed. With batches, the default is 1.",
  ),
  concurrency: z.int().min(1).max(500).optional().describe(`Default ${DEFAULT_CONCURRENCY}.`),
  inter_batch_interval_ms: z.int().min(0).max(86_400_000).optional(),
});

/** Other ways to write `batch` and `max_failures`. */
export const ALIASES = z.object({
  batch_size: z.int().min(1).max(999_999),
  batch_percent: z.int().min(1).max(100),
  batch_mode: z.enum(["barrier", "window"]).describe('"window" means no batches.'),
  fail_threshold: z.int().min(1).max(999_999),
  on_failure: z.enum(["abort", "continue"]).describe("Means a max_failures of 1, or of 100%."),
}).partial();

type Amounts = Partial<Record<"batch" | "max_failures", string | null | undefined>>;

function refuse(path: string, message: string): never {
  throw problem("validation-failed", "The request is not valid", [{ path, message }]);
}

/** Replaces the aliases with `batch` and `max_failures`. `null` stands for "none". */
export function resolveAliases<T extends Amounts & z.output<typeof ALIASES>>(given: T) {
  const { batch_size, batch_percent, batch_mode, fail_threshold, on_failure, ...rest } = given;
  const oneOf = (name: string, ...values: (string | null | undefined)[]) => {
    const set = values.filter((value) => value !== undefined);
    if (set.length > 1) refuse(name, "is given in more than one way: keep only this field");
    return set[0];
  };
  const batch = oneOf(
    "batch",
    rest.batch,
    batch_size?.toString(),
    batch_percent === undefined ? undefined : `${batch_percent}%`,
    batch_mode === "window" ? null : undefined,
  );
  const limit = oneOf("max_failures", rest.max_failures, fail_threshold?.toString());
  const implied = on_failure && (on_failure === "abort" ? "1" : "100%");
  return { ...rest, batch, max_failures: limit === undefined ? implied : limit };
}

const NEEDS = { command: "module", push: "destiny", scenario: "scenario_name" } as const;

/** The fields that only some kinds take. */
const TAKES: Readonly<Record<Kind, readonly string[]>> = {
  command: ["module", "timeout_seconds", "require_alive", "sids"],
  push: ["destiny", "tags", "skip_tags", "require_alive", "sids"],
  scenario: ["scenario_name", "tags", "skip_tags", "require_alive", "incarnations", "service"],
  drift: ["incarnations", "service"],
};

/** Builds a recipe from request fields, and checks that they fit its kind. `null` is absent. */
export function toRecipe(fields: object): Recipe {
  const recipe = RECIPE.parse(
    Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== null)),
  );
  const { kind, target } = recipe;
  if (kind !== "drift" && !recipe[NEEDS[kind]]) {
    refuse(NEEDS[kind], `is required for the kind ${kind}`);
  }
  for (const [name, value] of Object.entries({ ...recipe, ...target })) {
    const isSpecial = Object.values(TAKES).some((names) => names.includes(name));
    if (value && isSpecial && !TAKES[kind].includes(name)) {
      refuse(name in target ? `target.${name}` : name, `cannot be used with the kind ${kind}`);
    }
  }
  if (!Object.values(target).some((value) => Array.isArray(value) ? value.length > 0 : value)) {
    const names = targetsHosts(kind) ? "sids" : "incarnations, service";
    refuse("target", `must have one of ${names}, coven, all`);
  }
  return recipe;
}
