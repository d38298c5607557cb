// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the test cases below a folder, and runs each against its service or destiny. @module */

import { basename, dirname, join, relative, resolve } from "node:path";
import { formatError } from "../../lib/base/errors.ts";
import { MIGRATION_CASE, readCase, RENDER_CASE } from "../../soulstack/destiny/cases/case_file.ts";
import { checkMigrationCase, checkRenderCase } from "../../soulstack/destiny/cases/check_case.ts";
import type { Subject } from "../../soulstack/destiny/cases/render_case.ts";
import {
  type Finding,
  findingsOf,
  SourceError,
  sourceError,
  startOf,
} from "../../soulstack/destiny/finding.ts";
import { lint, type Linted } from "../../soulstack/destiny/lint/lint.ts";
import { listDependencies } from "../../soulstack/destiny/source/definition.ts";
import { Sources } from "../../soulstack/destiny/source/sources.ts";
import type { Task } from "../../soulstack/destiny/source/task.ts";
import { readText } from "../input_file.ts";
import { findEntry, findRoot, readFolders, tidyPath } from "./folders.ts";

const RENDER_PATH = /\/tests\/[^/]+\/case\.ya?ml$/;
const MIGRATION_PATH = /\/migrations\/(\d+)_to_\d+\/tests\/[^/]+\.ya?ml$/;

/** Returns the case files at or below a path, sorted. Links to folders are not followed. */
export function findCases(path: string): string[] {
  if (!findEntry(path)?.isDirectory) {
    return [RENDER_PATH, MIGRATION_PATH].some((form) => form.test(resolve(path))) ? [path] : [];
  }
  return [...Deno.readDirSync(path)].filter(({ name, isSymlink }) =>
    !/^(\.|node_modules$)/.test(name) && !(isSymlink && findEntry(join(path, name))?.isDirectory)
  ).map(({ name }) => name).sort().flatMap((name) => findCases(join(path, name)));
}

function readSource(file: string): string {
  try {
    return readText(file);
  } catch (error) {
    throw sourceError(startOf(file), "io_error", formatError(error));
  }
}

function appliedIn(tasks: readonly Task[]): string[] {
  return tasks.flatMap(({ action }) =>
    action.kind === "block" ? appliedIn(action.tasks) : action.kind === "apply" ? action.name : []
  );
}

/** Throws the lint errors, except those in other scenarios and in destinies that are not applied. */
function requireValid({ findings, services, destinies }: Linted, root: string, name = ""): void {
  const scenarios = services.get(root)?.scenarios;
  const applied = appliedIn(scenarios?.get(name)?.tasks ?? []);
  const unrelated = [
    ...[...scenarios?.keys() ?? []].filter((each) => each !== name)
      .map((each) => join(root, "scenario", each)),
    ...[...destinies].filter(([folder, destiny]) =>
      folder !== root && destiny !== undefined && !applied.includes(destiny.name)
    ).map(([folder]) => folder),
  ];
  const errors = findings.filter(({ severity, file }) =>
    severity === "error" && !unrelated.some((folder) => file.startsWith(`${folder}/`))
  );
  if (errors.length > 0) throw new SourceError(errors);
}

/** Runs test cases. Each service or destiny is read once. */
export class CaseRunner {
  readonly #linted = new Map<string, Linted>();

  /** `destinies` lists the folders of destinies that take precedence. */
  constructor(readonly destinies: readonly string[]) {}

  /** Returns the errors and warnings of a case. */
  run(file: string): readonly Finding[] {
    try {
      const [, from] = MIGRATION_PATH.exec(resolve(file)) ?? [];
      const node = readCase(file, readSource(file), from ? MIGRATION_CASE : RENDER_CASE);
      const root = findRoot(dirname(file)) ?? refuse(file, "service.yml or destiny.yml");
      const linted = this.#lint(root, node.get("fixtures")?.get("default_destiny_source")?.text);
      if (from === undefined) return checkRenderCase(node, () => subjectOf(linted, root, file));
      requireValid(linted, root);
      const steps = linted.services.get(root)?.migrations.get(Number(from));
      return checkMigrationCase(node, steps ?? refuse(file, `migration from version ${from}`));
    } catch (error) {
      return findingsOf(error);
    }
  }

  #lint(root: string, source: string | undefined): Linted {
    const key = JSON.stringify([root, source]);
    let linted = this.#linted.get(key);
    if (linted === undefined) {
      const preferred = [...this.destinies, ...source ? destiniesAt(root, source) : []];
      this.#linted.set(key, linted = lint(readFolders([root], preferred), preferred));
    }
    return linted;
  }
}

function refuse(file: string, missing: string): never {
  throw sourceError(startOf(file), "io_error", `There is no ${missing} for this case`);
}

/** Returns the existing folders that `default_destiny_source` names for a service's destinies. */
function destiniesAt(root: string, source: string): string[] {
  const manifest = join(root, "service.yml");
  if (findEntry(manifest) === undefined) return [];
  return listDependencies(new Sources(new Map([[manifest, readSource(manifest)]])), root)
    .map(({ name }) => source.slice("file://".length).replaceAll("{name}", name))
    .map((folder) => tidyPath(folder.startsWith("/") ? folder : join(root, folder)))
    .filter((folder) => findEntry(join(folder, "destiny.yml")));
}

function subjectOf(linted: Linted, root: string, file: string): Subject {
  const folder = resolve(file, "../../..");
  requireValid(linted, root, basename(folder));
  const service = linted.services.get(root);
  const scenario = service?.scenarios.get(relative(join(root, "scenario"), folder));
  if (service && scenario) return { service, scenario };
  return linted.destinies.get(root) ?? refuse(file, "scenario");
}
