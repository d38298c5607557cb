// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses the folder of a scenario (one operation of a service), including the shared sections that
 * it inherits from `covenant.yml`.
 *
 * @module
 */

import { join } from "node:path/posix";
import type { Node } from "../document/node.ts";
import type { Cells } from "../expression/cell.ts";
import { type Expression, IMPURE, readExpression } from "../expression/expression.ts";
import { INCARNATION, type KnownNames, soulprintWith } from "../expression/names.ts";
import type { Findings } from "../finding.ts";
import { type NamedTypes, readContract } from "../input/contract.ts";
import { describeInputFields } from "../input/field.ts";
import { type Essence, variesByHost } from "./essence.ts";
import { checkHostSelection } from "./host_selection.ts";
import { Registers } from "./registers.ts";
import { FILES } from "./shapes.ts";
import type { Sources } from "./sources.ts";
import { readStateChanges, type StateStep } from "./state_changes.ts";
import type { Destiny, Unit } from "./task.ts";
import { readTasks } from "./tasks.ts";
import { checkChoices } from "./unused.ts";
import { readTraced, readVars } from "./vars.ts";
import type { CustomModules } from "./plugins.ts";

/** One operation of a service. */
export interface Scenario extends Unit {
  readonly description: string | undefined;
  readonly creates: boolean;
  readonly compute: Cells;
  readonly validate: readonly { readonly that: Expression; readonly message: string }[];
  readonly stateChanges: readonly StateStep[];
}

/** The parts of a service that are needed to parse its scenarios. */
export interface ServiceContext {
  readonly sources: Sources;
  readonly folder: string;
  readonly types: NamedTypes;
  readonly schema: Node | undefined;
  readonly destinies: ReadonlyMap<string, Destiny | undefined>;
  readonly customModules: CustomModules;
  readonly manifest: Node | undefined;
  readonly essence: Essence;
  /** The input fields that any scenario declares. */
  readonly inputsOfAll: ReadonlySet<string>;
}

/** Reads `scenario/NAME/`. */
export function readScenario(name: string, service: ServiceContext): Scenario | undefined {
  const { sources, sources: { findings } } = service;
  const folder = join(service.folder, "scenario", name);
  const node = sources.need(join(folder, "main.yml"), FILES.scenario);
  if (node === undefined) return undefined;
  const parts = readParts(name, node, service);
  const input = readContract(
    unite(parts.map((part) => part.get("input")?.entries), findings),
    service.types,
    findings,
  );
  const seen = { tasks: 0, reads: [], outputs: new Set<string>() };
  const inputNames = {
    ...describeInputFields(input),
    foreignKeys: service.inputsOfAll.difference(input),
  };
  const { vars, known } = readVars(sources, join(folder, "vars.yml"), inputNames, seen.reads);
  const computed = new Map<string, KnownNames>();
  const ofRun = {
    input: inputNames,
    vars: known,
    essence: { isOfMembers: variesByHost(service.essence) },
    state: { isFromInput: true },
    incarnation: INCARNATION,
    compute: { keys: computed },
    soulprint: soulprintWith("hosts"),
  };
  const compute = new Map(
    [...unite(parts.map((part) => part.get("compute")?.entries), findings)].map(([key, each]) => {
      const traced = readTraced(each, { findings, names: ofRun, reads: seen.reads }, key);
      computed.set(key, { ...traced.known, isOfHost: false });
      return [key, traced.cell];
    }),
  );
  const registers = new Registers(findings);
  const names = {
    ...ofRun,
    soulprint: soulprintWith("self", "hosts"),
    register: registers.own,
    registers: registers.bySid,
  };
  const tasks = readTasks(node.get("tasks"), names, {
    ...service,
    vars,
    registers,
    seen,
    includeFolders: [folder, join(service.folder, "scenario")],
    templateFolders: [folder, service.folder],
  });
  checkHostSelection(tasks, findings);
  const ofState = { findings, names, reads: [] };
  const stateChanges = parts.flatMap((part) =>
    readStateChanges(part.get("state_changes"), ofState, registers, service.schema)
  );
  registers.checkExitCodeReads(ofState.reads);
  // An input field from `covenant.yml` may be used only by another scenario.
  const ownInput = new Map([...input].filter(([key]) => node.get("input")?.get(key)));
  checkChoices(ownInput, [...seen.reads, ...ofState.reads], findings);
  const place = node.get("input")?.keyPlace ?? node.place;
  return {
    name,
    place,
    description: node.get("description")?.text,
    creates: node.get("create")?.value === true,
    input,
    vars,
    compute,
    validate: readRules(parts, inputNames, findings),
    tasks,
    stateChanges,
  };
}

function readRules(
  parts: readonly Node[],
  input: KnownNames,
  findings: Findings,
): Scenario["validate"] {
  return parts.flatMap((part) => part.get("validate")?.items ?? []).flatMap((rule) => {
    const that = readExpression(rule.get("that"), { findings, names: { input }, without: IMPURE });
    return that === undefined
      ? []
      : { that, message: rule.get("message")?.text ?? `The input must meet ${that.text}` };
  });
}

/** Returns the documents of a scenario: `covenant.yml` if it is extended, then `main.yml`. */
function readParts(name: string, node: Node, { sources, folder }: ServiceContext): Node[] {
  const [own, extension] = [node.get("name"), node.get("extends")];
  if (own?.text !== undefined && own.text !== name) {
    sources.findings.error(
      own.place,
      "name_invalid_format",
      `A scenario must have the name of its folder: write "${name}"`,
    );
  }
  const covenant = extension &&
    sources.need(join(folder, "covenant.yml"), FILES.covenant, extension.place);
  const parts = covenant === undefined ? [node] : [covenant, node];
  unite(
    parts.map((part) =>
      new Map(
        part.get("state_changes")?.items.flatMap((each) => each.get("set") ?? []).map((
          set,
        ) => [set.written, set]),
      )
    ),
    sources.findings,
  );
  return parts;
}

function unite(
  sections: readonly (ReadonlyMap<string, Node> | undefined)[],
  findings: Findings,
): Map<string, Node> {
  const all = new Map<string, Node>();
  for (const [key, node] of sections.flatMap((section) => [...section ?? []])) {
    if (all.has(key)) {
      findings.error(
        node.keyPlace,
        "section_key_conflict",
        `covenant.yml has "${key}" too: keep one of them`,
      );
    }
    all.set(key, node);
  }
  return all;
}
