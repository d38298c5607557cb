// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Plans the installation of Talos on a machine without a system disk.
 *
 * Up to Talos 1.13 a machine installs itself when it gets its configuration. If it returns to
 * maintenance mode without a system disk, the installation failed and is retried with a backoff.
 * From 1.14 on the server calls the installer, and applies the configuration after the machine has
 * booted from its disk. Such an installation is finished only when the installer has reported
 * success and the machine has rebooted: a failed installer also leaves a system disk behind.
 *
 * @module
 */

import type { Message, MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs, timestampMs } from "@bufbuild/protobuf/wkt";
import type { Reason } from "../../../lib/base/reason.ts";
import { Secret } from "../../../lib/base/redact.ts";
import { backoffMs, noJitter } from "../../../lib/base/retry.ts";
import type { Plan, Write } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import type { MachineInstallationSpecSchema } from "../../../proto/gen/batuta/installation_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import type { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import type {
  MachineInstallation,
  MachineInstallDiskStatus,
} from "../../../resources/machine/installation.ts";
import type { MachineStatus } from "../../../resources/machine/machine.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { UpgradeReason } from "../../../resources/reasons/upgrade.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import type { LiveStatus } from "../../shared/live_status.ts";
import { talosMinor } from "../../../lib/lang/version.ts";
import { FIRST_MINOR_WITH } from "../../../resources/talos/minors.ts";

/** The inputs of an installation, in addition to the ClusterMachine. */
export interface InstallationFacts {
  readonly current: Resource<typeof MachineInstallation> | undefined;
  /** The version contract of the cluster's configurations. */
  readonly contract: string;
  readonly status: Resource<typeof MachineStatus> | undefined;
  /**
   * The configuration status, which shows whether the machine got a configuration and in which
   * boot.
   */
  readonly told: Resource<typeof ClusterMachineConfigStatus> | undefined;
  readonly disk: Resource<typeof MachineInstallDiskStatus> | undefined;
  /** The installer image reference; absent while it is unknown. */
  readonly image: string | undefined;
  /** Absent until the node token is written to the machine. */
  readonly nodeToken: string | undefined;
  /** The WireGuard key that identifies the current boot. */
  readonly boot: string;
  readonly live: LiveStatus | undefined;
  /** Absent if the Machine no longer exists. */
  readonly target: TalosTarget | undefined;
  /** The last failure that the machine reported; empty for none. */
  readonly words: string;
  /** Set if the cluster is locked. */
  readonly lock: Reason | undefined;
  /** Set if the install disk or the installer image holds the installation back. */
  readonly installHold?: Reason | undefined;
  readonly nowMs: number;
}

/** A call of an installation. */
export type InstallAction =
  | {
    readonly kind: "install";
    readonly target: TalosTarget;
    readonly image: string;
    readonly nodeToken: Secret;
    readonly disk: string;
  }
  | { readonly kind: "reboot"; readonly target: TalosTarget };

/** A failed installation is tried again after this time, in ms; it doubles each time. */
const FIRST_PAUSE_MS = 10_000;
const LONGEST_PAUSE_MS = 30 * 60_000;

/** The reboot is requested again if the machine has not rebooted after this time, in ms. */
const RESTART_MS = 120_000;

const SYSTEM_LOST = "the installer succeeded, but after the reboot no disk has a system";

/** Whether the server must call the installer: the machine or its configuration cannot install. */
export function needsInstallCall(
  status: Resource<typeof MachineStatus> | undefined,
  contract: string,
): boolean {
  const minor = talosMinor(status?.spec.talosVersion ?? "");
  return minor >= FIRST_MINOR_WITH.lifecycleService &&
    Math.max(minor, talosMinor(contract)) >= FIRST_MINOR_WITH.separateInstallation;
}

/** Whether the machine got a configuration, or may have got one. */
export function wasConfigured(
  told: Resource<typeof ClusterMachineConfigStatus> | undefined,
): boolean {
  return Boolean(told?.spec.clusterMachineConfigSha256 || told?.spec.applyingSha256);
}

/** Whether the machine has accepted a configuration, and no installation is left to do or retry. */
export function wasInstalled(
  told: Resource<typeof ClusterMachineConfigStatus> | undefined,
  installation: Resource<typeof MachineInstallation> | undefined,
): boolean {
  return Boolean(told?.spec.clusterMachineConfigSha256) && installation?.spec.systemDisk !== "";
}

/** Why an installation that has failed is not finished; absent if it has not failed. */
export function installationFailure(
  { error = "", wipedInBoot, installingInBoot }: Omit<Progress, "$typeName" | "retryAt">,
): Reason | undefined {
  if (error === "") return undefined;
  return wipedInBoot && wipedInBoot === installingInBoot
    ? UpgradeReason.InstallationNeedsReboot(error)
    : UpgradeReason.InstallationFailed(error);
}

/** The changes that record one more failure. */
export function afterFailure(failuresBefore: number, error: string, nowMs: number) {
  const failures = failuresBefore + 1;
  const backoff = { initialMs: FIRST_PAUSE_MS, maximumMs: LONGEST_PAUSE_MS, random: noJitter };
  return { failures, error, retryAt: timestampFromMs(nowMs + backoffMs(failures, backoff)) };
}

/** The system disk. Empty if there is none, and `undefined` until the disks are known. */
export function systemDiskOf(
  status: Resource<typeof MachineStatus> | undefined,
): string | undefined {
  const devices = status?.spec.hardware?.blockdevices ?? [];
  if (devices.length === 0) return undefined;
  const disk = devices.find(({ systemDisk }) => systemDisk);
  return disk === undefined ? "" : disk.devPath || disk.name;
}

/** The progress of an installation: the fields of the MachineInstallation spec. */
type Progress = Exclude<MessageInitShape<typeof MachineInstallationSpecSchema>, Message>;

/** The next step: the new progress, and an action or a wait. */
type Step = Omit<Write<typeof MachineInstallation, InstallAction>, "kind" | "labels">;

/** Plans the next step of a machine's installation. */
export function planMachineInstallation(
  { metadata: { labels } }: Resource<typeof ClusterMachine>,
  facts: InstallationFacts,
): Plan<typeof MachineInstallation, InstallAction> {
  return { kind: "write", labels, ...nextStep(facts) };
}

function nextStep(facts: InstallationFacts): Step {
  const { current, status, boot, live } = facts;
  const before = progressOf(current);
  const present = systemDiskOf(status);
  const isInMaintenance = live?.stage === Stage.MACHINE_STAGE_MAINTENANCE;
  // A restored state may show an unfinished installation of a machine that runs in its cluster.
  if (before.installingInBoot && live?.stage !== Stage.MACHINE_STAGE_RUNNING) {
    return continueStep(before, facts);
  }
  if (hasStoppedInstalling(facts)) {
    const spec = { ...before, systemDisk: "", error: facts.words };
    return { spec, waiting: UpgradeReason.InstallationIncomplete(facts.words) };
  }
  // A disk that was reported earlier also counts, because it may still contain data.
  const systemDisk = present || before.systemDisk || "";
  if (systemDisk !== "") return { spec: { systemDisk } };
  if (!isInMaintenance || present === undefined) return { spec: before };
  if (!needsInstallCall(status, facts.contract)) return retryStep(before, facts);
  // Stored before the call, so that a restarted server continues the installation.
  return { spec: { installingInBoot: boot }, retryAfterMs: 0 };
}

/**
 * Whether the machine's own installer has failed, and the machine has not returned with an empty
 * disk. Boot media halt on the partitions that such an installer leaves.
 */
function hasStoppedInstalling({ words, told, live, status }: InstallationFacts): boolean {
  if (!words.startsWith("install:") || !wasConfigured(told)) return false;
  return live === undefined ||
    live.stage !== Stage.MACHINE_STAGE_RUNNING && Boolean(systemDiskOf(status));
}

function progressOf(current: Resource<typeof MachineInstallation> | undefined): Progress {
  if (current === undefined) return {};
  const { $typeName: _, $unknown: __, ...progress } = current.spec;
  return progress;
}

/** The time until `retryAt`, in ms. */
function pauseLeftMs({ current, nowMs }: InstallationFacts): number {
  const retryAt = current?.spec.retryAt;
  return (retryAt === undefined ? 0 : timestampMs(retryAt)) - nowMs;
}

/** Continues an installation that the server has started, in this boot or in an earlier one. */
function continueStep(before: Progress, facts: InstallationFacts): Step {
  const { status, boot, live, target, nowMs } = facts;
  const present = systemDiskOf(status);
  const failure = installationFailure(before);
  const held = { spec: before, ...failure && { waiting: failure } };
  if (live?.stage !== Stage.MACHINE_STAGE_MAINTENANCE || present === undefined || !target) {
    return held;
  }
  if (before.installingInBoot !== boot) {
    if (before.installed && present !== "") return { spec: { systemDisk: present } };
    // Boot media that are too old for the installer call install with the configuration.
    if (present === "" && !needsInstallCall(status, facts.contract)) return { spec: {} };
    const { failures = 0, error = "" } = before;
    const lost = before.installed && afterFailure(failures, SYSTEM_LOST, nowMs);
    return { spec: { failures, error, ...lost, installingInBoot: boot }, retryAfterMs: 0 };
  }
  if (before.wipedInBoot === boot) return held;
  const leftMs = pauseLeftMs(facts);
  if (!before.installed) {
    return leftMs > 0 ? { ...held, retryAfterMs: leftMs } : installStep(before, target, facts);
  }
  const waiting = UpgradeReason.InstallingTalos(
    "Talos is installed, and the machine reboots from its disk",
  );
  if (leftMs > 0) return { spec: before, waiting, retryAfterMs: leftMs };
  const spec = { ...before, retryAt: timestampFromMs(nowMs + RESTART_MS) };
  return { spec, waiting, action: { kind: "reboot", target }, retryAfterMs: RESTART_MS };
}

/** Calls the installer. The call's result is the only thing that sets `installed`. */
function installStep(before: Progress, target: TalosTarget, facts: InstallationFacts): Step {
  const { image, disk } = facts;
  if (facts.lock !== undefined) return { spec: before, waiting: facts.lock };
  if (facts.installHold) return { spec: before, waiting: facts.installHold, retryAfterMs: 5_000 };
  if (image === undefined) {
    return { spec: before, waiting: MachineReason.WaitingForMachineData("platform and schematic") };
  }
  const path = systemDiskOf(facts.status) || (disk?.spec.disk ?? "");
  if (path === "") {
    const waiting = disk?.spec.message
      ? ConfigReason.NoInstallDisk(disk.spec.message)
      : MachineReason.WaitingForMachineData("disks");
    return { spec: before, waiting };
  }
  if (facts.nodeToken === undefined) {
    return {
      spec: before,
      waiting: ClusterReason.WaitingForDependency("the machine's node token"),
    };
  }
  const nodeToken = new Secret(facts.nodeToken);
  const action = { kind: "install", target, image, disk: path, nodeToken } as const;
  return { spec: before, action, retryAfterMs: 0 };
}

/** Allows the configuration to be applied again after a failed installation. */
function retryStep(before: Progress, facts: InstallationFacts): Step {
  const { told, boot, nowMs, words } = facts;
  if (!wasConfigured(told) || told?.spec.appliedInBoot === boot) {
    return { spec: before };
  }
  if (before.failedInBoot !== boot) {
    const error = words || "the machine reported no error";
    const failed = afterFailure(before.failures ?? 0, error, nowMs);
    return {
      spec: { ...failed, failedInBoot: boot },
      waiting: UpgradeReason.InstallationFailed(error),
      retryAfterMs: timestampMs(failed.retryAt) - nowMs,
    };
  }
  const waiting = UpgradeReason.InstallationFailed(before.error ?? "");
  const leftMs = pauseLeftMs(facts);
  return leftMs > 0
    ? { spec: before, waiting, retryAfterMs: leftMs }
    : { spec: { ...before, retryInBoot: boot }, waiting };
}
