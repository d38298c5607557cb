// SPDX-License-Identifier: AGPL-3.0-or-later

/** Graceful reboot, shutdown and reset of an emulated machine. @module */

import { create } from "@bufbuild/protobuf";
import { CodedError } from "../../lib/base/errors.ts";
import {
  type ResetRequest,
  ResetRequest_WipeMode as WipeMode,
  TaskEvent_Action,
  TaskEventSchema,
} from "../../proto/gen/talos/machine_pb.ts";
import { type Boot, type BootEnd, clusterIdOf, endBoot, inPhase, inSequence } from "./boot.ts";
import type { MachineStage } from "./boot.ts";
import {
  isPartitionLabel,
  isSeparateVolume,
  PARTITION_LABELS,
  type PartitionLabel,
  systemDiskPath,
  wipePartitions,
} from "../disk.ts";
import { leaveEtcd } from "../etcd/member.ts";
import { setStage } from "./status.ts";
import { pause } from "./timing.ts";
import { hasVolumes } from "../resources/volumes.ts";
import { hasFullMaintenanceApi } from "../versions.ts";
import { countCall } from "../machine_core.ts";
import { eraseDisk } from "../resources/disk_contents.ts";

/** `talosctl reboot` pauses for a second, and hangs if the machine is already back by then. */
const FOLLOWED_STOP_MS = 2_500;

/** A graceful shutdown. */
interface ShutdownPlan {
  readonly sequence: string;
  readonly stage: MachineStage;
  readonly how: BootEnd;
  /** The ID by which the requesting client recognizes the events of this operation. */
  readonly actorId?: string;
  /** Runs before the services stop. */
  readonly prepare?: () => Promise<void>;
}

/** Restarts the machine. */
export function requestReboot(boot: Boot, actorId = "", isPowerCycle = false): void {
  const how = restartOf(boot, isPowerCycle);
  startShutdown(boot, { sequence: "reboot", stage: "rebooting", how, actorId });
}

function restartOf({ core }: Boot, isPowerCycle: boolean): BootEnd {
  return core.quirks.hangsInKexec && !isPowerCycle ? "off" : "reboot";
}

/** Turns the machine off. */
export function requestShutdown(boot: Boot, actorId = ""): void {
  startShutdown(boot, { sequence: "shutdown", stage: "shutting down", how: "off", actorId });
}

/** Replaces the system and restarts the machine. */
export function requestUpgradeReboot(
  boot: Boot,
  isPowerCycle: boolean,
  prepare: () => Promise<void>,
): void {
  const how = restartOf(boot, isPowerCycle);
  startShutdown(boot, { sequence: "upgrade", stage: "upgrading", how, prepare });
}

/**
 * Wipes the requested partitions, then reboots or powers off.
 *
 * @throws CodedError if the request is invalid for this machine. Nothing is changed then.
 */
export function requestReset(boot: Boot, request: ResetRequest): void {
  const labels = checkReset(boot, request);
  const isEtcdMember = boot.core.disk.etcdMemberId !== undefined;
  startShutdown(boot, {
    sequence: "reset",
    stage: "resetting",
    how: request.reboot ? "reboot" : "off",
    prepare: async () => {
      await inPhase(boot, "cleanup", boot.core.pace.applyMs);
      if (request.graceful && isEtcdMember) leaveEtcd(boot);
      wipe(boot, labels);
      for (const path of request.userDisksToWipe) {
        eraseDisk(boot, path);
        countCall(boot.core, `WipeUserDisk ${path}`);
      }
    },
  });
}

/** The partitions that a reset wipes. */
function checkReset(boot: Boot, request: ResetRequest): PartitionLabel[] {
  const { systemPartitionsToWipe, userDisksToWipe, mode } = request;
  checkReady(boot);
  if (boot.core.disk.installation === undefined) {
    throw new CodedError("failedPrecondition", "reset needs a system disk: Talos is not installed");
  }
  const isSmall = boot.stage === "maintenance" && !hasFullMaintenanceApi(boot.version);
  if (isSmall && systemPartitionsToWipe.length > 0) {
    throw new CodedError("unimplemented", "wiping partitions is not supported in maintenance mode");
  }
  if (mode === WipeMode.USER_DISKS && systemPartitionsToWipe.length > 0) {
    throw new CodedError(
      "invalidArgument",
      "reset failed: invalid input, wipe mode USER_DISKS excludes system_partitions_to_wipe",
    );
  }
  if (mode === WipeMode.SYSTEM_DISK && userDisksToWipe.length > 0) {
    throw new CodedError(
      "invalidArgument",
      "reset failed: invalid input, wipe mode SYSTEM_DISK excludes user_disks_to_wipe",
    );
  }
  for (const path of userDisksToWipe) checkUserDisk(boot, path);
  const own = boot.core.disk.separateVolumes ?? [];
  const wiped = new Set(
    systemPartitionsToWipe.filter(({ wipe }) => wipe).map(({ label }) => label),
  );
  for (const { label } of systemPartitionsToWipe) {
    const isThere = isPartitionLabel(label) || isSeparateVolume(label) && hasVolumes(boot);
    if (!isThere) {
      throw new CodedError("notFound", `failed to get volume status with label "${label}"`);
    }
    if (isSeparateVolume(label) && !own.includes(label) && !wiped.has("EPHEMERAL")) {
      throw new CodedError(
        "invalidArgument",
        `failed to reset: volume "${label}" resides on volume "EPHEMERAL"`,
      );
    }
  }
  if (mode === WipeMode.USER_DISKS) return [];
  if (systemPartitionsToWipe.length === 0) return [...PARTITION_LABELS, ...own];
  return [...PARTITION_LABELS, ...own].filter((label) => wiped.has(label));
}

function checkUserDisk({ core }: Boot, path: string): void {
  const disk = core.hardware.disks.find(({ name }) => `/dev/${name}` === path);
  const problem = disk === undefined
    ? "does not exist"
    : disk.readonly
    ? "is read-only"
    : path === systemDiskPath(core.disk) && "is the system disk";
  if (problem) throw new CodedError("invalidArgument", `disk "${path}" ${problem}`);
}

function wipe(boot: Boot, labels: readonly PartitionLabel[]): void {
  const { disk, world } = boot.core;
  const clusterId = clusterIdOf(boot);
  const { etcdMemberId } = disk;
  wipePartitions(disk, labels);
  const isGone = etcdMemberId !== undefined && disk.etcdMemberId === undefined;
  if (isGone && clusterId !== undefined) world.cluster(clusterId).etcd.lose(etcdMemberId);
}

/** Refuses a second operation while a reboot, shutdown or reset is in progress. */
export function checkReady(boot: Boot): void {
  if (boot.busyWith !== undefined) {
    throw new CodedError(
      "failedPrecondition",
      `another operation is in progress: ${boot.busyWith}`,
    );
  }
}

function startShutdown(boot: Boot, { sequence, stage, how, prepare, actorId }: ShutdownPlan): void {
  checkReady(boot);
  boot.busyWith = sequence;
  setStage(boot, stage);
  const run = inSequence(boot, sequence, async () => {
    await prepare?.();
    await inPhase(boot, "stopEverything", boot.core.pace.stopMs);
    // talosctl waits for this event, and its subscription may arrive after its request.
    boot.events.push(
      TaskEventSchema,
      create(TaskEventSchema, { task: "stopAllServices", action: TaskEvent_Action.STOP }),
      actorId,
    );
    if (boot.followers > 0) await pause(boot, FOLLOWED_STOP_MS);
  }, actorId);
  // A failed sequence ends in a reboot. After a power loss, `endBoot` has no effect.
  run.then(() => endBoot(boot, how), () => endBoot(boot, "reboot"));
}
