// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses and checks every service and destiny in a set of files. Runs use the same parser, so a run
 * executes exactly the definitions that the linter accepted.
 *
 * @module
 */

import { basename, dirname, join, relative } from "node:path/posix";
import { type Finding, showInvisible } from "../finding.ts";
import { readDefinition, type ServiceDefinition } from "../source/definition.ts";
import { readDestiny } from "../source/destiny.ts";
import { type Files, Sources } from "../source/sources.ts";
import { MANIFESTS, StaticFile } from "../source/static_files.ts";
import type { Destiny } from "../source/task.ts";
import { listChangedDefaults } from "./changed_defaults.ts";

/** The findings, and the parsed services and destinies by folder. */
export interface Linted {
  readonly findings: readonly Finding[];
  /** Returns warnings about what has changed its meaning since 0.6.0. */
  readonly listChanges: () => Finding[];
  readonly services: ReadonlyMap<string, ServiceDefinition | undefined>;
  readonly destinies: ReadonlyMap<string, Destiny | undefined>;
}

/** Subfolders that never contain a manifest: `tasks/service.yml` is a list of tasks. */
const PARTS = ["tasks", "scenario", "essence", "templates"];

/** Whether a folder is the root of a service or a destiny. */
export function isRoot(folder: string, hasFile: (path: string) => boolean): boolean {
  const hasManifest = (path: string) => MANIFESTS.some((name) => hasFile(join(path, name)));
  for (let path = folder; dirname(path) !== path; path = dirname(path)) {
    if (PARTS.includes(basename(path)) && hasManifest(dirname(path))) return false;
  }
  return hasManifest(folder);
}

/**
 * Parses and checks all files. If several destinies have the same name, a service uses the destiny
 * in a `preferred` folder, or else the nearest.
 */
export function lint(files: Files, preferred: readonly string[] = []): Linted {
  const sources = new Sources(files);
  const foldersWith = (name: string) =>
    [...files.keys()].filter((file) =>
      basename(file) === name && !(files.get(file) instanceof StaticFile)
    ).map(dirname).filter((folder) => isRoot(folder, (path) => files.has(path))).sort();
  const destinies = new Map(
    foldersWith("destiny.yml").map((folder) => [folder, readDestiny(sources, folder)]),
  );
  const byName = Map.groupBy(destinies, ([, destiny]) => destiny?.name);
  const services = new Map(
    foldersWith("service.yml").map((folder) => {
      const distance = (to: string) =>
        preferred.includes(to) ? 0 : relative(`/${folder}`, `/${to}`).split("../").length;
      const findDestiny = (name: string) =>
        byName.get(name)?.map(([at, destiny]) => ({ destiny, steps: distance(at) })).sort((a, b) =>
          a.steps - b.steps
        )[0]?.destiny;
      return [folder, readDefinition(sources, folder, findDestiny)];
    }),
  );
  const units = [...services, ...destinies].sort(([a], [b]) => b.length - a.length);
  const declaresScope = (file: string) =>
    units.find(([folder]) => folder === "." || file.startsWith(`${folder}/`))?.[1]?.vaultScope;
  const shown = (finding: Finding) => ({ ...finding, message: showInvisible(finding.message) });
  const { paths = [], findings = [] } = Object.groupBy(
    sources.findings.list().map(shown),
    ({ code }) => code === "vault_ref_from_input" ? "paths" : "findings",
  );
  const listChanges = () => {
    const scenarios = [...services.values()].flatMap((each) => [...each?.scenarios.values() ?? []]);
    const tasks = [...scenarios, ...destinies.values()].flatMap((unit) => unit?.tasks ?? []);
    return [
      ...listChangedDefaults(tasks).map(shown),
      ...paths.filter(({ file }) => !declaresScope(file)),
    ];
  };
  return { findings, listChanges, services, destinies };
}
