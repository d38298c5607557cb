// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses the folder of a destiny (a reusable task list for one host): its manifest, variables and
 * tasks.
 *
 * @module
 */

import { join } from "node:path/posix";
import type { Node } from "../document/node.ts";
import { soulprintWith } from "../expression/names.ts";
import { startOf } from "../finding.ts";
import { NamedTypes, readContract } from "../input/contract.ts";
import { describeInputFields } from "../input/field.ts";
import { Registers, resultWith } from "./registers.ts";
import { FILES } from "./shapes.ts";
import type { Sources } from "./sources.ts";
import type { Destiny } from "./task.ts";
import { readCustomModules } from "./plugins.ts";
import { readTasks } from "./tasks.ts";
import { checkChoices, checkRemainingFiles } from "./unused.ts";
import { readVars } from "./vars.ts";

/** Parses a destiny. The result can be run only if `sources.findings` has no error. */
export function readDestiny(sources: Sources, folder: string): Destiny | undefined {
  const { findings } = sources;
  const file = join(folder, "destiny.yml");
  const node = sources.need(file, FILES.destiny);
  const types = readTypes(sources, folder);
  const input = readContract(node?.get("input")?.entries, types, findings);
  const output = readContract(node?.get("output")?.entries, types, findings);
  const seen = { tasks: 0, reads: [], outputs: new Set<string>() };
  // An unreadable manifest is reported once, not again for each use of its input.
  const ofInput = node === undefined ? {} : describeInputFields(input);
  const { vars, known } = readVars(sources, join(folder, "vars.yml"), ofInput, seen.reads);
  const registers = new Registers(findings);
  const tasks = readTasks(
    sources.need(join(folder, "tasks/main.yml"), FILES.tasks, startOf(file)),
    { input: ofInput, vars: known, register: registers.own, soulprint: soulprintWith("self") },
    {
      sources,
      output,
      vars,
      registers,
      seen,
      includeFolders: [join(folder, "tasks")],
      templateFolders: [folder],
      manifest: node,
      customModules: readCustomModules(node?.get("required_modules")?.items, node, findings),
    },
  );
  for (const [name, { isRequired, place }] of output) {
    if (isRequired && !seen.outputs.has(name)) {
      findings.error(
        place,
        "missing_required_field",
        `No task fills "${name}": add it to the "output" of one`,
      );
    }
    if (resultWith([]).keys?.get(name)) {
      findings.error(
        place,
        "input_param_name_invalid",
        `"${name}" is a built-in field of every task result: choose another name`,
      );
    }
  }
  checkChoices(input, seen.reads, findings);
  for (const name of ["tasks", "templates"]) checkRemainingFiles(sources, join(folder, name));
  return node &&
    {
      name: node.get("name")?.text ?? "",
      place: node.get("input")?.keyPlace ?? node.place,
      input,
      output,
      vars,
      tasks,
      vaultScope: readVaultScope(node),
    };
}

/** Returns the `vault_scope` of a manifest. */
export function readVaultScope(manifest: Node): string[] | undefined {
  return manifest.get("vault_scope")?.items.map(({ written }) => written);
}

/** Parses the `types.yml` of a folder. */
export function readTypes(sources: Sources, folder: string): NamedTypes {
  return new NamedTypes(
    sources.find(join(folder, "types.yml"), FILES.types)?.get("types"),
    sources.findings,
  );
}
