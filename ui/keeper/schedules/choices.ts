// SPDX-License-Identifier: AGPL-3.0-or-later

/** The action and the targets in the form of a schedule, and the input contract that they have. @module */

import { useDebounced } from "../../core/hooks/debounced.ts";
import { path } from "../../core/hooks/shell.ts";
import type { Cadence, Contract, Incarnation, JsonObject, Listing } from "../api/replies.ts";
import { useQuery } from "../api/session.ts";
import { chooseScenario, useScenarios } from "../input/scenarios.ts";
import { parseList } from "../parts/values.tsx";
import { targetsHosts } from "./describe.ts";

const SHELL = "core.cmd.shell";

const COMMAND: Contract = {
  cmd: { type: "string", required: true, description: "The shell command" },
};

export interface Choices {
  readonly kind: string;
  readonly service: string;
  readonly names: string;
  readonly covens: string;
  readonly scenario: string;
  readonly destiny: string;
  readonly module: string;
  readonly batch: string;
  readonly max_failures: string;
  readonly isDry: boolean;
}

/** Returns the choices of a schedule, or those of a new one. */
export function choicesOf(cadence?: Cadence): Choices {
  const { sids, incarnations, service = "", coven = [] } = cadence?.target ?? {};
  return {
    kind: cadence?.kind ?? "drift",
    service,
    names: (sids ?? incarnations ?? []).join(", "),
    covens: coven.join(", "),
    scenario: cadence?.scenario_name ?? "",
    destiny: cadence?.destiny ?? "",
    module: cadence?.module ?? SHELL,
    batch: cadence?.batch ?? "",
    max_failures: cadence?.max_failures ?? "",
    isDry: cadence?.dry_run ?? false,
  };
}

function targetOf({ kind, service, names, covens }: Choices): JsonObject {
  const [named, coven] = [names, covens].map((text) => parseList(text.toLowerCase()));
  const target = {
    ...named && { [targetsHosts(kind) ? "sids" : "incarnations"]: named },
    ...coven && { coven },
    ...service !== "" && !targetsHosts(kind) && { service },
  };
  return Object.keys(target).length > 0 ? target : { all: true };
}

/** Returns the choices as the API takes them. */
export function recipeOf(choices: Choices): JsonObject {
  const { kind, scenario, destiny, module, isDry } = choices;
  return {
    kind,
    target: targetOf(choices),
    ...choices.batch.trim() !== "" && { batch: choices.batch.trim() },
    ...choices.max_failures.trim() !== "" && { max_failures: choices.max_failures.trim() },
    ...kind === "scenario" && { scenario_name: scenario, dry_run: isDry },
    ...kind === "push" && { destiny, dry_run: isDry },
    ...kind === "command" && { module },
  };
}

/** Names what takes the input. The versions of a destiny share a name. */
export function actionNameOf({ kind, scenario, destiny }: Choices): string {
  return `${kind} ${
    kind === "scenario" ? scenario : kind === "push" ? destiny.trim().split("@")[0] : ""
  }`;
}

/** A field of `converge` that stays empty keeps the value of each incarnation, not a default. */
function asChanges(contract: Contract): Contract {
  return Object.fromEntries(
    Object.entries(contract).map(([name, { default: _, properties, ...field }]) => [name, {
      ...field,
      required: false,
      has_default: false,
      ...properties && { properties: asChanges(properties) },
    }]),
  );
}

/** Loads the contract of the chosen scenario or destiny. A new schedule needs a service for that. */
export function useAction(choices: Choices, isNew: boolean) {
  const { kind, service, names, covens, scenario: wanted, destiny, module } = choices;
  const incarnations = useQuery<Listing<Incarnation>>(
    targetsHosts(kind) ? undefined : "/incarnations?limit=1000",
    false,
  );
  const all = incarnations.value?.items ?? [];
  // An incarnation has the scenarios of its own version, which may be older than the service's.
  const ofService = all.filter((each) => service === "" ? !isNew : each.service === service);
  const [named, wantedCovens = []] = [names, covens].map((text) => parseList(text.toLowerCase()));
  const first =
    ofService.find(({ name, covens }) =>
      (named?.includes(name) ?? true) && wantedCovens.every((coven) => covens.includes(coven))
    ) ?? ofService[0];
  const scenarios = useScenarios("incarnations", kind === "scenario" ? first?.name : undefined);
  const items = scenarios.value?.items ?? [];
  const scenario = wanted ? items.find(({ name }) => name === wanted) : chooseScenario(items, "");
  const [, name, ref] = /^([^@]+)@(.+)$/.exec(useDebounced(destiny).trim()) ?? [];
  const described = useQuery<{ input_schema: Contract }>(
    kind === "push" && name && ref ? path`/destinies/${name}?ref=${ref}` : undefined,
    false,
  );
  const contracts: Record<string, Contract | undefined> = {
    command: module === SHELL ? COMMAND : undefined,
    push: described.value?.input_schema,
    scenario: scenario?.name === "converge"
      ? asChanges(scenario.input_schema)
      : scenario?.input_schema,
  };
  return {
    services: [...new Set([...all.map((each) => each.service), service])].filter(Boolean).sort(),
    scenarios: [...new Set([...items.map(({ name }) => name), wanted])].filter(Boolean),
    scenario,
    failure: [scenarios, described].find(({ error }) => error !== undefined),
    contract: contracts[kind],
  };
}
