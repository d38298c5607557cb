// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Takes over the configuration of a machine that ran before its cluster was imported.
 *
 * The running configuration is recorded as the applied one, so the generated configuration is an
 * ordinary pending change, which needs a rollout slot. It is applied only if it keeps every setting
 * and needs no reboot, or if a user has accepted the changes.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { createHash } from "node:crypto";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { type Plan, wait } from "../../../lib/cosi/plan.ts";
import type { Metadata, Resource } from "../../../lib/cosi/resource.ts";
import {
  type ImportCheck,
  ImportCheckSchema,
} from "../../../proto/gen/batuta/controller_state_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { isImporting } from "../../../resources/cluster/adoption.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import type { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { describeChanges } from "../../../resources/config/import_check.ts";
import { ANNOTATION_ACCEPT_IMPORT_CHANGES } from "../../../resources/labels.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import type { TalosApi } from "../../../talos/api.ts";
import { differences } from "../../../talos/config/adoption/compare.ts";
import { loadConfig } from "../../../talos/config/config_load.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import { type ConfigAction, type ConfigStatusFacts, kept } from "../config_facts.ts";
import { changedSettings, onTalos } from "../../../talos/config/effects/settings.ts";
import { redactedRunningText } from "../../config/config_text.ts";

/** The running configuration of a machine, and how the generated one differs. */
export interface RunningConfig {
  readonly sha256: string;
  readonly redacted: string;
  readonly check: ImportCheck;
}

/** The inputs of an import, in addition to those of the configuration. */
export interface ImportFacts {
  readonly cluster?: Metadata | undefined;
  /** Absent if the machine is not being imported, or cannot be read. */
  readonly running?: RunningConfig | undefined;
}

type Facts = Omit<ConfigStatusFacts, "removal"> & ImportFacts;
type ImportPort = Pick<TalosApi, "readConfiguration" | "tryConfiguration">;

/** The interval at which a change by another tool is noticed, in ms. */
const REREAD_MS = 60_000;

/** The number of differing settings that are named. */
const NAMED = 12;

/** Whether the running configuration has not been taken over yet. */
export function isBeingImported({ cluster, current }: Pick<Facts, "cluster" | "current">): boolean {
  return isImporting(cluster) || current?.spec.importCheck !== undefined;
}

function isAccepted({ cluster }: Facts): boolean {
  return ANNOTATION_ACCEPT_IMPORT_CHANGES in (cluster?.annotations ?? {});
}

/** Reads the configuration of a machine that is being imported. Other machines are not called. */
export async function readRunningConfig(
  talos: ImportPort,
  facts: Facts,
  signal: AbortSignal,
): Promise<RunningConfig | undefined> {
  const { config, current, target, stage } = facts;
  if (!isBeingImported(facts) || config === undefined || target?.credentials === undefined) return;
  if (stage === undefined || stage === Stage.MACHINE_STAGE_MAINTENANCE) return;
  const text = await talos.readConfiguration(target, { signal });
  if (text === undefined) return;
  const sha256 = createHash("sha256").update(text).digest("hex");
  const stored = current?.spec.importCheck;
  if (stored !== undefined && current?.spec.clusterMachineConfigSha256 === sha256) {
    // Once the unlock was accepted with this result, a newer configuration is a user's own change.
    const hasPassed = !isImporting(facts.cluster) && stored.error + describeChanges(stored) === "";
    if (hasPassed || stored.version === config.metadata.version) {
      return { sha256, redacted: current.spec.redactedCurrentMachineConfig, check: stored };
    }
  }
  const { data, generationError } = config.spec;
  const talosVersion = facts.status?.spec.talosVersion ?? "";
  const result = generationError === ""
    ? await compare(talos, target, { text, talosVersion }, data, signal)
    : { differences: [], reboots: false, error: generationError };
  const redacted = redactedRunningText(text, data);
  const check = create(ImportCheckSchema, { version: config.metadata.version, ...result });
  return { sha256, redacted, check };
}

async function compare(
  talos: ImportPort,
  target: TalosTarget,
  { text: running, talosVersion }: { readonly text: string; readonly talosVersion: string },
  data: Uint8Array,
  signal: AbortSignal,
): Promise<Pick<ImportCheck, "differences" | "reboots" | "error">> {
  const generated = new TextDecoder().decode(data);
  try {
    const paths = differences(loadConfig(generated), loadConfig(running));
    const more = paths.length > NAMED ? [`${paths.length - NAMED} more settings`] : [];
    const reboots = await talos.tryConfiguration(target, data, { signal }) === "reboots" ||
      onTalos(changedSettings(running, generated), talosVersion).some(({ effect }) =>
        effect.reboot
      );
    return { differences: [...paths.slice(0, NAMED), ...more], reboots, error: "" };
  } catch (error) {
    // Up to Talos 1.12, a configuration that cannot be parsed has no error code.
    if (codeOf(error) !== "invalidArgument" && codeOf(error) !== "unknown") throw error;
    return { differences: [], reboots: false, error: formatError(error) };
  }
}

/** Plans the status of a machine that is being imported; `undefined` for every other machine. */
export function planImport(
  machine: Resource<typeof ClusterMachine>,
  facts: Facts,
): Plan<typeof ClusterMachineConfigStatus, ConfigAction> | undefined {
  if (!isBeingImported(facts)) return undefined;
  const { config, current, running, status, boot, cluster } = facts;
  if (running === undefined) {
    const waiting = config === undefined
      ? ClusterReason.WaitingForDependency("the machine's configuration")
      : facts.stage === Stage.MACHINE_STAGE_MAINTENANCE
      ? ConfigReason.ConfigLost()
      : facts.isConnected
      ? MachineReason.TalosAPIUnreachable()
      : MachineReason.MachineDisconnected();
    return current === undefined ? wait(waiting) : { ...kept(machine, current), waiting };
  }
  const { check } = running;
  const changes = describeChanges(check);
  const recorded = {
    kind: "write",
    labels: machine.metadata.labels,
    spec: {
      clusterMachineConfigSha256: running.sha256,
      redactedCurrentMachineConfig: running.redacted,
      talosVersion: status?.spec.talosVersion ?? "",
      schematicId: status?.spec.schematic?.fullId ?? "",
      appliedInBoot: boot,
    },
  } as const;
  const waiting = check.error !== ""
    ? ConfigReason.InvalidConfig(check.error)
    : changes !== "" && !isAccepted(facts)
    ? ClusterReason.ImportChangesMachines(`machine ${machine.metadata.id} ${changes}`)
    : isImporting(cluster)
    ? RolloutReason.ClusterLocked()
    : undefined;
  if (waiting === undefined) return { ...recorded, retryAfterMs: 0 };
  return {
    ...recorded,
    spec: { ...recorded.spec, importCheck: check },
    waiting,
    retryAfterMs: REREAD_MS,
  };
}
