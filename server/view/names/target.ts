// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the resource that a name without a type stands for. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { parseMachineId } from "../../../lib/base/ids.ts";
import { findNearest } from "../../../lib/base/nearest.ts";
import type { StateReader } from "../../../lib/cosi/remote/allowed_reads.ts";
import { type Ref, refOf } from "../../../lib/cosi/resource.ts";
import { findResources } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { KubernetesStatus } from "../../../resources/kubernetes/nodes.ts";
import { Machine, MachineStatus } from "../../../resources/machine/machine.ts";
import { MachineNames } from "./machines.ts";

/** The cluster with this name, or else the machine. */
export async function findTarget(reader: StateReader, name: string): Promise<Ref> {
  const clusters = (await reader.list(Cluster)).map(({ metadata }) => metadata.id);
  if (clusters.includes(name)) return refOf(Cluster, name);
  const uuid = parseMachineId(name);
  if (uuid !== undefined) return refOf(Machine, uuid);
  const machines = await MachineNames.of(await reader.list(MachineStatus));
  const id = machines.find(name);
  if (id !== undefined) return refOf(Machine, id);
  const statuses = await findResources(reader, KubernetesStatus);
  const owner = statuses.find(({ spec }) => spec.nodes.some(({ nodename }) => nodename === name));
  if (owner !== undefined) {
    throw new CodedError(
      "notFound",
      `Node "${name}" of cluster "${owner.metadata.id}" has the name of no machine; after a ` +
        "rename, the server deletes the old Node once it has been silent for 10 minutes",
    );
  }
  const hosts = machines.ids.map((id) => machines.hostNameOf(id));
  const nearest = findNearest(name, [...clusters, ...hosts]);
  throw new CodedError(
    "notFound",
    `Cannot find a cluster or machine "${name}": ${
      nearest ? `did you mean "${nearest}"?` : "for another resource, pass its type and its ID"
    }`,
  );
}
