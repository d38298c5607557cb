// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Generates the reference of Soul Stack's modules, `docs/generated/modules.md`. With `--check` it
 * only reports whether the file is up to date.
 *
 * @module
 */

import { MODULE_STATES } from "../soulstack/destiny/modules/catalogue.ts";
import { COPY_STATES } from "../soulstack/destiny/modules/copy_states.ts";
import type { ModuleState, Param } from "../soulstack/destiny/modules/module_state.ts";
import { TYPE_NAMES } from "../soulstack/destiny/modules/params.ts";
import { sparseTable } from "./docs/markdown.ts";

const PAGE = "docs/generated/modules.md";
const HEAD = `# Module reference

Written by \`deno task generate:module-docs\`. [Soul Stack modules](../soul-stack/modules.md) explains dry
runs, files, programs and limits. Every result also has \`changed\`, \`failed\`, \`timed_out\` and \`skipped\`.
`;

const COLUMNS = ["parameter", "value", "default", "meaning"];

/** The parameters that the modules for files share. */
const FILE_ROWS = Object.entries<Param>(COPY_STATES["core.file.copied"]?.params ?? {})
  .filter(([name]) => ["validate", "mode", "owner", "group"].includes(name)).map(cellsOf);

function codes(words: readonly unknown[], between = ", "): string {
  return words.map((word) => `\`${Array.isArray(word) ? `[${word}]` : word}\``).join(between);
}

function cellsOf([name, param]: [string, Param]): string[] {
  const preset = param.required
    ? "required"
    : param.default === undefined
    ? ""
    : codes([param.default]);
  const value = param.enum ? codes(param.enum) : TYPE_NAMES[param.type];
  return [codes([name]), value, preset, param.description];
}

function renderState([name, state]: [string, ModuleState]): string {
  const { own, shared } = Object.groupBy(
    Object.entries(state.params).map(cellsOf),
    (row) => FILE_ROWS.some((each) => each.join() === row.join()) ? "shared" : "own",
  );
  const paragraphs = [
    `## ${name}`,
    state.description + (state.onKeeper ? " Needs `on: keeper`." : ""),
    own && sparseTable(COLUMNS, own),
    shared && `[File parameters](#file-parameters): ${shared.map(([name]) => name).join(", ")}.`,
    ...state.exclusive?.map((pair) => `${codes(pair, " and ")} exclude each other.`) ?? [],
    state.oneOf && `${codes(state.oneOf, " or ")} is required.`,
    state.result.length > 0 && `Result: ${codes(state.result)}.`,
  ];
  return `${paragraphs.filter(Boolean).join("\n\n")}\n`;
}

if (import.meta.main) {
  const path = new URL(`../${PAGE}`, import.meta.url);
  const text = [
    HEAD,
    `## File parameters\n\n${sparseTable(COLUMNS, FILE_ROWS)}\n`,
    ...[...MODULE_STATES].map(renderState),
  ].join("\n");
  if (!Deno.args.includes("--check")) await Deno.writeTextFile(path, text);
  else if (await Deno.readTextFile(path).catch(() => "") !== text) {
    console.error(`${PAGE} is stale, run "deno task generate:module-docs"`);
    Deno.exit(1);
  }
}
