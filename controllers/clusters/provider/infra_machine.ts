// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Writes the InfraMachine resources that tell a static provider the desired state of each machine.
 *
 * A provider wipes a machine when it is accepted and whenever its wipe ID changes. The ID changes
 * only when both the MachineSetNode that used the machine and its ClusterMachine are gone. No other
 * MachineSetNode gets the machine before the provider has reported the wipe.
 *
 * @module
 */

import type { Reason } from "../../../lib/base/reason.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { type FactsOf, follow, one, quiet } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import {
  InfraMachineConfigSpec_AcceptanceStatus as Acceptance,
  InfraMachineConfigSpec_MachinePowerState as RequestedPower,
  InfraMachineSpec_MachinePowerState as Power,
} from "../../../proto/gen/omni/specs_pb.ts";
import { MachineStatusEvent_MachineStage as Stage } from "../../../proto/gen/talos/machine_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import {
  ANNOTATION_ENDED_POWER_OFF as ENDED_POWER_OFF,
  ANNOTATION_LAST_FAILURE,
  ANNOTATION_NOT_READY_CODE,
  ANNOTATION_NOT_READY_REASON,
  ANNOTATION_STATUS_BEFORE_WIPE,
  ANNOTATION_TAKEN_BY,
  LABEL_ACCEPT_PENDING,
  LABEL_CLUSTER,
  LABEL_READY_TO_USE,
  LABEL_STATIC_MACHINE,
} from "../../../resources/labels.ts";
import { NodeUniqueToken } from "../../../resources/link/link.ts";
import { MachineInstallation } from "../../../resources/machine/installation.ts";
import { MachineStatus, MachineStatusSnapshot } from "../../../resources/machine/machine.ts";
import {
  digestOfToken,
  InfraMachine,
  InfraMachineConfig,
  InfraMachineRegistration,
  InfraMachineStatus,
} from "../../../resources/provider/infra_machine.ts";
import { InfraMachineBMCConfig } from "../../../resources/provider/bmc_config.ts";
import { ProviderReason } from "../../../resources/reasons/provider.ts";
import type { TeardownPort } from "../../shared/teardown_port.ts";
import { membershipLabels, originLabels } from "../../machines/inventory/provider_labels.ts";
import { allocationKey } from "../../machines/inventory/static_machine.ts";
import { MachineRestoreCheck } from "../../../resources/backup/restore_check.ts";

const NODE = one(MachineSetNode);

const INPUTS = {
  current: quiet(one(InfraMachine)),
  config: one(InfraMachineConfig),
  report: one(InfraMachineStatus),
  status: one(MachineStatus),
  snapshot: one(MachineStatusSnapshot),
  token: one(NodeUniqueToken),
  node: NODE,
  restoreCheck: one(MachineRestoreCheck),
  member: one(ClusterMachine),
  installation: one(MachineInstallation),
  applied: one(ClusterMachineConfigStatus),
  cluster: follow(NODE, Cluster, (node) => node?.metadata.labels[LABEL_CLUSTER]),
};

type Facts = FactsOf<typeof INPUTS>;

export function infraMachineController(
  { teardown }: { readonly teardown: TeardownPort },
): Controller {
  return defineController({
    name: "provider.InfraMachineController",
    primary: InfraMachineRegistration,
    inputs: INPUTS,
    output: InfraMachine,
    plan: planInfraMachine,
    // A deleted machine that rejoins may hold data, so an old acceptance must not cause a wipe.
    finalize: async ({ metadata: { id } }, { signal }) => {
      await teardown.tearDown(InfraMachineConfig, [id], { signal });
      await teardown.tearDown(InfraMachineBMCConfig, [id], { signal });
    },
  });
}

function planInfraMachine(
  { metadata }: Resource<typeof InfraMachineRegistration>,
  facts: Facts,
): Plan<typeof InfraMachine> {
  if (!(LABEL_STATIC_MACHINE in metadata.labels)) {
    return { kind: "destroy", reason: "its provider is not static" };
  }
  const { current, config, report, node, member, token } = facts;
  const before = current?.metadata.annotations ?? {};
  const [had, asking] = [before[ANNOTATION_TAKEN_BY], node && allocationKey(node.metadata)];
  // After a restore, the machine may run in a cluster that does not list it.
  const isUnconfirmed = facts.restoreCheck !== undefined;
  const hasLeft = had !== undefined && member === undefined && had !== asking;
  const isReleased = hasLeft && !isUnconfirmed;
  const answer = String(report?.metadata.version ?? 0);
  const isUnanswered = isReleased || before[ANNOTATION_STATUS_BEFORE_WIPE] === answer;
  const isKept = member !== undefined || had !== undefined && !isReleased;
  const blocker = isKept ? undefined : findBlocker(facts, isUnanswered);
  const isTaken = isKept || blocker === undefined && node?.metadata.phase === "running";
  const uses = BigInt(current?.spec.wipeId || 0) + (isReleased ? 1n : 0n);
  const acceptanceStatus = acceptanceOf(facts);
  const {
    extraKernelArgs = "",
    requestedRebootId = "",
    cordoned = false,
    powerOffRequestId = "",
  } = config?.spec ?? {};
  const ended = isReleased || isTaken && !isKept ? powerOffRequestId : before[ENDED_POWER_OFF];
  return {
    kind: "write",
    spec: {
      acceptanceStatus,
      extraKernelArgs,
      // A provider power-cycles the machine on any change of this ID, even to empty.
      requestedRebootId: requestedRebootId || current?.spec.requestedRebootId || "",
      cordoned: cordoned || isUnconfirmed,
      powerOffRequestId: powerOffRequestId === ended ? "" : powerOffRequestId,
      preferredPowerState: powerOf(facts),
      clusterTalosVersion: isTaken
        ? facts.cluster?.spec.talosVersion ?? current?.spec.clusterTalosVersion ?? ""
        : "",
      wipeId: uses === 0n ? "" : String(uses),
      installEventId: member && hasSystem(facts) ? uses + 1n : current?.spec.installEventId ?? 0n,
      nodeUniqueToken: token === undefined ? "" : digestOfToken(token.spec.token),
    },
    labels: {
      ...originLabels(metadata.labels),
      ...(isTaken ? membershipLabels((member ?? node)?.metadata.labels ?? {}) : {}),
      ...(isTaken || blocker !== undefined ? {} : { [LABEL_READY_TO_USE]: "" }),
      ...(acceptanceStatus === Acceptance.PENDING ? { [LABEL_ACCEPT_PENDING]: "" } : {}),
    },
    annotations: {
      ...(isTaken ? { [ANNOTATION_TAKEN_BY]: asking ?? had ?? "" } : {}),
      ...(ended ? { [ENDED_POWER_OFF]: ended } : {}),
      ...(isUnanswered ? { [ANNOTATION_STATUS_BEFORE_WIPE]: answer } : {}),
      ...(blocker === undefined ? {} : {
        [ANNOTATION_NOT_READY_REASON]: blocker.message,
        [ANNOTATION_NOT_READY_CODE]: blocker.code,
      }),
    },
    ...(blocker === undefined || acceptanceStatus === Acceptance.REJECTED
      ? {}
      : { waiting: blocker }),
  };
}

/**
 * Acceptance causes a wipe, so a new acceptance is deferred while the machine may be in a cluster.
 * Earlier releases could store an acceptance for such a machine.
 */
function acceptanceOf({ config, current, member, restoreCheck }: Facts): Acceptance {
  const requested = config?.spec.acceptanceStatus ?? Acceptance.PENDING;
  const isNew = requested === Acceptance.ACCEPTED && current?.spec.acceptanceStatus !== requested;
  const mayBeInCluster = member !== undefined || restoreCheck !== undefined;
  return isNew && mayBeInCluster ? Acceptance.PENDING : requested;
}

/** Why the machine cannot be allocated to a cluster. */
function findBlocker({ config, report }: Facts, isUnanswered: boolean): Reason | undefined {
  if (config?.spec.acceptanceStatus !== Acceptance.ACCEPTED) {
    return ProviderReason.MachineNotAccepted(config?.spec.acceptanceStatus === Acceptance.REJECTED);
  }
  if (config.spec.cordoned) return ProviderReason.ProviderMachineCordoned();
  // A status does not say which wipe it refers to, and one from before the last wipe also says
  // "ready".
  const isClean = !isUnanswered && report?.spec.readyToUse && !report.spec.installed &&
    !(LABEL_CLUSTER in report.metadata.labels);
  return isClean ? undefined : ProviderReason.WaitingForProviderWipe();
}

/** A free machine is powered off, but only after it has reported its hardware. */
function powerOf({ config, status }: Facts): Power {
  const requested = config?.spec.powerState ?? RequestedPower.POWER_STATE_DEFAULT;
  const isOn = requested === RequestedPower.POWER_STATE_DEFAULT
    ? !status?.spec.hardware?.blockdevices.length
    : requested === RequestedPower.POWER_STATE_ON;
  return isOn ? Power.POWER_STATE_ON : Power.POWER_STATE_OFF;
}

/** Whether Talos is installed; the provider then boots the machine from its disk. */
function hasSystem({ installation, applied, snapshot }: Facts): boolean {
  if (installation?.spec.systemDisk) return true;
  const stage = snapshot?.spec.machineStatus?.stage;
  const hasFailed = ANNOTATION_LAST_FAILURE in (snapshot?.metadata.annotations ?? {});
  return Boolean(applied?.spec.clusterMachineConfigSha256) && !hasFailed &&
    (stage === Stage.REBOOTING || stage === Stage.RUNNING);
}
