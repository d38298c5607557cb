// SPDX-License-Identifier: AGPL-3.0-or-later

/** Gives the approvals that the server asks its user for. @module */

import { peekResource } from "../../../lib/cosi/typed.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { RiskAcknowledgement } from "../../../resources/risk/risk.ts";
import type { RolloutSite } from "./site.ts";

/** Approves the risk that each wait of a machine with one of these codes prints. */
export async function approveWaits(site: RolloutSite, codes: readonly string[]): Promise<void> {
  for (const { id, code, reason } of site.server?.waits ?? []) {
    const machine = peekResource(site.world.state, ClusterMachine, id);
    const cluster = machine?.metadata.labels[LABEL_CLUSTER];
    const [, risk] = codes.includes(code) && /rollout approve ([\w-]+)/.exec(reason) || [];
    if (risk === undefined || cluster === undefined) continue;
    site.world.command("approves", risk);
    await site.user.put(RiskAcknowledgement, risk, {
      spec: {},
      labels: { [LABEL_CLUSTER]: cluster },
    });
  }
}
