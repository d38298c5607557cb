// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Writes the pages of `docs/reference/` that are generated from the code, the JSON Schemas in
 * `docs/generated/`, and the types of the TypeScript client. With the page `limits`, it also
 * updates the values in the sentences of other pages.
 *
 * Usage: `generate_docs.ts [--check] [PAGE…]`. With `--check`, it writes nothing and fails if a
 * page is out of date. `deno task generate:docs` also runs the generators of `docs/generated/`.
 *
 * @module
 */

import { join } from "node:path";
import { parseArgs } from "node:util";
import { renderSchema, SCHEMA_NAMES } from "../cli/schema.ts";
import { type Finding, reportFindings, ROOT } from "./tree.ts";

/** The renderer of each page. A renderer loads only when its page is requested. */
const PAGES: Readonly<Record<string, () => Promise<string>>> = {
  annotations: async () => (await import("./docs/annotations.ts")).renderAnnotations(),
  "api-types": async () => (await import("./docs/api_types.ts")).renderApiTypes(),
  benchmarks: async () => (await import("./docs/benchmarks.ts")).renderBenchmarks(),
  cli: async () => (await import("./docs/cli.ts")).renderCli(),
  configuration: async () => (await import("./docs/configuration.ts")).renderConfiguration(),
  guards: async () => (await import("./docs/guards.ts")).renderGuards(),
  limits: async () => (await import("./docs/limits.ts")).renderLimits(),
  metrics: async () => (await import("./docs/metrics.ts")).renderMetrics(),
  "reason-codes": async () => (await import("./docs/reason_codes.ts")).renderReasonCodes(),
  resources: async () => (await import("./docs/resources.ts")).renderResources(),
  ...Object.fromEntries(
    SCHEMA_NAMES.map((name) => [`${name}.schema.json`, () => renderSchema(name)]),
  ),
};

const OUT_OF_DATE = 'is out of date: run "deno task generate:docs"';

function fileOf(name: string): string {
  if (name === "api-types") return "client/gen/api.d.ts";
  return name.endsWith(".json") ? `docs/generated/${name}` : `docs/reference/${name}.md`;
}

/** Writes the named pages, or with `check` returns those that are out of date. */
export async function generatePages(names: readonly string[], check: boolean): Promise<Finding[]> {
  const findings: Finding[] = [];
  for (const name of names) {
    const file = fileOf(name);
    const text = await PAGES[name]?.();
    if (text === undefined) {
      findings.push({ file, message: `is not generated: use ${Object.keys(PAGES).join(", ")}` });
    } else if (!check) await Deno.writeTextFile(join(ROOT, file), text);
    else if (await Deno.readTextFile(join(ROOT, file)).catch(() => "") !== text) {
      findings.push({ file, message: OUT_OF_DATE });
    }
  }
  if (names.includes("limits")) {
    for (const [file, text] of (await import("./docs/inline_limits.ts")).renderInlineLimits()) {
      if (check) findings.push({ file, message: OUT_OF_DATE });
      else await Deno.writeTextFile(join(ROOT, file), text);
    }
  }
  return findings;
}

if (import.meta.main) {
  const { values, positionals } = parseArgs({
    args: Deno.args,
    options: { check: { type: "boolean", default: false } },
    allowPositionals: true,
  });
  const names = positionals.length > 0 ? positionals : Object.keys(PAGES);
  Deno.exit(reportFindings("reference", await generatePages(names, values.check)));
}
