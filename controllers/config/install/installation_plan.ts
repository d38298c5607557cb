// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Plans the installation of Talos on a machine without a system disk.
 *
 * Up to Talos 1.13 a machine installs itself when it gets its configuration. If it returns to
 * maintenance mode without a system disk, the installation failed and is retried with a backoff.
 * From 1.14 on the server calls the installer, and applies the configuration after the machine has
 * booted from its disk.
 *
 * @module
 */

import type { Message, MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs, timestampMs } from "@bufbuild/protobuf/wkt";
import type { Reason } from "../../../base/reason.ts";
import { Secret } from "../../../base/redact.ts";
import type { Plan, Write } from "../../../cosi/plan.ts";
import type { Resource } from "../../../cosi/resource.ts";
import type { MachineInstallationSpecSchema } from "../../../proto/gen/batuta/installation_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import type { ClusterMachineConfigStatus } from "../../../resources/config/cluster_machine_config_status.ts";
import {
  ANNOTATION_APPLIED_IN_BOOT,
  ANNOTATION_APPLYING_SHA256,
} from "../../../resources/labels.ts";
import type { MachineInstallDiskStatus } from "../../../resources/machine/machine_install_disk_status.ts";
import type { MachineInstallation } from "../../../resources/machine/machine_installation.ts";
import type { MachineStatus } from "../../../resources/machine/machine_status.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { UpgradeReason } from "../../../resources/reasons/upgrade.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import type { LiveStatus } from "../../talos/live_status.ts";
import { talosMinor } from "../../../lang/version.ts";

/** The inputs of an installation, in addition to the ClusterMachine. */
export interface InstallationFacts {
  readonly current: Resource<typeof MachineInstallation> | undefined;
  /** When `current` was last written. */
  readonly writtenMs: number;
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
  /** Set if the installer image has a risk that holds the installation back. */
  readonly imageHold?: Reason | undefined;
  readonly nowMs: number;
}

/** The parameters of an installation. */
export interface InstallAction {
  readonly target: TalosTarget;
  readonly image: string;
  readonly nodeToken: Secret;
  readonly disk: string;
}

/** The first Talos minor version that does not install when a configuration is applied. */
const FIRST_WITHOUT_INSTALL = 14;

/** A failed installation is tried again after this time, in ms; it doubles each time. */
const FIRST_PAUSE_MS = 10_000;
const LONGEST_PAUSE_MS = 30 * 60_000;

/** The reboot is requested again if the machine has not rebooted after this time, in ms. */
const RESTART_MS = 120_000;

/** Whether the server must call the installer explicitly. */
export function needsInstallCall(status: Resource<typeof MachineStatus> | undefined): boolean {
  return talosMinor(status?.spec.talosVersion ?? "") >= FIRST_WITHOUT_INSTALL;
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
  const { current, status, boot, live, target } = facts;
  const before = progressOf(current);
  const present = systemDiskOf(status);
  const systemDisk = present || before.systemDisk || "";
  const isInMaintenance = live?.stage === Stage.MACHINE_STAGE_MAINTENANCE;
  if (isInMaintenance && target !== undefined && before.installingInBoot === boot) {
    return installStep({ ...before, systemDisk }, target, facts);
  }
  // A system disk means that the installation succeeded. A disk that was reported earlier also
  // counts, because it may still contain data.
  if (systemDisk !== "") return { spec: { systemDisk } };
  if (!isInMaintenance || present === undefined) return { spec: before };
  if (!needsInstallCall(status)) return retryStep(before, facts);
  // Stored before the call, so that a restarted server continues the installation.
  return { spec: { ...before, installingInBoot: boot, installed: false }, retryAfterMs: 0 };
}

function progressOf(current: Resource<typeof MachineInstallation> | undefined): Progress {
  if (current === undefined) return {};
  const { $typeName: _, $unknown: __, ...progress } = current.spec;
  return progress;
}

/** Installs Talos, and waits until the machine has rebooted. */
function installStep(before: Progress, target: TalosTarget, facts: InstallationFacts): Step {
  const { image, disk, writtenMs, nowMs } = facts;
  if (before.installed === true && nowMs - writtenMs < RESTART_MS) {
    const waiting = UpgradeReason.InstallingTalos(
      "Talos is installed, and the machine reboots from its disk",
    );
    return { spec: before, waiting, retryAfterMs: RESTART_MS };
  }
  if (facts.lock !== undefined) return { spec: before, waiting: facts.lock };
  if (facts.imageHold) return { spec: before, waiting: facts.imageHold, retryAfterMs: 5_000 };
  if (image === undefined) {
    return { spec: before, waiting: MachineReason.WaitingForMachineData("platform and schematic") };
  }
  const path = disk?.spec.disk ?? "";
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
  const action = { target, image, disk: path, nodeToken: new Secret(facts.nodeToken) };
  return { spec: { ...before, installed: true }, action };
}

/** Allows the configuration to be applied again after a failed installation. */
function retryStep(before: Progress, facts: InstallationFacts): Step {
  const { current, told, boot, nowMs, words } = facts;
  const annotations = told?.metadata.annotations ?? {};
  const wasConfigured = told !== undefined &&
    (told.spec.clusterMachineConfigSha256 !== "" || ANNOTATION_APPLYING_SHA256 in annotations);
  if (!wasConfigured || annotations[ANNOTATION_APPLIED_IN_BOOT] === boot) return { spec: before };
  if (before.failedInBoot !== boot) {
    const failures = (before.failures ?? 0) + 1;
    const pauseMs = Math.min(FIRST_PAUSE_MS * 2 ** Math.min(failures - 1, 20), LONGEST_PAUSE_MS);
    const error = words || "the machine reported no error";
    return {
      spec: { failures, failedInBoot: boot, retryAt: timestampFromMs(nowMs + pauseMs), error },
      waiting: UpgradeReason.InstallationFailed(error),
      retryAfterMs: pauseMs,
    };
  }
  const waiting = UpgradeReason.InstallationFailed(before.error ?? "");
  const retryAt = current?.spec.retryAt;
  const leftMs = (retryAt === undefined ? 0 : timestampMs(retryAt)) - nowMs;
  return leftMs > 0
    ? { spec: before, waiting, retryAfterMs: leftMs }
    : { spec: { ...before, retryInBoot: boot }, waiting };
}
