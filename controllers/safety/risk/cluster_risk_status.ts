// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Publishes the risks of a cluster's pending changes, and deletes each acknowledgement after its
 * change, so that it cannot cover a repetition.
 *
 * @module
 */

import type { Clock } from "../../../lib/base/clock.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { derived, type FactsOf, many, one, quiet } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ClusterRiskStatus, RiskAcknowledgement } from "../../../resources/risk/risk.ts";
import type { TeardownPort } from "../../shared/teardown_port.ts";
import { type PendingPorts, pendingRisks } from "./pending.ts";
import { assessRisks, CLUSTER_ACCEPTANCE, type LocatedRisk } from "../risk_decision.ts";

/** The acknowledgement of a change that is never made expires after this time. @limit Rollouts */
const UNUSED_MS = 3_600_000;

const INPUTS = {
  acceptance: CLUSTER_ACCEPTANCE,
  acknowledgements: many(RiskAcknowledgement, LABEL_CLUSTER),
  current: quiet(one(ClusterRiskStatus)),
};

export function clusterRiskStatusController(
  ports: PendingPorts & { readonly teardown: TeardownPort; readonly clock: Clock },
): Controller {
  const { teardown, clock } = ports;
  const pending = derived(pendingRisks(ports), (found) => Object.values(found).flat());
  return defineController({
    name: "risk.ClusterRiskStatusController",
    primary: Cluster,
    inputs: { ...INPUTS, pending },
    output: ClusterRiskStatus,
    debounceMs: 200,
    gather: () => Promise.resolve({ nowMs: clock.nowMs() }),
    plan: (_cluster, facts) => planClusterRiskStatus(facts),
    act: (_cluster, ids, { signal }) => teardown.tearDown(RiskAcknowledgement, ids, { signal }),
  });
}

/** The action is the IDs of the acknowledgements to delete. */
export function planClusterRiskStatus(
  facts: FactsOf<typeof INPUTS> & {
    readonly pending: readonly LocatedRisk[];
    readonly nowMs: number;
  },
): Plan<typeof ClusterRiskStatus, readonly string[]> {
  const { pending, acceptance, acknowledgements, current, nowMs } = facts;
  const risks = assessRisks(pending, acceptance);
  const idle = acknowledgements
    .filter(({ metadata }) => !risks.some(({ id }) => id === metadata.id))
    .map(({ metadata: { id, created } }) => {
      const isUsed = current?.spec.risks.some((risk) => risk.id === id);
      return { id, leftMs: isUsed ? 0 : instantMs(created) + UNUSED_MS - nowMs };
    });
  const ended = idle.filter(({ leftMs }) => leftMs <= 0).map(({ id }) => id);
  const waitsMs = idle.map(({ leftMs }) => leftMs).filter((leftMs) => leftMs > 0);
  return {
    kind: "write",
    spec: { risks },
    ...ended.length > 0 && { action: ended },
    ...waitsMs.length > 0 && { retryAfterMs: Math.min(UNUSED_MS, ...waitsMs) },
  };
}
