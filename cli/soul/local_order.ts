// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Builds the specification of a local run (scenario or destiny, input and host) from a folder and
 * the options of `soulctl apply`.
 *
 * @module
 */

import { relative } from "node:path";
import type { ValueMap } from "../../lib/lang/template/values.ts";
import { Findings, SourceError, suggest } from "../../soulstack/destiny/finding.ts";
import { mergeInput } from "../../soulstack/destiny/input/merge.ts";
import { CONVERGE, currentInput } from "../../soulstack/destiny/input/stored.ts";
import { lint } from "../../soulstack/destiny/lint/lint.ts";
import type { Member, Operation, Plan, RunSpec } from "../../soulstack/destiny/plan/plan.ts";
import type { ServiceDefinition } from "../../soulstack/destiny/source/definition.ts";
import type { Scenario } from "../../soulstack/destiny/source/scenario.ts";
import { COVEN } from "../../soulstack/destiny/source/shapes.ts";
import type { Files } from "../../soulstack/destiny/source/sources.ts";
import { mapOf } from "../../soulstack/destiny/value.ts";
import { usageError } from "../usage.ts";
import { findEntry, findRoot, readFolders, tidyPath } from "./folders.ts";
import type { HostOptions } from "./host_options.ts";
import { checkedValueOf, readInput, readMapFile } from "./input_values.ts";
import type { Progress } from "./progress.ts";
import { findState, NO_INPUT, type StoredState } from "./state_file.ts";

export interface ApplyOptions extends HostOptions {
  readonly tags?: readonly string[];
  readonly skipTags?: readonly string[];
  readonly closeEntries?: readonly string[];
  readonly input?: readonly string[];
  readonly inputFile?: readonly string[];
  readonly reset?: readonly string[];
  readonly secrets?: string;
  readonly vaultPasswordFile?: readonly string[];
  readonly essence?: string;
  readonly destiny?: readonly string[];
  readonly coven?: readonly string[];
  readonly role?: string;
  readonly name?: string;
  readonly state?: string;
  readonly upgrade?: true;
  readonly dryRun?: true;
  readonly check?: true;
  readonly diff: boolean;
  readonly output: "text" | "json";
}

/**
 * Reads the scenario or destiny to apply, and its input.
 *
 * @throws SourceError if the linter finds an error.
 */
export function readRunSpec(
  path: string,
  scenarioName: string | undefined,
  options: ApplyOptions,
  progress: Progress,
): Pick<RunSpec, "what" | "input"> & {
  readonly files: Files;
  readonly stored?: StoredState | undefined;
} {
  const root = (findEntry(path) && findRoot(tidyPath(path))) ?? refuseFolder(path);
  const [, inPath] = /^(?:|(?:service|destiny)\.yml|scenario\/([^/]+)(?:\/main\.yml)?)$/.exec(
    relative(root, path),
  ) ?? refuseFolder(path);
  const preferred = options.destiny?.map(tidyPath) ?? [];
  const files = readFolders([root], preferred);
  const { findings, services, destinies } = lint(files, preferred);
  if (findings.some(({ severity }) => severity === "error")) throw new SourceError(findings);
  progress.findings(findings);
  const service = services.get(root);
  const given = [options.inputFile ?? [], options.input ?? [], options.reset] as const;
  if (service !== undefined) {
    const scenario = chooseScenario(service, scenarioName ?? inPath);
    const input = readInput(scenario.input, ...given);
    return { files, ...operationOf(service, scenario, input, options) };
  }
  const what = destinies.get(root) ?? refuseFolder(path);
  if (scenarioName ?? options.state ?? options.essence ?? options.name ?? options.upgrade) {
    throw usageError(
      `"${path}" is a destiny (task list): a scenario, --state, --upgrade, --essence and --name apply only to services`,
    );
  }
  return { files, what, input: readInput(what.input, ...given) };
}

function refuseFolder(path: string): never {
  throw usageError(
    `Cannot apply "${path}": pass a folder that contains service.yml or destiny.yml, or a scenario folder`,
  );
}

/**
 * Selects the scenario to run. Only a scenario with `create: true` is a default, because a
 * service's only scenario might be one that destroys the service.
 */
function chooseScenario(
  { name, scenarios }: ServiceDefinition,
  wanted: string | undefined,
): Scenario {
  const [only, second] = scenarios.values().filter((each) =>
    wanted === undefined ? each.creates : each.name === wanted
  );
  if (only !== undefined && second === undefined) return only;
  if (wanted?.includes("=")) {
    throw usageError(
      "Each NAME=VALUE needs its own --input: a NAME=VALUE argument was given where the scenario name is expected",
    );
  }
  const fault = wanted === undefined
    ? `Specify a scenario of service "${name}" as the argument after the folder`
    : `Service "${name}" has no scenario "${wanted}"`;
  throw usageError(`${fault}: ${suggest(wanted ?? "", scenarios.keys())}`);
}

function operationOf(
  service: ServiceDefinition,
  scenario: Scenario,
  given: ValueMap,
  options: ApplyOptions,
): { what: Operation; input: ValueMap; stored: StoredState | undefined } {
  const { state: file, upgrade = false } = options;
  const stored = file === undefined ? undefined : findState(file, service, upgrade);
  if (upgrade && file === undefined) throw usageError("--upgrade needs --state");
  if (file !== undefined && stored?.state === undefined && !scenario.creates) {
    throw usageError(
      `The state file "${file}" ${
        stored ? "has no state" : "does not exist"
      } yet: first apply a scenario with "create: true"`,
    );
  }
  const name = options.name ?? stored?.name ?? service.name;
  if (stored !== undefined && stored.name !== name) {
    throw usageError(
      `"${file}" is the state of "${stored.name}", not of "${name}": --name must match the service instance in the state file`,
    );
  }
  const {
    state = { value: {}, references: [] },
    input: storedInput = NO_INPUT,
    skippedHosts = [],
  } = stored ?? {};
  const input = scenario.name === CONVERGE && stored?.state !== undefined
    ? mergeInput(scenario, currentInput(scenario.input, storedInput, state), given)
    : given;
  const spec = { input, essence: mapOf(checkedValueOf(readMapFile(options.essence))) };
  return {
    input,
    stored: stored?.state && { state, input: storedInput, skippedHosts },
    what: {
      service,
      scenario,
      state: state.value,
      references: state.references,
      secretPaths: state.secretPaths,
      incarnation: { name, ref: "local", spec },
    },
  };
}

/** Describes the local host as the Keeper's host registry would. */
export function memberOf(facts: ValueMap, { coven = [], role = "" }: ApplyOptions): Member {
  const covens = [...new Set(coven.flatMap((list) => list.split(/[\s,]+/)).filter(Boolean))];
  const wrong = covens.find((each) => !COVEN.pattern.test(each));
  if (wrong !== undefined) throw usageError(`--coven "${wrong}" must be ${COVEN.advice}`);
  return {
    sid: String(facts["sid"]),
    covens,
    role,
    traits: {},
    facts,
    connection: { kind: "local" },
  };
}

/** Rejects tasks that cannot run locally, before anything is changed. */
export function checkLocal(plan: Plan): void {
  const findings = new Findings();
  for (
    const { isOnKeeper, task: { action, node } } of new Set(plan.leaves).difference(plan.deselected)
  ) {
    if (action.kind !== "module") continue;
    if (isOnKeeper && !/^core\.(?:vault|noop|debug)\./.test(action.module)) {
      findings.error(
        node.place,
        "keeper_required",
        `Module "${action.module}" needs a Keeper: give the task a tag, and pass that to --skip-tags`,
      );
    } else if (action.state === undefined && action.plugin === undefined) {
      findings.error(
        node.place,
        "module_unknown",
        `Cannot run module "${action.module}": pin its sha256 under "plugins" in service.yml or destiny.yml`,
      );
    }
  }
  findings.throwErrors();
}
