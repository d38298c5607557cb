// SPDX-License-Identifier: AGPL-3.0-or-later

/** The inputs from which the rollouts of one machine are recorded. @module */

import {
  type FactsOf,
  group,
  narrowed,
  one,
  parent,
  partitioned,
  quiet,
} from "../../../lib/cosi/inputs.ts";
import type { Timestamp } from "@bufbuild/protobuf/wkt";
import { CONFIG_INPUTS } from "../../config/generate/config_inputs.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { MachineRolloutStatusSpec_Availability as Availability } from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { MachineDisruptionSpec_Step as DisruptionStep } from "../../../proto/gen/batuta/disruption_pb.ts";
import { MACHINE_HEALTH } from "./health.ts";
import { machineLockOf } from "../../safety/guards/slot_state.ts";
import { BROKEN_WORKLOADS } from "./broken_workloads.ts";
import { BOOT } from "../../shared/talos_target.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { AppliedPatches, ConfigRollback } from "../../../resources/config/config_rollback.ts";
import { ClusterCanaries } from "../../../resources/config/config_verification.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { KubernetesRollout } from "../../../resources/kubernetes/upgrade.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { DisruptionRequest, MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { MachineRolloutStatus } from "../../../resources/rollout/rollout.ts";
import { SecretRotation } from "../../../resources/rotation/rotation.ts";
import { MachineExtensions } from "../../../resources/talos/extensions.ts";
import { TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";

/** A change of a shared resource wakes only the machines that it concerns. */
export const RECORD_INPUTS = {
  current: quiet(one(MachineRolloutStatus)),
  cluster: partitioned(
    Cluster,
    LABEL_CLUSTER,
    (spec) => ({ shared: [spec?.talosVersion, spec?.kubernetesVersion], own: [] }),
  ),
  rotation: partitioned(
    SecretRotation,
    LABEL_CLUSTER,
    (spec) => ({ shared: spec?.phase ? spec.component : undefined, own: [] }),
  ),
  canaries: partitioned(ClusterCanaries, LABEL_CLUSTER, (spec) => ({
    own: spec?.canaries.map(({ machine }) => [machine, true] as const) ?? [],
  })),
  slots: partitioned(MachineSetSlots, LABEL_MACHINE_SET, (spec) => ({
    own: spec?.slots.map(({ machine, number }) => [machine, number] as const) ?? [],
  })),
  node: one(MachineSetNode),
  link: narrowed(Machine, (spec) => spec?.connected),
  member: narrowed(ClusterMachineStatus, (spec) => [spec?.outOfService, spec?.isRemoved]),
  patches: one(ClusterMachineConfigPatch),
  /** Their changes arrive through `config`. */
  sources: quiet(group(CONFIG_INPUTS)),
  config: one(ClusterMachineConfig),
  status: one(ClusterMachineConfigStatus),
  rollback: one(ConfigRollback),
  upgrade: one(MachineUpgrade),
  extensions: quiet(one(MachineExtensions)),
  request: one(DisruptionRequest),
  disruption: narrowed(
    MachineDisruption,
    (spec) =>
      spec &&
      [
        spec.step,
        spec.purpose,
        spec.reasonCode,
        spec.reboot && spec.reason,
        spec.reboot?.sent,
        spec.reboot?.isStalled,
      ],
  ),
  boot: quiet(BOOT),
  health: MACHINE_HEALTH,
  drains: BROKEN_WORKLOADS,
  /** Only a machine's first record reads these, to join the rollouts that are under way. */
  earlier: quiet(group({
    patches: one(AppliedPatches),
    talos: parent(TalosUpgradeStatus, LABEL_CLUSTER),
    kubernetes: parent(KubernetesRollout, LABEL_CLUSTER),
  })),
};

/** The inputs of a machine that has got its first configuration. */
export interface RecordFacts extends FactsOf<typeof RECORD_INPUTS> {
  readonly machine: Resource<typeof ClusterMachine>;
  readonly cluster: Resource<typeof Cluster>;
  readonly config: Resource<typeof ClusterMachineConfig>;
  readonly status: Resource<typeof ClusterMachineConfigStatus>;
  readonly now: Timestamp;
}

/** Whether a rollout can reach the machine. One that is leaving counts as locked. */
export function availabilityOf({ node, link, member }: RecordFacts): Availability {
  if (machineLockOf(node?.metadata) || member?.spec.isRemoved) return Availability.LOCKED;
  if (link?.spec.connected) return Availability.AVAILABLE;
  return member?.spec.outOfService ? Availability.OUT_OF_SERVICE : Availability.UNREACHABLE;
}

/** A machine that has its rollout slot may still wait for the disruption budget. */
export function waitsForBudget({ disruption }: RecordFacts): boolean {
  return disruption?.spec.step === DisruptionStep.QUEUED;
}
