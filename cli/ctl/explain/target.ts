// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the type and the name that the arguments of `explain` stand for. @module */

import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import { findNearest } from "../../../lib/base/nearest.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResources } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { KubernetesStatus } from "../../../resources/kubernetes/nodes.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { resolveMachine } from "../machine/name.ts";

/** A single word is the name of a cluster, or else of a machine. The type `node` means a machine. */
export async function findTarget(
  state: State,
  word: string,
  id: string | undefined,
): Promise<[type: string, name: string]> {
  if (id !== undefined) return [/^nodes?$/i.test(word) ? "machine" : word, id];
  const name = word.trim();
  const clusters = (await findResources(state, Cluster)).map(({ metadata }) => metadata.id);
  if (clusters.includes(name)) return ["cluster", name];
  try {
    return ["machine", await resolveMachine(state, name)];
  } catch (error) {
    if (codeOf(error) !== "notFound") throw error;
  }
  const statuses = await findResources(state, KubernetesStatus);
  const owner = statuses.find(({ spec }) => spec.nodes.some(({ nodename }) => nodename === name));
  if (owner !== undefined) {
    throw new CodedError(
      "notFound",
      `Node "${name}" of cluster "${owner.metadata.id}" has the name of no machine; after a ` +
        "rename, the server deletes the old Node once it has been silent for 10 minutes",
    );
  }
  const machines = await findResources(state, MachineStatus);
  const hosts = machines.map(({ spec }) => spec.network?.hostname ?? "");
  const nearest = findNearest(name, [...clusters, ...hosts]);
  throw new CodedError(
    "notFound",
    `Cannot find a cluster or machine "${name}": ${
      nearest ? `did you mean "${nearest}"?` : "for another resource, pass its type and its ID"
    }`,
  );
}
