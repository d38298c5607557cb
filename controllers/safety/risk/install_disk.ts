// SPDX-License-Identifier: AGPL-3.0-or-later

/** The risk of an installation on a disk that is not known to be empty. @module */

import {
  derived,
  every,
  first,
  follow,
  type Input,
  many,
  mappedOf,
  one,
  parent,
  quiet,
  type TypesOf,
} from "../../../lib/cosi/inputs.ts";
import {
  DiskContent_Kind as Kind,
  type InstallDiskChoice,
} from "../../../proto/gen/batuta/disk_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { allocationOf } from "../../../resources/cluster/set_allocation.ts";
import {
  ANNOTATION_OVERWRITE_OS,
  LABEL_CLUSTER,
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { describeContent, describeDisk, isEmptyDisk } from "../../../resources/machine/disks.ts";
import { MachineInstallDiskStatus } from "../../../resources/machine/installation.ts";
import { MachineClass, MachineStatus } from "../../../resources/machine/machine.ts";
import { InfraProvider } from "../../../resources/provider/infra_provider.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { RiskPolicy } from "../../../resources/risk/risk.ts";
import type { LocatedRisk, Risk } from "../risk_decision.ts";

/** The settings that allow an installation over an old operating system. */
export interface OverwritePolicy {
  /** The machine's class or provider has consented. */
  readonly hasConsent: boolean;
  /** The server's `risks.confirmDiskOverwrite`. */
  readonly confirms: boolean;
}

/** The policy for a ClusterMachine. Its changes cause no reconcile. */
export const OVERWRITE_POLICY = quiet(derived({
  machineClass: follow(
    parent(MachineSet, LABEL_MACHINE_SET),
    MachineClass,
    (set) => set && allocationOf(set)?.name,
  ),
  provider: follow(
    one(MachineStatus),
    InfraProvider,
    (status) => status?.metadata.labels[LABEL_INFRA_PROVIDER_ID],
  ),
  policy: first(every(RiskPolicy)),
}, ({ machineClass, provider, policy }): OverwritePolicy => ({
  hasConsent: [machineClass, provider].some((each) =>
    each?.metadata.annotations[ANNOTATION_OVERWRITE_OS]?.trim().toLowerCase() === "true"
  ),
  confirms: policy?.spec.confirmDiskOverwrite ?? false,
})));

/** An acknowledgement covers one content of one disk, under any path. */
export function installDiskRisks(
  machine: string,
  choice: InstallDiskChoice | undefined,
  { hasConsent, confirms }: OverwritePolicy,
): Risk[] {
  if (choice?.disk === undefined || isEmptyDisk(choice.disk)) return [];
  const { disk, isOnlyDisk, hasChanged } = choice;
  const kind = disk.content?.kind;
  const isProtected = hasChanged || kind === Kind.DATA;
  const serial = disk.serial && `, serial number ${disk.serial}`;
  return [{
    reason: RiskReason.InstallDiskHasData(`the installation erases ${describeDisk(disk)}${serial}`),
    advice: isOnlyDisk ? "save the data that you need" : "select an empty install disk",
    isCertain: false,
    isStrict: isProtected || confirms || kind === undefined,
    isAccepted: !isProtected && isOnlyDisk &&
      (!confirms || hasConsent && kind === Kind.OPERATING_SYSTEM),
    change: JSON.stringify([machine, disk.id, describeContent(disk.content)]),
  }];
}

const PENDING = {
  statuses: many(MachineInstallDiskStatus, LABEL_CLUSTER),
  member: quiet(one(ClusterMachine)),
  policy: OVERWRITE_POLICY,
};

/** The risks of the members of a Cluster that are not installed yet. */
export const PENDING_DISK_RISKS: Input<TypesOf<typeof PENDING>, LocatedRisk[]> = {
  mapped: mappedOf(PENDING),
  async read(cluster, reader) {
    const found: LocatedRisk[] = [];
    for (const { metadata: { id }, spec } of await PENDING.statuses.read(cluster, reader)) {
      if (spec.choice?.disk === undefined || isEmptyDisk(spec.choice.disk)) continue;
      const member = await reader.find(ClusterMachine, id);
      if (member === undefined) continue;
      const risks = installDiskRisks(id, spec.choice, await OVERWRITE_POLICY.read(member, reader));
      found.push(...risks.map((risk) => ({ risk, machines: [id] })));
    }
    return found;
  },
};
