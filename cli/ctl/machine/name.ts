// SPDX-License-Identifier: AGPL-3.0-or-later

/** Resolves hostnames and addresses to machine UUIDs, and shows UUIDs as hostnames. @module */

import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { parseMachineId } from "../../../lib/base/ids.ts";
import { findNearest } from "../../../lib/base/nearest.ts";
import type { Kind, Resource } from "../../../lib/cosi/resource.ts";
import type { ResourceDraft, State } from "../../../lib/cosi/state/state.ts";
import { findResources } from "../../../lib/cosi/typed.ts";
import { LABEL_CLUSTER_MACHINE, LABEL_MACHINE } from "../../../resources/labels.ts";
import { uuidsIn, withHostNames } from "../../../resources/machine/host_names.ts";
import {
  findMainAddress,
  namesOfMachine,
  plainName,
} from "../../../resources/machine/machine_names.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { usageError } from "../../usage.ts";
import { subjectsOf } from "../rollout/subjects.ts";

/** The types whose IDs are the UUIDs of machines. */
const OF_MACHINES = new RegExp(
  "^(?:Links|Machines|Machine(?:Status|SetNode|Label|Install|PendingUpdate|Readmission|Revocation|Upgrade|Extension|ConfigGen)\\w+|" +
    "ClusterMachine(?!Request)\\w+|Node(?:UniqueToken|ForceDestroy)\\w+|TalosSession\\w+|" +
    "SchematicConfigurations|GRPCTunnelConfigs|KernelArgs\\w*|InfraMachine(?:s|Configs))\\.(?:omni\\.sidero\\.dev|batuta\\.altlinux\\.org)$",
);

/** The labels whose values are the UUIDs of machines. */
const MACHINE_LABELS = [LABEL_MACHINE, LABEL_CLUSTER_MACHINE];

type Status = Resource<typeof MachineStatus>;

/** Whether the IDs of a type are the UUIDs of machines. */
export function hasMachineIds({ type }: Pick<Kind, "type">): boolean {
  return OF_MACHINES.test(type);
}

/** Resolves a UUID, a hostname or an address to the UUID of exactly one machine. */
export async function resolveMachine(state: State, word: string): Promise<string> {
  return (await resolveMachines(state, [word]))[0] ?? word;
}

/** Resolves each word like {@linkcode resolveMachine}, with at most one request. */
export async function resolveMachines(state: State, words: readonly string[]): Promise<string[]> {
  const names = words.map((word) => word.trim());
  const machines = names.some(isName) ? await findResources(state, MachineStatus) : [];
  const find = createFinder(machines);
  return names.map((name) => {
    const found = parseMachineId(name) ?? find(name);
    if (found !== undefined) {
      subjectsOf(state).machines.add(found);
      return found;
    }
    const nearest = findNearest(name, machines.map(({ spec }) => spec.network?.hostname ?? ""));
    const hint = nearest ? `; did you mean "${nearest}"?` : "";
    throw new CodedError(
      "notFound",
      `Cannot find machine "${name}": no machine has this name${hint}`,
    );
  });
}

/** Resolves resource IDs. For types whose IDs are machine UUIDs, hostnames are accepted too. */
export async function resolveIds(
  state: State,
  kind: Kind,
  words: readonly string[],
): Promise<readonly string[]> {
  if (!hasMachineIds(kind) || !words.some(isName)) return words;
  const find = createFinder(await findResources(state, MachineStatus));
  // An existing ID wins over a hostname, because a machine chooses its own hostname.
  const ids = new Set((await state.list(kind)).map(({ metadata }) => metadata.id));
  return words.map((word) => isName(word) && !ids.has(word) ? find(word) ?? word : word);
}

/**
 * Replaces hostnames by UUIDs in documents: in the IDs of machine types, and in the labels that
 * select a machine. An unknown name is left for the server to judge.
 */
export async function resolveDrafts<D extends ResourceDraft>(
  state: State,
  drafts: readonly D[],
): Promise<D[]> {
  const hasNames = drafts.some(({ metadata }) =>
    hasMachineIds(metadata) && isName(metadata.id) ||
    MACHINE_LABELS.some((key) => metadata.labels[key] && isName(metadata.labels[key]))
  );
  if (!hasNames) return [...drafts];
  const find = createFinder(await listVisible(state));
  const resolve = (word: string): string => isName(word) ? find(word) ?? word : word;
  return drafts.map((draft) => {
    const { metadata } = draft;
    const id = hasMachineIds(metadata) ? resolve(metadata.id) : metadata.id;
    const labels = { ...metadata.labels };
    for (const key of MACHINE_LABELS) if (labels[key]) labels[key] = resolve(labels[key]);
    return { ...draft, metadata: { ...metadata, id, labels } };
  });
}

/** Shows machines by hostname. A machine whose name is unknown or ambiguous keeps its UUID. */
export interface HostNames {
  /** The hostname of a machine for a table that also shows its UUID, or "-". */
  of(id: string): string;
  /** Replaces the UUIDs in a text. */
  inText(text: string): string;
  /** `NAME (UUID)`, for messages about the identity of a machine. */
  withUuid(id: string): string;
}

/** Reads the hostnames of all machines that the caller may see. */
export async function readHostNames(state: State): Promise<HostNames> {
  const machines = await listVisible(state);
  const named = groupByName(machines);
  const names = new Map(machines.map(({ metadata, spec }) => {
    const name = spec.network?.hostname ?? "";
    return [metadata.id, named.get(plainName(name))?.size === 1 && isName(name) ? name : undefined];
  }));
  const inText = (text: string): string => withHostNames(text, (id) => names.get(id));
  const reported = new Map(
    machines.map(({ metadata, spec }) => [metadata.id, spec.network?.hostname]),
  );
  return {
    of: (id) => reported.get(id) || "-",
    inText,
    withUuid: (id) => inText(id) === id ? id : `${inText(id)} (${id})`,
  };
}

/** Replaces the UUIDs in an error's message by hostnames, if the server still answers. */
export async function withNamedMachines(state: State, error: unknown): Promise<unknown> {
  const message = formatError(error);
  if (!(error instanceof CodedError) || uuidsIn(message).length === 0) return error;
  const names = await readHostNames(state).catch(() => undefined);
  return names
    ? new CodedError(error.code, names.inText(message), { details: error.details })
    : error;
}

function isName(word: string): boolean {
  return parseMachineId(word) === undefined;
}

async function listVisible(state: State): Promise<readonly Status[]> {
  try {
    return await findResources(state, MachineStatus);
  } catch (error) {
    if (codeOf(error) === "permissionDenied") return [];
    throw error;
  }
}

function groupByName(machines: readonly Status[]): ReadonlyMap<string, ReadonlySet<Status>> {
  const named = new Map<string, Set<Status>>();
  for (const machine of machines) {
    for (const name of namesOfMachine(machine.spec)) {
      named.set(name, (named.get(name) ?? new Set<Status>()).add(machine));
    }
  }
  return named;
}

function createFinder(machines: readonly Status[]): (name: string) => string | undefined {
  const byName = groupByName(machines);
  return (name) => {
    const named = [...byName.get(plainName(name)) ?? []];
    if (named.length < 2) return named[0]?.metadata.id;
    const candidates = named.map(({ metadata, spec }) =>
      `  ${metadata.id}  ${findMainAddress(spec) ?? "no address"}, ${
        spec.cluster ? `cluster ${spec.cluster}` : "no cluster"
      }`
    ).join("\n");
    throw usageError(
      `${named.length} machines are called "${name}"; use one of these UUIDs:\n${candidates}`,
    );
  };
}
