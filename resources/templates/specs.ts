// SPDX-License-Identifier: AGPL-3.0-or-later

/** Converts the documents of a template to the specs of a cluster and its machine sets. @module */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { parseDuration } from "../../lib/lang/duration.ts";
import { SPEC_LAYOUT, writeYaml } from "../../lib/lang/yaml/write.ts";
import {
  type ClusterSpecSchema,
  MachineSetSpec_MachineAllocation_Type as AllocationType,
  MachineSetSpec_UpdateStrategy as StrategyType,
  type MachineSetSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import type { ClusterDocument, SetDocument, Strategy } from "./model.ts";

/** A protobuf duration; `undefined` unless the duration is positive. */
export function durationOf(text = "0"): { seconds: bigint; nanos: number } | undefined {
  const total = parseDuration(text) ?? 0;
  if (total <= 0) return undefined;
  const nanos = BigInt(Math.floor(total)) * 1_000_000_000n + BigInt(Math.round(total % 1 * 1e9));
  return { seconds: nanos / 1_000_000_000n, nanos: Number(nanos % 1_000_000_000n) };
}

/** The spec of a Cluster. */
export function clusterSpecOf(
  { talos, kubernetes, features = {} }: ClusterDocument,
): MessageInitShape<typeof ClusterSpecSchema> {
  const interval = durationOf(features.backupConfiguration?.interval);
  return {
    talosVersion: (talos?.version ?? "").replace(/^v/, ""),
    kubernetesVersion: (kubernetes?.version ?? "").replace(/^v/, ""),
    features: {
      diskEncryption: features.diskEncryption ?? false,
      enableWorkloadProxy: features.enableWorkloadProxy ?? false,
      useEmbeddedDiscoveryService: features.useEmbeddedDiscoveryService ?? false,
      disablePublicDiscoveryService: features.disablePublicDiscoveryService ?? false,
      enableNodeAuditSkip: features.enableNodeAuditSkip ?? false,
    },
    backupConfiguration: interval && { interval, enabled: true },
  };
}

function configOf({ rolling }: Strategy = {}) {
  return rolling && { rolling: { maxParallelism: rolling.maxParallelism ?? 0 } };
}

/** The spec of a MachineSet. */
export function setSpecOf(set: SetDocument): MessageInitShape<typeof MachineSetSpecSchema> {
  const { machineClass, bootstrapSpec, updateStrategy, upgradeStrategy, deleteStrategy } = set;
  const size = machineClass?.size ?? 0;
  return {
    updateStrategy: StrategyType[updateStrategy?.type ?? "Rolling"],
    updateStrategyConfig: configOf(updateStrategy),
    upgradeStrategy: StrategyType[upgradeStrategy?.type ?? "Unset"],
    upgradeStrategyConfig: configOf(upgradeStrategy),
    deleteStrategy: StrategyType[deleteStrategy?.type ?? "Unset"],
    deleteStrategyConfig: configOf(deleteStrategy),
    bootstrapSpec: bootstrapSpec &&
      { clusterUuid: bootstrapSpec.clusterUUID ?? "", snapshot: bootstrapSpec.snapshot ?? "" },
    machineAllocation: machineClass && {
      name: machineClass.name ?? "",
      machineCount: size === "unlimited" ? 0 : size,
      allocationType: size === "unlimited" ? AllocationType.Unlimited : AllocationType.Static,
    },
  };
}

/** The text of the patch that `install.disk` becomes. */
export function installDiskPatchOf(disk: string): string {
  return writeYaml({ machine: { install: { disk } } }, SPEC_LAYOUT);
}
