// SPDX-License-Identifier: AGPL-3.0-or-later

/** Predicts the disks that installations overwrite, and the risks for their data. @module */

import {
  installDiskRisks,
  OVERWRITE_POLICY,
} from "../../../controllers/safety/risk/install_disk.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import type { InstallDisk } from "../../../proto/gen/batuta/disk_pb.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { describeDisk } from "../../../resources/machine/disks.ts";
import {
  MachineInstallDiskConfig,
  MachineInstallDiskStatus,
} from "../../../resources/machine/installation.ts";
import type { Configs } from "./configs.ts";
import { clustersOf, type Effect, type PreviewContext, readerOf } from "./context.ts";
import type { PredictedRisk } from "./risks.ts";
import { createOverlay } from "../../api/overlay.ts";

interface Prediction {
  readonly disks: Record<string, InstallDisk>;
  readonly risks: PredictedRisk[];
  readonly effects: Effect[];
}

/**
 * Covers the machines that join, which must be in the overlay, and the members that still wait for
 * their installation and get another disk.
 */
export async function predictInstallDisks(
  context: PreviewContext,
  configs: Configs,
  membership: readonly Effect[],
): Promise<Prediction> {
  const { before, after } = context;
  const { disks, risks, effects }: Prediction = { disks: {}, risks: [], effects: [] };
  const clusters = new Map([
    ...membership.filter(({ ref }) => ref.type === Cluster.type).map(({ ref }) =>
      [ref.id, 0] as const
    ),
    ...clustersOf(context, ConfigPatch, MachineInstallDiskConfig, MachineSet, MachineSetNode),
  ]);
  for (const [cluster, change] of clusters) {
    for (
      const { metadata: { id } } of listResources(after, MachineInstallDiskStatus, {
        [LABEL_CLUSTER]: cluster,
      })
    ) {
      await context.pause();
      const member = peekResource(after, ClusterMachine, id);
      if (!member || after.peek(refOf(MachineSetNode, id))?.metadata.phase !== "running") continue;
      const isJoining = before.peek(member.metadata) === undefined;
      const state = createOverlay(after);
      if (!isJoining) {
        await configs.collectPatches(state, id);
        await configs.chooseDisk(state, id);
      }
      const [old, choice] = [before, state].map((each) =>
        peekResource(each, MachineInstallDiskStatus, id)?.spec.choice
      );
      if (choice?.disk === undefined || choice.inputsSha256 === old?.inputsSha256) continue;
      disks[id] = choice.disk;
      const policy = await OVERWRITE_POLICY.read(member, readerOf(after));
      risks.push(
        ...installDiskRisks(id, choice, policy).map((risk) => ({
          risk,
          cluster,
          change,
          machines: [id],
        })),
      );
      if (isJoining) continue;
      const text = `Installs Talos on 1 machine, which overwrites ${describeDisk(choice.disk)}.`;
      effects.push({ ref: refOf(Cluster, cluster), machines: [id], weight: Weight.REBOOTS, text });
    }
  }
  return { disks, risks, effects };
}
