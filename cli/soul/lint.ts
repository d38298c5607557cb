// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Defines `batuta soul-lint`, which checks the source files of services and destinies offline. The
 * command has no permission to write files or use the network.
 *
 * @module
 */

import { basename, dirname, join, relative } from "node:path";
import { Argument, Command, Option } from "commander";
import { NEEDS_ACTION } from "../../soulstack/destiny/source/ansible_calls.ts";
import type { Finding } from "../../soulstack/destiny/finding.ts";
import { lint } from "../../soulstack/destiny/lint/lint.ts";
import { OUTPUTS } from "../../soulstack/destiny/lint/output.ts";
import { schemaOf } from "../../soulstack/destiny/lint/schema.ts";
import { FILES } from "../../soulstack/destiny/source/shapes.ts";
import { MANIFESTS } from "../../soulstack/destiny/source/static_files.ts";
import { writeOutput } from "../output_write.ts";
import { usageError } from "../usage.ts";
import { collect } from "../repeated_option.ts";
import { findEntry, findRoot, readFolders, tidyPath } from "./folders.ts";

interface LintOptions {
  readonly output: keyof typeof OUTPUTS;
  readonly strict?: true;
  readonly upgrade?: true;
  readonly destiny?: readonly string[];
}

const KINDS = {
  service: "a service with all its scenarios",
  scenario: "one scenario, in the context of its service",
  destiny: "a destiny",
  manifest: "a service.yml or destiny.yml alone",
};

export function soulLintCommand(): Command {
  const command = new Command("soul-lint")
    .description("check services and destinies of Soul Stack, offline")
    .argument(
      "[paths...]",
      "service or destiny (task list) folders, their files, or parent folders",
      ["."],
    )
    .addOption(
      new Option("-o, --output <format>", "output format").choices(Object.keys(OUTPUTS))
        .default("text"),
    )
    .option("--strict", "fail on warnings too")
    .option("--upgrade", "also list the tasks whose meaning has changed since 0.6.0")
    .option(
      "--destiny <folder>",
      "folder of a destiny (task list) that is not in or next to the service folder; repeatable",
      collect,
    )
    .addHelpText("after", "\nExit codes: 0 no errors, 1 errors, 2 wrong usage.")
    .action((paths: string[], options: LintOptions) => check(paths, options));
  for (const [kind, what] of Object.entries(KINDS)) {
    command.command(`validate-${kind}`).description(`check ${what}`).argument("<path>")
      .action((path: string) =>
        check([path], command.opts(), createFindingFilter(kind, tidyPath(path)))
      );
  }
  command.command("schema").description(
    "print a JSON Schema of Soul Stack's YAML files, for editors",
  )
    .addArgument(
      new Argument("[kind]", "kind of source file; default: all kinds").choices(Object.keys(FILES)),
    )
    .action((kind?: keyof typeof FILES) =>
      writeOutput(`${JSON.stringify(schemaOf(kind), undefined, 2)}\n`)
    );
  return command;
}

/** Checks that the path is of the given kind, and returns a filter for the findings about it. */
function createFindingFilter(kind: string, path: string): (finding: Finding) => boolean {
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
  throw usageError(
    `"${path}" is not a ${kind}: omit "validate-${kind}" to detect the kind automatically (service, scenario, destiny or manifest)`,
  );
}

function check(
  paths: readonly string[],
  options: LintOptions,
  concerns = (_: Finding) => true,
): void {
  const folders = paths.map((path) => {
    const entry = findEntry(path);
    if (entry === undefined) throw usageError(`The path "${path}" does not exist`);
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
  const { findings: usual, listChanges } = lint(files, destinies);
  const findings = [...usual, ...options.upgrade ? listChanges() : []].filter(concerns).map((
    finding,
  ): Finding => finding.code === NEEDS_ACTION ? { ...finding, severity: "error" } : finding);
  const errors = findings.filter(({ severity }) => severity === "error").length;
  Deno.exitCode = errors > 0 || options.strict && findings.length > 0 ? 1 : 0;
  writeOutput(OUTPUTS[options.output](findings), () => Deno.exit());
  if (options.output === "text") {
    console.error(`files: ${files.size}, errors: ${errors}, warnings: ${findings.length - errors}`);
  }
}

function nothingIn(path: string): Error {
  return usageError(
    `There is no ${
      MANIFESTS.join(" or ")
    } in, below or above "${path}"; the file extension must be ".yml"`,
  );
}
