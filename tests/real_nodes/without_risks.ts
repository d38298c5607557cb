// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs `batuta` without the risk check of configurations, for which the product has no switch. @module */

import { fromSources, type Program } from "../support/program.ts";

const CONFIG = new URL("../../deno.json", import.meta.url);
const RISK_CHECK = import.meta.resolve("../../controllers/safety/config_risk/config_risks.ts");

/** Writes an import map that replaces the check with one that finds nothing. */
export async function withoutRiskCheck(folder: string): Promise<Program> {
  const stub = "data:text/javascript,export const findConfigRisks = () => [];";
  const config: { imports: Record<string, string> } = JSON.parse(await Deno.readTextFile(CONFIG));
  // Unlike deno.json, an import map needs a second entry for the files in a package.
  const packages = Object.entries(config.imports).flatMap(([name, target]) => [
    [name, target],
    [`${name}/`, `${target.replace(":", ":/")}/`],
  ]);
  const imports = { ...Object.fromEntries(packages), [RISK_CHECK]: stub };
  await Deno.writeTextFile(`${folder}/imports.json`, JSON.stringify({ imports }));
  return fromSources(`--import-map=${folder}/imports.json`);
}
