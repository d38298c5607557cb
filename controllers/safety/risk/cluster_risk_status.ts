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
import { type PendingPlacement, readPlacementRisks } from "./placement.ts";
import { findPublishedRisk } from "../config_risk/placement_hold.ts";
import type { PlacementPorts } from "../evidence/shared_placement.ts";
import { assessRisks, CLUSTER_ACCEPTANCE, type LocatedRisk } from "../risk_decision.ts";
import { isPortAcknowledged, listPublishedPortRisks } from "../config_risk/port_hold.ts";
import { PENDING_NODE_SOURCES } from "./pending_nodes.ts";
import { type LocatedPortRisk, type PortCheck, readPortRisks } from "./restricted_ports.ts";

/** The acknowledgement of a change that is never made expires after this time. @limit Rollouts */
const UNUSED_MS = 3_600_000;

/** Pods come and go without a watch event, so a pending change is checked again, in ms. */
const WORKLOAD_POLL_MS = 15_000;
/** The other risks wait at most this long for the pods of a cluster, in ms. */
const LIST_MS = 60_000;

const INPUTS = {
  acceptance: CLUSTER_ACCEPTANCE,
  acknowledgements: many(RiskAcknowledgement, LABEL_CLUSTER),
  current: quiet(one(ClusterRiskStatus)),
};

export function clusterRiskStatusController(
  ports: PendingPorts & PlacementPorts & { readonly teardown: TeardownPort; readonly clock: Clock },
): Controller {
  const { teardown, clock } = ports;
  const pending = derived(pendingRisks(ports), (found) => Object.values(found).flat());
  return defineController({
    name: "risk.ClusterRiskStatusController",
    primary: Cluster,
    inputs: { ...INPUTS, pending, sources: PENDING_NODE_SOURCES },
    output: ClusterRiskStatus,
    debounceMs: 200,
    gather: async ({ metadata: { id } }, reader, { signal }) => {
      const deadline = AbortSignal.any([signal, AbortSignal.timeout(LIST_MS)]);
      const placement = await readPlacementRisks(ports, id, reader, deadline);
      const firewalls = await readPortRisks(ports, id, reader, deadline);
      signal.throwIfAborted();
      return { placement, firewalls, nowMs: clock.nowMs() };
    },
    plan: (_cluster, facts) => planClusterRiskStatus(facts),
    act: (_cluster, ids, { signal }) => teardown.tearDown(RiskAcknowledgement, ids, { signal }),
  });
}

/** The action is the IDs of the acknowledgements to delete. */
export function planClusterRiskStatus(
  facts: FactsOf<typeof INPUTS> & {
    readonly pending: readonly LocatedRisk[];
    readonly placement?: {
      readonly changes: readonly PendingPlacement[];
      readonly risks: readonly LocatedRisk[];
    };
    readonly firewalls?: PortCheck;
    readonly nowMs: number;
  },
): Plan<typeof ClusterRiskStatus, readonly string[]> {
  const { pending, acceptance, acknowledgements, current, nowMs } = facts;
  const { changes = [], risks: found = [] } = facts.placement ?? {};
  // An acknowledgement must outlast a moment in which the workload happens to fit.
  const kept = changes.filter(({ key }) => !found.some(({ risk }) => risk.change === key))
    .flatMap((change) => {
      const published = findPublishedRisk(change, current, acceptance);
      return published?.isAcknowledged ? { risk: published.risk, machines: [change.machine] } : [];
    });
  const { firewalls = { changes: [], risks: [] } } = facts;
  const ofPorts = [...firewalls.risks, ...keptPortRisks(firewalls, facts)];
  const risks = assessRisks([...pending, ...found, ...kept, ...ofPorts], acceptance);
  const placementChecks = Object.fromEntries(
    changes.filter(({ onlyAddsLabels }) => !onlyAddsLabels).map((
      { machine, key },
    ) => [machine, key]),
  );
  const idle = acknowledgements
    .filter(({ metadata }) => !risks.some(({ id }) => id === metadata.id))
    .map(({ metadata: { id, created } }) => {
      const isUsed = current?.spec.risks.some((risk) => risk.id === id);
      return { id, leftMs: isUsed ? 0 : instantMs(created) + UNUSED_MS - nowMs };
    });
  const ended = idle.filter(({ leftMs }) => leftMs <= 0).map(({ id }) => id);
  const waitsMs = idle.map(({ leftMs }) => leftMs).filter((leftMs) => leftMs > 0);
  if (changes.length + firewalls.changes.length > 0) waitsMs.push(WORKLOAD_POLL_MS);
  return {
    kind: "write",
    spec: {
      risks,
      ...changes.length > 0 && { placementChecks },
      ...firewalls.changes.length > 0 && {
        firewallChecks: Object.fromEntries(
          firewalls.changes.map((each) => [each.machine, each.key]),
        ),
        restrictedPorts: [...new Set(ofPorts.map(({ risk }) => risk.port))].sort(),
      },
    },
    ...ended.length > 0 && { action: ended },
    ...waitsMs.length > 0 && { retryAfterMs: Math.min(UNUSED_MS, ...waitsMs) },
  };
}

/** An acknowledgement must outlast a moment in which the port's pod runs on no waiting node. */
function keptPortRisks(
  { changes, risks }: PortCheck,
  { current, acceptance }: FactsOf<typeof INPUTS>,
): LocatedPortRisk[] {
  const found = new Set(risks.map(({ risk }) => risk.change));
  return [...Map.groupBy(changes, ({ key }) => key).values()].flatMap((same) => {
    const [change] = same;
    if (change === undefined) return [];
    return listPublishedPortRisks(change, current)
      .filter((risk) =>
        !found.has(risk.change) && isPortAcknowledged(change, risk.port, acceptance)
      )
      .map((risk) => ({ risk, machines: same.map(({ machine }) => machine) }));
  });
}
