// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Allows the machines of a cluster to start their Talos upgrades in order, while the upgraded
 * machines are healthy.
 *
 * @module
 */

import type { Clock } from "../../../lib/base/clock.ts";
import { messageOf, type Reason } from "../../../lib/base/reason.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { every, type FactsOf, first, many, one, quiet } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { MachineUpgradeSpec_Standing as UpgradeState } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { disruptionBudgetOf } from "../../../resources/cluster/disruption_budget.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { KubernetesHealthCheck } from "../../../resources/kubernetes/health_check.ts";
import { ClusterDisruptions } from "../../../resources/maintenance/disruption.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { RiskPolicy } from "../../../resources/risk/risk.ts";
import { KubernetesRollout } from "../../../resources/kubernetes/upgrade.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { isPending, MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { findHold, type Hold } from "../../../resources/maintenance/hold.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { UpgradeReason } from "../../../resources/reasons/upgrade.ts";
import { ClusterSecretsRotationStatus } from "../../../resources/rotation/rotation.ts";
import {
  isReverting,
  TalosUpgradeStatus,
  UpgradeRollout,
} from "../../../resources/talos/talos_version.ts";
import { type HealthPorts } from "../../rollout/gate/gate.ts";
import {
  type ClusterRegression,
  type Recheck,
  RECHECK_SOURCES,
  recheckCluster,
} from "../../rollout/scheduling/cluster_recheck.ts";
import { findTarget, OTHER_TARGETS } from "../../shared/talos_target.ts";
import { admissionKeyOf } from "./upgrade_facts.ts";
import { hasEtcd, listUpNext, type Order, orderUpgrades } from "./upgrade_order.ts";
import { CLUSTER_HOLDS } from "../../shared/holds.ts";

const INPUTS = {
  machines: many(MachineUpgrade, LABEL_CLUSTER),
  sets: many(MachineSet, LABEL_CLUSTER),
  status: quiet(one(TalosUpgradeStatus)),
  bootstrap: one(ClusterBootstrapStatus),
  holds: CLUSTER_HOLDS,
  rotation: one(ClusterSecretsRotationStatus),
  kubernetes: one(KubernetesRollout),
  checks: many(KubernetesHealthCheck, LABEL_CLUSTER),
  policy: first(every(RiskPolicy)),
  disruptions: one(ClusterDisruptions),
  peers: OTHER_TARGETS,
  recheck: RECHECK_SOURCES,
};

type RolloutFacts = FactsOf<typeof INPUTS> & {
  readonly order: Order;
  readonly isReverting: boolean;
  readonly nowMs: number;
  /** The upgraded machines were rechecked, because workers are next. */
  readonly isRechecked?: boolean;
  readonly regression?: ClusterRegression | undefined;
};

/** The interval between two rechecks of the upgraded machines, in ms. */
const RECHECK_MS = 5_000;

export function upgradeRolloutController(
  ports: HealthPorts & { readonly clock: Clock },
): Controller {
  const { talos, clock } = ports;
  return defineController({
    name: "upgrade.UpgradeRolloutController",
    primary: Cluster,
    inputs: INPUTS,
    output: UpgradeRollout,
    keepsPrimary: false,
    gather: async (cluster, reader, { inputs, signal }) => {
      const version = cluster.spec.talosVersion;
      const facts = {
        ...inputs,
        version,
        isReverting: isReverting(version, inputs.status),
        budget: disruptionBudgetOf(
          settingsOf(cluster.metadata),
          inputs.policy,
          inputs.checks.length > 0,
        ),
        unavailable: inputs.disruptions?.spec.unavailable ?? [],
      };
      const [next] = orderUpgrades(facts).next;
      const machine = next && hasEtcd(next)
        ? await reader.find(Machine, next.metadata.id)
        : undefined;
      // An unreachable member is not the leader.
      const member = machine &&
        await talos.etcdStatus(await findTarget(machine, reader), { signal }).catch(() =>
          undefined
        );
      const leader = member !== undefined && member.leader === member.memberId
        ? machine?.metadata.id
        : undefined;
      const found = {
        order: orderUpgrades({ ...facts, leader }),
        isReverting: facts.isReverting,
        nowMs: clock.nowMs(),
      };
      const recheck = recheckOf(cluster, { ...inputs, ...found });
      const regression = recheck && await recheckCluster(recheck, { ports, reader, signal });
      return { ...found, isRechecked: recheck !== undefined, regression };
    },
    plan: planUpgradeRollout,
  });
}

/** The recheck before workers start. A rollback must not be stopped by the machines that it fixes. */
function recheckOf(cluster: Resource<typeof Cluster>, facts: RolloutFacts): Recheck | undefined {
  const { order: { next }, machines, isReverting, nowMs } = facts;
  if (isReverting || next.length === 0 || next.some(hasEtcd)) return undefined;
  if (findBlocker(facts) !== undefined) return undefined;
  const { talosVersion } = cluster.spec;
  const upgraded = new Set(
    machines.filter(({ spec }) =>
      spec.standing === UpgradeState.CURRENT && spec.target?.version === talosVersion
    ).map(({ metadata }) => metadata.id),
  );
  return {
    cluster: cluster.metadata.id,
    next: next.map(({ metadata }) => metadata.id),
    change: `the Talos upgrade to ${talosVersion}`,
    isUpgraded: ({ machine, purpose }) => purpose === "upgrade" && upgraded.has(machine),
    nowMs,
  };
}

function findUpgradeHold({ holds, nowMs }: RolloutFacts): Hold | undefined {
  return findHold(holds, "startOperation", { nowMs });
}

function findBlocker(facts: RolloutFacts): Reason | undefined {
  return facts.order.reason ?? findUpgradeHold(facts)?.blocker ?? whyBusy(facts);
}

function whyRegressed({ regression }: RolloutFacts): Reason | undefined {
  if (regression === undefined) return undefined;
  return regression.isSettled
    ? RolloutReason.RolloutStopped(regression.message)
    : UpgradeReason.TalosUpgradeInProgress(`waiting, because ${regression.message}`);
}

/**
 * The already upgraded machines that may get another image despite a regression, since it may fix
 * them.
 */
function fixesOf(version: string, { order, regression }: RolloutFacts): Order["next"] {
  return order.next.filter(({ metadata, spec }) =>
    regression?.upgradedBefore?.includes(metadata.id) && spec.installed?.version === version
  );
}

function planUpgradeRollout(
  cluster: Resource<typeof Cluster>,
  facts: RolloutFacts,
): Plan<typeof UpgradeRollout> {
  const { machines, order, sets } = facts;
  const { talosVersion } = cluster.spec;
  if (!machines.some(({ spec }) => isPending(spec, talosVersion))) {
    return { kind: "destroy", reason: "no machine needs a Talos upgrade" };
  }
  const hold = findUpgradeHold(facts);
  const blocker = findBlocker(facts) ?? whyRegressed(facts);
  const admitted = blocker === undefined ? order.next : fixesOf(talosVersion, facts);
  const reason = blocker ?? whyWaiting(facts);
  const quotas = sets.map(({ metadata: { id } }) =>
    [
      id,
      admitted.filter(({ metadata }) => metadata.labels[LABEL_MACHINE_SET] === id).length,
    ] as const
  );
  return {
    kind: "write",
    spec: {
      machineSetsUpgradeQuota: Object.fromEntries(quotas),
      admitted: admitted.map(admissionKeyOf),
      upNext: blocker ? [] : listUpNext({ ...facts, version: talosVersion }).map(admissionKeyOf),
      heldBy: messageOf(reason),
      heldByCode: reason?.code ?? "",
    },
    // A maintenance window opens and closes without a watch event.
    ...(facts.holds.maintenance === undefined
      ? {}
      : { retryAfterMs: hold?.retryAfterMs ?? 60_000 }),
    ...(facts.isRechecked ? { retryAfterMs: RECHECK_MS } : {}),
  };
}

function whyBusy(
  { bootstrap, rotation, kubernetes, machines, order, isReverting }: RolloutFacts,
): Reason | undefined {
  const busy = UpgradeReason.UpgradeWaitsForOtherOperation;
  if (bootstrap?.spec.bootstrapped !== true) return busy("etcd is not bootstrapped yet");
  // Wait while the API server of that control plane may be down, unless that machine is next: it
  // may need the new Talos version.
  const isOtherChanging = machines.some((machine) =>
    machine.metadata.id === kubernetes?.spec.step?.machine && hasEtcd(machine) &&
    !order.next.includes(machine)
  );
  if (isOtherChanging && !isReverting) {
    return busy("a Kubernetes upgrade is updating a control plane");
  }
  return rotation?.spec.phase ? busy("the CA rotation must finish first") : undefined;
}

/** What blocks a machine that has started, and waits for the disruption budget or a health check. */
function whyWaiting({ disruptions, machines }: RolloutFacts): Reason | undefined {
  const started = machines.filter(({ spec }) => spec.standing === UpgradeState.UPGRADING);
  return disruptions?.spec.waits
    .filter(({ machine }) => started.some(({ metadata }) => metadata.id === machine))
    .map(({ reason, reasonCode }) => storedReason(reasonCode, reason))
    .find(({ severity }) => severity === "blocked");
}
