// SPDX-License-Identifier: AGPL-3.0-or-later

/** The remedies for machines whose tunnels have ended together. @module */

import { peekResource } from "../../../lib/cosi/typed.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import type { Remedy } from "../../../resources/reasons/remedy.ts";
import { ServerFault } from "../../../resources/system/server.ts";
import { powerOn } from "./machines.ts";
import { replaceMachines } from "./membership.ts";
import type { Situation } from "./situation.ts";

/** Only a cluster that the server still reaches can replace its machines. */
export async function repairSite(situation: Situation): Promise<Remedy[]> {
  const { reader, ref } = situation;
  const all = (peekResource(reader, ServerFault, ref.id)?.spec.machines ?? [])
    .flatMap((id) => reader.findMachine(id) ?? []);
  const [cluster, machines] = [...Map.groupBy(all, ({ cluster }) => cluster)]
    .find(([id]) => peekResource(reader, ClusterStatus, id)?.spec.kubernetesAPIReady) ?? ["", []];
  return [
    ...powerOn({ reader, machines: all }),
    ...await replaceMachines({ ...situation, cluster, machines }),
  ];
}
