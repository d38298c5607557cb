// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses the definition of a service: its manifest, parameters (essence), state migrations and
 * scenarios.
 *
 * @module
 */

import { join } from "node:path/posix";
import type { SourcePosition } from "../finding.ts";
import { readTypes, readVaultScope } from "./destiny.ts";
import { readCustomModules } from "./plugins.ts";
import { type Essence, readEssence } from "./essence.ts";
import { type Migrations, readMigrations } from "./migrations.ts";
import { readScenario, type Scenario } from "./scenario.ts";
import { FILES } from "./shapes.ts";
import type { Sources } from "./sources.ts";
import { type CheckState, readStateSchema } from "./state_schema.ts";
import type { Destiny } from "./task.ts";
import { checkRemainingFiles } from "./unused.ts";

/** A service's reference to a destiny. */
export interface Dependency {
  readonly name: string;
  readonly ref: string;
  readonly git: string | undefined;
}

/** A parsed service. */
export interface ServiceDefinition {
  readonly name: string;
  readonly place: SourcePosition;
  readonly stateVersion: number;
  /** Whether creating and destroying an incarnation run their scenarios. */
  readonly lifecycle: { readonly creates: boolean; readonly destroys: boolean };
  /** The `vault_scope` of the manifest. */
  readonly vaultScope: readonly string[] | undefined;
  readonly checkState: CheckState;
  readonly essence: Essence;
  readonly migrations: Migrations;
  readonly scenarios: ReadonlyMap<string, Scenario>;
}

/** The destinies that have to be fetched before a service is read. */
export function listDependencies(sources: Sources, folder: string): Dependency[] {
  const names = new Set<string>();
  return (sources.need(join(folder, "service.yml"), FILES.service)?.get("destiny")?.items ?? [])
    .flatMap((node) => {
      const [name = "", ref = "", git] = ["name", "ref", "git"].map((key) => node.get(key)?.text);
      if (!/^[\w-]+$/.test(name)) return [];
      if (names.has(name)) {
        sources.findings.error(
          node.place,
          "section_key_conflict",
          `Destiny "${name}" is listed twice: keep one`,
        );
      }
      names.add(name);
      return { name, ref, git };
    });
}

/** Parses a service. The result can be run only if `sources.findings` has no error. */
export function readDefinition(
  sources: Sources,
  folder: string,
  findDestiny: (name: string) => Destiny | undefined,
): ServiceDefinition | undefined {
  const { findings } = sources;
  const node = sources.need(join(folder, "service.yml"), FILES.service);
  const [schema, version] = [node?.get("state_schema"), node?.get("state_schema_version")];
  const essence = readEssence(sources, join(folder, "essence"));
  const names = sources.namesIn(join(folder, "scenario"))
    .filter((name) => !sources.files.has(join(folder, "scenario", name)));
  const mains = names.map((name) =>
    sources.find(join(folder, "scenario", name, "main.yml"), FILES.scenario, true)
  );
  const surroundings = {
    essence,
    inputsOfAll: new Set(mains.flatMap((main) => [...main?.get("input")?.entries.keys() ?? []])),
    sources,
    folder,
    schema,
    types: readTypes(sources, folder),
    destinies: new Map(
      listDependencies(sources, folder).map(({ name }) => [name, findDestiny(name)]),
    ),
    manifest: node,
    customModules: readCustomModules(
      node?.get("modules")?.items.flatMap((each) => each.get("name") ?? []),
      node,
      findings,
    ),
  };
  const scenarios = names.flatMap((name) => readScenario(name, surroundings) ?? []);
  sources.find(join(folder, "covenant.yml"), FILES.covenant);
  for (const name of ["scenario", "templates"]) checkRemainingFiles(sources, join(folder, name));
  const migrations = readMigrations(sources, join(folder, "migrations"), version);
  return node && {
    name: node.get("name")?.text ?? "",
    place: node.place,
    stateVersion: typeof version?.value === "bigint" ? Number(version.value) : 1,
    lifecycle: {
      creates: node.get("lifecycle")?.get("auto_create")?.value !== false,
      destroys: node.get("lifecycle")?.get("auto_destroy")?.value !== false,
    },
    vaultScope: readVaultScope(node),
    checkState: readStateSchema(schema, findings),
    essence,
    migrations,
    scenarios: new Map(scenarios.map((each) => [each.name, each])),
  };
}
