// SPDX-License-Identifier: AGPL-3.0-or-later

/** Publishes the progress of a cluster's Talos upgrade, and why it waits or has failed. @module */

import { about, type Reason, SEVERITIES } from "../../../lib/base/reason.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { talosMinor } from "../../../lib/lang/version.ts";
import {
  MachineUpgradeSpec_Standing as UpgradeState,
  MachineUpgradeSpec_Step as Step,
} from "../../../proto/gen/batuta/upgrade_pb.ts";
import { every, type FactsOf, many, one } from "../../../lib/cosi/inputs.ts";
import { TalosUpgradeStatusSpec_Phase as Phase } from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import {
  describeUpgrade,
  isPending,
  MachineUpgrade,
} from "../../../resources/machine/machine_upgrade.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { UpgradeReason } from "../../../resources/reasons/upgrade.ts";
import { talosOf } from "../../../resources/talos/compatibility.ts";
import {
  isReverting,
  OfferedTalosVersion,
  TalosUpgradeStatus,
  UpgradeRollout,
} from "../../../resources/talos/talos_version.ts";
import { listed } from "../../shared/listed.ts";
import { admissionKeyOf } from "./upgrade_facts.ts";
import { listFailed } from "./upgrade_order.ts";
import { upgradeReason } from "./upgrade_reason.ts";

const INPUTS = {
  machines: many(MachineUpgrade, LABEL_CLUSTER),
  rollout: one(UpgradeRollout),
  current: one(TalosUpgradeStatus),
  contract: one(ClusterConfigVersion),
  offered: every(OfferedTalosVersion),
};

type StatusFacts = FactsOf<typeof INPUTS>;
type Upgrades = StatusFacts["machines"];

export function talosUpgradeStatusController(): Controller {
  return defineController({
    name: "upgrade.TalosUpgradeStatusController",
    primary: Cluster,
    inputs: INPUTS,
    output: TalosUpgradeStatus,
    plan: planTalosUpgradeStatus,
  });
}

function planTalosUpgradeStatus(
  cluster: Resource<typeof Cluster>,
  facts: StatusFacts,
): Plan<typeof TalosUpgradeStatus> {
  const { machines, current, rollout } = facts;
  const version = cluster.spec.talosVersion;
  const labels = { [LABEL_CLUSTER]: cluster.metadata.id };
  const pending = machines.filter(({ spec }) => isPending(spec, version));
  const aside = [
    ...named("locked", UpgradeState.LOCKED, machines),
    ...named("out of service", UpgradeState.OUT_OF_SERVICE, machines),
    ...named("unreachable", UpgradeState.AWAY, machines),
  ];
  if (pending.length === 0) {
    const spec = {
      phase: Phase.Done,
      status: aside.join("; "),
      lastUpgradeVersion: version,
      upgradeVersions: targetsOf(cluster, facts),
    };
    return { kind: "write", labels, spec };
  }
  const last = current?.spec.lastUpgradeVersion ?? pending[0]?.spec.installed?.version ?? version;
  const failed = listFailed(machines, version);
  const error = describeMachines(failed);
  const { admitted, heldBy, heldByCode, heldBySubjects } = rollout?.spec ?? {};
  // `heldBy` says why the machines that are next cannot start.
  const starting = new Set(heldBy ? [] : admitted);
  const active = pending.filter((machine) =>
    machine.spec.step !== Step.NONE || starting.has(admissionKeyOf(machine))
  );
  const isAllAway = pending.every(({ spec }) => spec.standing === UpgradeState.AWAY);
  const isChecking = heldByCode === UpgradeReason.UpgradeCheckFailed.code;
  const step = describeMachines(isChecking ? [] : active) || heldBy ||
    (isAllAway ? describeMachines(pending) : "selecting the next machine to upgrade");
  const held = heldByCode ? storedReason(heldByCode, "", heldBySubjects) : undefined;
  const cause = mostUrgent(failed) ?? mostUrgent(active) ?? held ??
    mostUrgent(isAllAway ? pending : []) ?? UpgradeReason.TalosUpgradeInProgress("");
  const done = machines.filter(({ spec }) =>
    spec.standing === UpgradeState.CURRENT && !isPending(spec, version)
  );
  return {
    kind: "write",
    labels,
    waiting: { ...cause, message: error || step },
    spec: {
      phase: error === "" ? phaseOf(version, last, pending, facts) : Phase.Failed,
      error,
      step,
      status: [`${done.length} of ${machines.length} machines are up to date`, ...aside].join("; "),
      lastUpgradeVersion: last,
      // During a rollback this remains the version that is being abandoned.
      currentUpgradeVersion: version === last ? current?.spec.currentUpgradeVersion ?? "" : version,
    },
  };
}

function phaseOf(
  version: string,
  last: string,
  pending: Upgrades,
  { current }: StatusFacts,
): Phase {
  if (isReverting(version, current)) return Phase.Reverting;
  return version === last && pending.every(({ spec }) => spec.installed?.version === version)
    ? Phase.UpdatingMachineSchematics
    : Phase.Upgrading;
}

function named(word: string, standing: UpgradeState, machines: Upgrades): string[] {
  const some = machines.filter(({ spec }) => spec.standing === standing);
  return some.length === 0 ? [] : [`${word}: ${listed(some)}`];
}

/** The most urgent reason among some machines. Without subjects, it is about its own machine. */
function mostUrgent(machines: Upgrades): Reason | undefined {
  const rank = ({ severity }: Reason): number => SEVERITIES.indexOf(severity);
  return machines.flatMap(({ metadata, spec }) => {
    const reason = upgradeReason(spec);
    return reason === undefined ? [] : reason.subjects ? reason : about(reason, [metadata.id]);
  })
    .sort((a, b) => rank(b) - rank(a))[0];
}

/** The status messages of some machines, grouped by message. */
function describeMachines(machines: Upgrades): string {
  return [...Map.groupBy(machines, ({ spec }) => describeUpgrade(spec))].slice(0, 3)
    .map(([text, some]) => `${listed(some)}: ${text}`).join("; ");
}

/** The recommended upgrade targets that support the cluster's Kubernetes version. */
function targetsOf(
  { spec }: Resource<typeof Cluster>,
  { offered, contract }: StatusFacts,
): string[] {
  const byId = new Map(offered.map((version) => [version.metadata.id, version]));
  return (byId.get(spec.talosVersion)?.spec.upgradableTalosVersions ?? []).filter((id) => {
    const target = byId.get(id);
    return target?.spec.compatibleKubernetesVersions.includes(spec.kubernetesVersion) &&
      talosMinor(talosOf(target)) >= talosMinor(contract?.spec.version ?? "");
  });
}
