// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Records the volumes of each cluster machine that has encrypted volumes or volumes of the user. The
 * machine is read in each boot and after each configuration change.
 *
 * @module
 */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { type FactsOf, one } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfig } from "../../../resources/config/machine_config.ts";
import { MachineVolumeStatus } from "../../../resources/risk/machine_volume_status.ts";
import type { TalosApi } from "../../../talos/api.ts";
import { documentsOf } from "../../config/config_text.ts";
import { LIVE_STATUS } from "../../shared/live_status.ts";
import { BOOT, TARGET } from "../../shared/talos_target.ts";
import { isApplied } from "../config_risk/machine_facts.ts";
import { summarize, summarizeRedacted } from "../config_risk/summary.ts";
import {
  hasOwnVolumes,
  isAssumptionUnsafe,
  recordVolumes,
  type VolumeObservation,
} from "../config_risk/volume_record.ts";
import { volumesOf } from "../config_risk/volumes.ts";
import { RUNNING_CONFIG_STATUS } from "../../shared/rollout_inputs.ts";

type VolumePort = Pick<TalosApi, "readConfiguration" | "readVolumes">;

/** The interval at which a volume that has not opened is read again. */
const REREAD_MS = 30_000;

/** Spares most machines the parsing of their configuration. */
const MAY_HAVE_VOLUMES = /\bslot:|VolumeConfig\n(?!name: EPHEMERAL\n)/;

const INPUTS = {
  config: one(ClusterMachineConfig),
  applied: RUNNING_CONFIG_STATUS,
  current: one(MachineVolumeStatus),
  live: LIVE_STATUS,
  target: TARGET,
  boot: BOOT,
};

type Facts = FactsOf<typeof INPUTS>;

export function machineVolumeStatusController(
  { talos }: { readonly talos: VolumePort },
): Controller {
  return defineController({
    name: "risk.MachineVolumeStatusController",
    primary: ClusterMachine,
    inputs: INPUTS,
    output: MachineVolumeStatus,
    keepsPrimary: false,
    gather: async (_machine, _reader, { inputs, signal }) => ({
      observation: await observe(talos, inputs, signal),
    }),
    plan: planMachineVolumeStatus,
  });
}

function isTracked({ config, applied, current }: Facts): boolean {
  const text = applied?.spec.redactedCurrentMachineConfig ?? "";
  if (text === "") return false;
  if (current !== undefined) return true;
  if (MAY_HAVE_VOLUMES.test(text) && hasOwnVolumes(summarizeRedacted(text).volumes)) return true;
  const data = config?.spec.data;
  return data !== undefined && !isApplied(data, applied) && hasOwnVolumes(summarize(data).volumes);
}

async function observe(
  talos: VolumePort,
  facts: Facts,
  signal: AbortSignal,
): Promise<VolumeObservation | undefined> {
  const { applied, current, live, target, boot } = facts;
  const isUp = live?.stage === Stage.MACHINE_STAGE_BOOTING ||
    live?.stage === Stage.MACHINE_STAGE_RUNNING;
  if (!isUp || applied === undefined || target?.credentials === undefined) return undefined;
  const isCurrent = current?.spec.boot === boot && current.spec.isComplete &&
    current.spec.configSha256 === applied.spec.clusterMachineConfigSha256;
  if (isCurrent || !isTracked(facts)) return undefined;
  const documents = documentsOf(await talos.readConfiguration(target, { signal }) ?? "") ?? [];
  if (documents.length === 0) return undefined;
  return {
    boot,
    configured: volumesOf(documents),
    reported: await talos.readVolumes(target, { signal }),
    isAssumed: current === undefined && isAssumptionUnsafe(applied) &&
      applied.spec.appliedInBoot === boot,
  };
}

function planMachineVolumeStatus(
  { metadata: { labels } }: Resource<typeof ClusterMachine>,
  { applied, current, observation }: Facts & {
    readonly observation: VolumeObservation | undefined;
  },
): Plan<typeof MachineVolumeStatus> {
  const configSha256 = applied?.spec.clusterMachineConfigSha256 ?? "";
  if (observation === undefined) {
    return current === undefined || configSha256 === ""
      ? { kind: "destroy", reason: "the machine has reported no encrypted or user volumes" }
      : { kind: "write", labels, spec: current.spec };
  }
  const { boot, configured, reported } = observation;
  const volumes = recordVolumes(observation, current?.spec.volumes ?? []);
  const isComplete = [...configured.keys()]
    .every((id) => (reported.get(id)?.state ?? "open") === "open");
  return {
    kind: "write",
    labels,
    spec: { boot, configSha256, volumes, isComplete },
    ...!isComplete && { retryAfterMs: REREAD_MS },
  };
}
