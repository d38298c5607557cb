// SPDX-License-Identifier: AGPL-3.0-or-later

/** Names the volumes and disks that the wipe or the replacement of a member erases. @module */

import {
  installDiskRisks,
  OVERWRITE_POLICY,
} from "../../../controllers/safety/risk/install_disk.ts";
import { ACCEPTANCE, findRiskHold } from "../../../controllers/safety/risk_decision.ts";
import { describePinnedVolumes } from "../../../controllers/shared/pinned_volumes.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { describeContent, describeDisk } from "../../../resources/machine/disks.ts";
import { MachineInstallDiskStatus } from "../../../resources/machine/installation.ts";
import { createOverlay } from "../../api/overlay.ts";
import { derive, readerOf } from "../../view/preview/context.ts";
import { describeLostConnection, describeProviderDisks } from "../../view/preview/wiped_storage.ts";
import type { Operation } from "./operation.ts";
import { countMissing } from "../../../controllers/clusters/allocation/allocation_plan.ts";
import { findDemand } from "../../../controllers/clusters/allocation/candidates.ts";
import { findSupply } from "../../../controllers/clusters/allocation/supply.ts";
import { replacementsOf } from "../../../controllers/clusters/allocation/replacements.ts";
import { membersOf } from "../../view/preview/resize.ts";
import { MachineSetAllocation } from "../../../resources/cluster/machine_set_statuses.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { describeVersionChange } from "../../view/preview/version_changes.ts";

/** The effects of a removal on the member's data. It calls Kubernetes, so hold no mutex. */
export async function describeErasedStorage(
  { state, kubernetes, id, cluster }: Operation,
): Promise<string[]> {
  if (cluster === undefined) return [];
  return [
    ...describeProviderDisks(state, id).map((disk) => `its provider erases ${disk}`),
    ...(await describePinnedVolumes(kubernetes, cluster, [id], readerOf(state))).values(),
    ...await describeLostConnection(state, id),
  ];
}

/** The machine that a replacement gets from the set's class now, if there is one. */
async function predictSuccessor(
  { state, clock, id }: Operation,
  setId: string,
): Promise<string | undefined> {
  const [set, reader] = [peekResource(state, MachineSet, setId), readerOf(state)];
  const demand = set && await findDemand(set, reader);
  if (set === undefined || demand === undefined) return undefined;
  const members = membersOf(state, set, clock.nowMs());
  const begun = replacementsOf(members).find(({ old }) => old.id === id);
  if (begun?.successor) return begun.successor.id;
  // The set's other open places are filled first.
  const count = countMissing(set, members) + Number(begun?.named !== "");
  const former = peekResource(state, MachineSetAllocation, setId)?.spec.former ?? [];
  return (await findSupply(set, { demand, count, former, replaced: id }, reader)).free[count - 1];
}

/** The disk that the installation of a successor overwrites, and why that would wait. */
export async function describeSuccessorDisk(
  operation: Operation,
  named: string,
): Promise<string[]> {
  const { state, configs, id, checkReviewed } = operation;
  const labels = peekResource(state, MachineSetNode, id)?.metadata.labels;
  if (labels === undefined || configs === undefined) return [];
  const successor = named || await predictSuccessor(operation, labels[LABEL_MACHINE_SET] ?? "");
  if (successor === undefined) {
    checkReviewed?.([]);
    return ["its class has no free machine yet"];
  }
  const after = createOverlay(state);
  const member = derive(after, ClusterMachine, successor, { spec: {}, labels });
  await configs.collectPatches(after, successor);
  await configs.chooseDisk(after, successor);
  const status = peekResource(after, MachineInstallDiskStatus, successor);
  const { disk, message } = status?.spec ?? {};
  // The successor of a repeated request may be installed already.
  const choice = status?.metadata.labels[LABEL_CLUSTER] ? status.spec.choice : undefined;
  checkReviewed?.(
    choice?.disk ? [`${successor} ${choice.disk.id} ${describeContent(choice.disk.content)}`] : [],
  );
  const risks = installDiskRisks(
    successor,
    choice,
    await OVERWRITE_POLICY.read(member, readerOf(after)),
  );
  const hold = disk
    ? findRiskHold(risks, await ACCEPTANCE.read(member, readerOf(after)))?.message
    : message;
  const change = describeVersionChange(state, successor, labels[LABEL_CLUSTER] ?? "");
  return [
    ...named ? [] : [`the next machine of its class is ${successor}`],
    ...choice?.disk
      ? [`the installation of ${successor} overwrites ${describeDisk(choice.disk)}`]
      : [],
    ...change ? [`${successor} is ${change}`] : [],
    ...risks.filter(({ isAccepted }) => isAccepted)
      .map(({ reason, advice }) => `${reason.message}; ${advice}`),
    ...hold ? [`${successor} will wait: ${hold}`] : [],
  ];
}
