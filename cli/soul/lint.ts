// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * `batuta soul-lint`: checks sources without a server. It may neither write nor reach a network.
 *
 * @module
 */

import { basename, dirname, join, relative } from "node:path";
import { Argument, Command, Option } from "commander";
import type { Finding } from "../../soulstack/destiny/finding.ts";
import { lint, MANIFESTS } from "../../soulstack/destiny/lint/lint.ts";
import { OUTPUTS } from "../../soulstack/destiny/lint/output.ts";
import { schemaOf } from "../../soulstack/destiny/lint/schema.ts";
import { FILES } from "../../soulstack/destiny/source/shapes.ts";
import { writeOutput } from "../output_write.ts";
import { usageError } from "../usage.ts";
import { collect } from "../repeated_option.ts";
import { findEntry, findRoot, readFolders, tidyPath } from "./folders.ts";

interface LintOptions {
  readonly output: keyof typeof OUTPUTS;
  readonly strict?: true;
  readonly destiny?: readonly string[];
}

const KINDS = {
  service: "a service with all its scenarios",
  scenario: "one scenario, with what its service gives it",
  destiny: "a destiny",
  manifest: "a service.yml or destiny.yml alone",
};

export function soulLintCommand(): Command {
  const command = new Command("soul-lint")
    .description("check services and destinies of Soul Stack, offline")
    .argument("[paths...]", "services, destinies, files of them, or folders above them", ["."])
    .addOption(
      new Option("-o, --output <format>", "form of the findings").choices(Object.keys(OUTPUTS))
        .default("text"),
    )
    .option("--strict", "fail on warnings too")
    .option(
      "--destiny <folder>",
      "a destiny that lies neither in nor beside its service; repeatable",
      collect,
    )
    .addHelpText("after", "\nExit codes: 0 no errors, 1 errors, 2 wrong usage.")
    .action((paths: string[], options: LintOptions) => check(paths, options));
  for (const [kind, what] of Object.entries(KINDS)) {
    command.command(`validate-${kind}`).description(`check ${what}`).argument("<path>")
      .action((path: string) => check([path], command.opts(), concernOf(kind, tidyPath(path))));
  }
  command.command("schema").description("print a JSON Schema for editors")
    .addArgument(
      new Argument("[kind]", "the kind of file; any by default").choices(Object.keys(FILES)),
    )
    .action((kind?: keyof typeof FILES) =>
      writeOutput(`${JSON.stringify(schemaOf(kind), undefined, 2)}\n`)
    );
  return command;
}

/** Makes sure that a path is of a kind, and returns which findings are about it. */
function concernOf(kind: string, path: string): (finding: Finding) => boolean {
  const root = findRoot(path) ?? path;
  const scenarioOf = (file: string) =>
    /^scenario\/([^/.]+)(?:\/|$)/.exec(relative(root, file))?.[1];
  if (kind === "scenario" && scenarioOf(path) !== undefined) {
    return ({ file }) => [undefined, scenarioOf(path)].includes(scenarioOf(file));
  }
  if (kind === "manifest" && (path === root || MANIFESTS.includes(basename(path)))) {
    return ({ file }) => dirname(file) === root && MANIFESTS.includes(basename(file));
  }
  if (findEntry(join(root, `${kind}.yml`))) return () => true;
  throw usageError(`"${path}" is no ${kind}: leave "validate-${kind}" out to check whatever it is`);
}

function check(
  paths: readonly string[],
  options: LintOptions,
  concerns = (_: Finding) => true,
): void {
  const folders = paths.map((path) => {
    const entry = findEntry(path);
    if (entry === undefined) throw usageError(`There is no "${path}"`);
    const root = findRoot(tidyPath(path));
    if (root === undefined && !entry.isDirectory) throw nothingIn(path);
    return root ?? tidyPath(path);
  });
  const destinies = options.destiny?.map(tidyPath) ?? [];
  const files = readFolders(folders, destinies);
  for (const folder of new Set(folders)) {
    if (files.keys().every((file) => relative(folder, file).startsWith(".."))) {
      throw nothingIn(folder);
    }
  }
  const findings = lint(files, destinies).findings.filter(concerns);
  const errors = findings.filter(({ severity }) => severity === "error").length;
  Deno.exitCode = errors > 0 || options.strict && findings.length > 0 ? 1 : 0;
  writeOutput(OUTPUTS[options.output](findings), () => Deno.exit());
  if (options.output === "text") {
    console.error(`files: ${files.size}, errors: ${errors}, warnings: ${findings.length - errors}`);
  }
}

function nothingIn(path: string): Error {
  return usageError(
    `There is no ${MANIFESTS.join(" or ")} in, below or above "${path}"; these names end in ".yml"`,
  );
}
