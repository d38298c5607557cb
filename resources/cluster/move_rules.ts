// SPDX-License-Identifier: AGPL-3.0-or-later

/** The resources that define a cluster, which no client may change while the cluster moves. @module */

import type { DescMessage } from "@bufbuild/protobuf";
import { sh } from "../../lib/base/shell.ts";
import type { Metadata, Refuse, ResourceType } from "../../lib/cosi/resource.ts";
import { ConfigPatch } from "../config/config_patch.ts";
import { KubernetesHealthCheck } from "../kubernetes/health_check.ts";
import { KubernetesManifestGroup } from "../kubernetes/manifests.ts";
import { LABEL_CLUSTER, LABEL_MACHINE } from "../labels.ts";
import { GRPCTunnelConfig } from "../link/join_config.ts";
import { MachineInstallDiskConfig } from "../machine/installation.ts";
import { MachineLabel } from "../machine/machine.ts";
import { ClusterMaintenance } from "../maintenance/cluster_maintenance.ts";
import { DisruptionRequest } from "../maintenance/disruption.ts";
import { RiskAcknowledgement } from "../risk/risk.ts";
import type { Rule, RuleContext } from "../rules.ts";
import { ClusterSite } from "../site/site.ts";
import { ExtensionsConfiguration } from "../talos/extensions.ts";
import { KernelArgs } from "../talos/kernel_args.ts";
import { Cluster } from "./cluster.ts";
import { ClusterMove, ClusterTemplateRecord } from "./handover.ts";
import { MachineSet, MachineSetNode, NodeForceDestroyRequest } from "./machine_set.ts";
import { ClusterConfigVersionContract } from "./contract.ts";

/** The types of a cluster's definition, by what links a resource to the cluster. */
export const DEFINITION: Readonly<Record<"id" | "label" | "machine", readonly ResourceType[]>> = {
  id: [ClusterConfigVersionContract, Cluster, ClusterMaintenance, ClusterTemplateRecord],
  label: [
    MachineSet,
    ConfigPatch,
    ExtensionsConfiguration,
    KubernetesHealthCheck,
    KubernetesManifestGroup,
    RiskAcknowledgement,
    MachineSetNode,
  ],
  machine: [MachineLabel, KernelArgs, MachineInstallDiskConfig, GRPCTunnelConfig],
};

interface Owners {
  readonly cluster?: string | undefined;
  readonly machine?: string | undefined;
}

function ownersOf(
  { type, id, labels }: Metadata,
): Owners {
  const isOneOf = (...types: ResourceType[]) => types.some((each) => each.type === type);
  if (isOneOf(...DEFINITION.id, ClusterSite)) return { cluster: id };
  if (isOneOf(...DEFINITION.machine, DisruptionRequest, NodeForceDestroyRequest)) {
    return { machine: id };
  }
  return isOneOf(...DEFINITION.label)
    ? { cluster: labels[LABEL_CLUSTER], machine: labels[LABEL_MACHINE] }
    : {};
}

/** Refuses a change if one of these clusters, or the cluster of one of these machines, is moving. */
export function refuseIfMoving(
  owners: readonly Owners[],
  refuse: Refuse,
  { find }: Pick<RuleContext, "find">,
): void {
  const name = owners.flatMap((
    { cluster, machine },
  ) => [cluster, machine && find(MachineSetNode, machine)?.metadata.labels[LABEL_CLUSTER]])
    .find((each) => each && find(ClusterMove, each));
  if (name === undefined) return;
  const command = sh`batuta ctl cluster move ${name} --to CONTEXT`;
  refuse(
    `cluster "${name}"`,
    `is moving between servers; repeat "${command}" to finish the move, or add --abort`,
  );
}

/** A change would be lost on the other server, and after an unlock both servers would act. */
export const checkNotMoving: Rule<DescMessage> = ({ metadata, stored }, refuse, context) =>
  refuseIfMoving([metadata, stored?.metadata ?? metadata].map(ownersOf), refuse, context);
