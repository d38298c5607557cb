// SPDX-License-Identifier: AGPL-3.0-or-later

/** Names the volumes and disks that the wipe or the replacement of a member erases. @module */

import {
  installDiskRisks,
  OVERWRITE_POLICY,
} from "../../../controllers/safety/risk/install_disk.ts";
import { ACCEPTANCE, findRiskHold } from "../../../controllers/safety/risk/risk.ts";
import { describePinnedVolumes } from "../../../controllers/shared/pinned_volumes.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { describeDisk } from "../../../resources/machine/disks.ts";
import { MachineInstallDiskStatus } from "../../../resources/machine/installation.ts";
import { createOverlay } from "../../api/overlay.ts";
import { derive, readerOf } from "../../view/preview/context.ts";
import { describeProviderDisks } from "../../view/preview/wiped_storage.ts";
import type { Operation } from "./operation.ts";

/** The effects of a removal on the member's data. It calls Kubernetes, so hold no mutex. */
export async function describeErasedStorage(
  { state, kubernetes, id, cluster }: Operation,
): Promise<string[]> {
  if (cluster === undefined) return [];
  return [
    ...describeProviderDisks(state, id).map((disk) => `its provider erases ${disk}`),
    ...(await describePinnedVolumes(kubernetes, cluster, [id], readerOf(state))).values(),
  ];
}

/** The disk that the installation of a successor overwrites, and why that would wait. */
export async function describeSuccessorDisk(
  { state, configs, id }: Operation,
  successor: string,
): Promise<string[]> {
  const labels = peekResource(state, MachineSetNode, id)?.metadata.labels;
  if (successor === "" || labels === undefined || configs === undefined) return [];
  const after = createOverlay(state);
  const member = derive(after, ClusterMachine, successor, { spec: {}, labels });
  await configs.collectPatches(after, successor);
  await configs.chooseDisk(after, successor);
  const { disk, message, choice } =
    peekResource(after, MachineInstallDiskStatus, successor)?.spec ?? {};
  const risks = installDiskRisks(
    successor,
    choice,
    await OVERWRITE_POLICY.read(member, readerOf(after)),
  );
  const hold = disk
    ? findRiskHold(risks, await ACCEPTANCE.read(member, readerOf(after)))?.message
    : message;
  return [
    ...choice?.disk
      ? [`the installation of ${successor} overwrites ${describeDisk(choice.disk)}`]
      : [],
    ...hold ? [`${successor} will wait: ${hold}`] : [],
  ];
}
