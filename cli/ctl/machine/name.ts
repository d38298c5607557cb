// SPDX-License-Identifier: AGPL-3.0-or-later

/** Resolves hostnames and addresses to machine UUIDs, and shows UUIDs as hostnames. @module */

import { CodedError, formatError } from "../../../lib/base/errors.ts";
import { parseMachineId } from "../../../lib/base/ids.ts";
import type { ResourceDraft, State } from "../../../lib/cosi/state/state.ts";
import { NameService } from "../../../proto/gen/batuta/names_pb.ts";
import { LABEL_CLUSTER_MACHINE, LABEL_MACHINE } from "../../../resources/labels.ts";
import { uuidsIn, withHostNames } from "../../../resources/machine/host_names.ts";
import { hasMachineIds } from "../../../resources/machine/machine_ids.ts";
import { askServer } from "../questions.ts";
import { subjectsOf } from "../rollout/subjects.ts";

/** The labels whose values are the UUIDs of machines. */
const MACHINE_LABELS = [LABEL_MACHINE, LABEL_CLUSTER_MACHINE];

/** The server names no more machines at once, except all. */
const MAX_IDS = 10_000;

/** Resolves a UUID, a hostname or an address to the UUID of exactly one machine. */
export async function resolveMachine(state: State, word: string): Promise<string> {
  return (await resolveMachines(state, [word]))[0] ?? word;
}

/** Resolves each word like {@linkcode resolveMachine}, with at most one request. */
export async function resolveMachines(state: State, words: readonly string[]): Promise<string[]> {
  const names = words.map((word) => word.trim());
  const ids = names.some(isName)
    ? (await askServer(state, NameService, (server) => server.findMachines({ names }))).ids
    : names.map((name) => parseMachineId(name) ?? name);
  for (const id of ids) subjectsOf(state).machines.add(id);
  return ids;
}

/**
 * Replaces hostnames by UUIDs in documents: in the IDs of machine types, and in the labels that
 * select a machine. An unknown name is left for the server to judge.
 */
export async function resolveDrafts<D extends ResourceDraft>(
  state: State,
  drafts: readonly D[],
): Promise<D[]> {
  const words = drafts.flatMap(({ metadata }) => [
    ...hasMachineIds(metadata) ? [metadata.id] : [],
    ...MACHINE_LABELS.flatMap((key) => metadata.labels[key] || []),
  ]);
  const request = { names: [...new Set(words.filter(isName))], keepsUnknown: true };
  if (request.names.length === 0) return [...drafts];
  const { ids } = await askServer(state, NameService, (server) => server.findMachines(request));
  const found = new Map(request.names.map((name, at) => [name, ids[at]]));
  const resolve = (word: string): string => found.get(word) ?? word;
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

/**
 * Reads the hostnames of the machines that the caller may see.
 *
 * @param texts Only of the machines whose UUIDs these have; by default of all.
 */
export async function readHostNames(state: State, texts?: readonly string[]): Promise<HostNames> {
  const wanted = texts && uuidsIn(texts.join(" "));
  const ids = wanted === undefined || wanted.length > MAX_IDS ? [] : wanted;
  const { machines = [] } = wanted?.length === 0
    ? {}
    : await askServer(state, NameService, (server) => server.listHostNames({ ids }));
  const byId = new Map(machines.map((machine) => [machine.id, machine]));
  const inText = (text: string): string =>
    withHostNames(text, (id) => byId.get(id)?.isUnique ? byId.get(id)?.hostName : undefined);
  return {
    of: (id) => byId.get(id)?.hostName || "-",
    inText,
    withUuid: (id) => inText(id) === id ? id : `${inText(id)} (${id})`,
  };
}

/** Replaces the UUIDs in an error's message by hostnames, if the server still answers. */
export async function withNamedMachines(state: State, error: unknown): Promise<unknown> {
  const message = formatError(error);
  if (!(error instanceof CodedError) || uuidsIn(message).length === 0) return error;
  const names = await readHostNames(state, [message]).catch(() => undefined);
  return names
    ? new CodedError(error.code, names.inText(message), { details: error.details })
    : error;
}

function isName(word: string): boolean {
  return parseMachineId(word) === undefined;
}
