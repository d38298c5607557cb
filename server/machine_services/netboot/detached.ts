// SPDX-License-Identifier: AGPL-3.0-or-later

/** Remembers the machines of detached clusters, which may still try the network first. @module */

import type { State } from "../../../lib/cosi/state/state.ts";
import { createResource, findResource } from "../../../lib/cosi/typed.ts";
import { isDetaching } from "../../../resources/cluster/adoption.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { hardwareUuidOf } from "../../../resources/link/identity.ts";
import { DetachedMachine, Link } from "../../../resources/link/link.ts";

/** Call it before a machine's Link is deleted. It records nothing unless its cluster is detached. */
export async function rememberIfDetached(state: State, id: string): Promise<void> {
  const cluster = (await findResource(state, MachineSetNode, id))?.metadata.labels[LABEL_CLUSTER];
  if (cluster === undefined) return;
  // Once the Link is gone, nothing leads from the UUID of new hardware to the machine's ID.
  const link = (await findResource(state, Link, id))?.metadata;
  const uuid = link === undefined ? id : hardwareUuidOf(link);
  if (await findResource(state, DetachedMachine, uuid)) return;
  const found = await findResource(state, Cluster, cluster);
  if (found === undefined || !isDetaching(found.metadata)) return;
  await createResource(state, DetachedMachine, uuid, { spec: { cluster } });
}
