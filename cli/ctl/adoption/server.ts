// SPDX-License-Identifier: AGPL-3.0-or-later

/** The connection, the output and the deadline that all steps of an adoption share. @module */

import { CodedError, formatError } from "../../../lib/base/errors.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource, findResources } from "../../../lib/cosi/typed.ts";
import { BEING_ADOPTED, isImporting } from "../../../resources/cluster/adoption.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import type { Channel } from "../../../lib/rpc/channel.ts";
import { configFacts, parseDocuments } from "../../../talos/config/documents.ts";
import type { ReadNode } from "./nodes.ts";
import { isServerAway } from "../live_view.ts";
import { waitFor } from "../wait.ts";

/** The server that adopts a cluster. */
export interface AdoptingServer {
  readonly state: State;
  readonly channel: Channel;
  /** Prints one line of progress. */
  readonly say: (line: string) => void;
  /** When waiting ends, in Unix ms. */
  readonly untilMs: number;
}

/** The server checks a detach or a move with a dry run first, which passes the lock of an adoption. */
export async function refuseDuringAdoption(
  { state }: AdoptingServer,
  verb: "detach" | "move",
  name: string,
): Promise<void> {
  if (!isImporting((await findResource(state, Cluster, name))?.metadata)) return;
  throw new CodedError("failedPrecondition", `Cannot ${verb} cluster "${name}": ${BEING_ADOPTED}`);
}

/** Normal progress has short waits, so a wait is shown only after it has lasted this long. */
const SHOW_WAIT_AFTER_MS = 20_000;

/**
 * Repeats a check until it returns no reason to wait.
 *
 * @throws CodedError `deadlineExceeded` with the last reason.
 */
export async function waitUntil(
  { state, say, untilMs }: AdoptingServer,
  whyWait: (watched: State) => Promise<string | undefined>,
): Promise<void> {
  let [shown, showAtMs] = ["", Date.now() + SHOW_WAIT_AFTER_MS];
  let reason: string | undefined;
  const isReached = async (watched: State): Promise<boolean> => {
    reason = await whyWait(watched).catch((error) => {
      if (isServerAway(error)) return formatError(error);
      throw error;
    });
    if (reason !== undefined && reason !== shown && Date.now() >= showAtMs) {
      say(`waiting: ${reason}`);
      [shown, showAtMs] = [reason, Date.now() + SHOW_WAIT_AFTER_MS];
    }
    return reason === undefined;
  };
  await waitFor(state, { untilMs, isReached, timeout: () => `Timed out: ${reason}` });
}

/** Waits until the server has removed a cluster that is being torn down. */
export async function waitForRemoval(server: AdoptingServer, id: string): Promise<void> {
  await waitUntil(
    server,
    async (state) => await findResource(state, Cluster, id) && "the server is removing the cluster",
  );
}

/** The cluster on the server that the nodes belong to, or will belong to. */
export interface Target {
  readonly name: string;
  readonly cluster: Resource<typeof Cluster> | undefined;
  /** The UUIDs of its machines so far. */
  readonly members: readonly string[];
}

/** Finds the cluster by its machines, else by the option `--name`, else by its name in Talos. */
export async function findTarget(
  state: State,
  nodes: readonly ReadNode[],
  wanted: string | undefined,
): Promise<Target> {
  const all = await findResources(state, MachineSetNode);
  const clusters = new Map(
    all.map(({ metadata }) => [metadata.id, metadata.labels[LABEL_CLUSTER]]),
  );
  const name = wanted?.trim() ?? nodes.map(({ id }) => clusters.get(id)).find(Boolean) ??
    nodes.map(({ config }) => configFacts(parseDocuments(config)).clusterName).find(Boolean) ?? "";
  const taken = nodes.find(({ id }) => (clusters.get(id) ?? name) !== name);
  if (taken !== undefined) {
    throw new CodedError(
      "failedPrecondition",
      `The UUID of ${taken.name}, ${taken.id}, belongs to a machine of cluster "${
        clusters.get(taken.id)
      }"`,
    );
  }
  return {
    name,
    cluster: name === "" ? undefined : await findResource(state, Cluster, name),
    members: [...clusters].filter(([, cluster]) => cluster === name).map(([id]) => id),
  };
}
