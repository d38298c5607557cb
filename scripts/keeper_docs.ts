// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Generates the Keeper's API and configuration references in `docs/generated/`. With `--check` it
 * only reports whether they are up to date. It also fails if a requirement has no test.
 *
 * @module
 */

import { join } from "node:path";
import type { Schema } from "../lib/lang/config/schema.ts";
import { describeOpenApi, describeOperations } from "../soulstack/keeper/api/description.ts";
import { KEEPER_DOCUMENT } from "../soulstack/keeper/config/config.ts";
import { SOUL_DOCUMENT } from "../soulstack/soul/daemon/config.ts";
import { traceRequirements } from "./soul_requirements.ts";
import { listFiles, readFiles, ROOT } from "./tree.ts";

function describeKeys(file: string, schema: Schema<unknown>): string {
  const rows = schema.describe("").map(({ path, syntax, fallback, doc }) =>
    `| \`${path}\` | ${syntax} | ${fallback} | ${doc} |\n`
  );
  return `\n## ${file}\n\n| key | form | default | meaning |\n|---|---|---|---|\n${rows.join("")}`;
}

if (import.meta.main) {
  const faults = traceRequirements(
    readFiles(listFiles(ROOT).filter((file) => file.endsWith("_test.ts")), ROOT),
  );
  const pages = {
    "keeper-api.md": describeOperations(),
    // One line per API path, so that a diff shows which path changed.
    "keeper-openapi.json": `${
      JSON.stringify(describeOpenApi()).replace(/"(?:\/v1\/[^"]*|components)":/g, "\n$&")
    }\n`,
    "keeper-config.md":
      "# Configuration of Keeper and agent\n\nUnknown keys are refused. A reference is `vault:MOUNT/PATH` or `vault:MOUNT/PATH#FIELD`.\n" +
      describeKeys("keeper.yml", KEEPER_DOCUMENT) + describeKeys("soul.yml", SOUL_DOCUMENT),
  };
  for (const [name, page] of Object.entries(pages)) {
    const path = join(ROOT, "docs/generated", name);
    if (!Deno.args.includes("--check")) await Deno.writeTextFile(path, page);
    else if (await Deno.readTextFile(path).catch(() => "") !== page) {
      faults.push(`docs/generated/${name} is stale`);
    }
  }
  for (const fault of faults) console.error(fault);
  Deno.exit(faults.length === 0 ? 0 : 1);
}
