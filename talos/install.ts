// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Installs Talos through `LifecycleService`, for versions that do not install when a configuration
 * is applied.
 *
 * Talos regards itself as installed from the moment it finds a META partition, for the rest of that
 * boot. The installer creates the partitions first and the bootloader last, so only its exit code
 * shows that the disk can boot. Until then, admission and network boot ignore that system disk.
 *
 * @module
 */

import { CodedError, codeOf } from "../lib/base/errors.ts";
import type { Secret } from "../lib/base/redact.ts";
import { ContainerdNamespace, ContainerDriver } from "../proto/gen/talos/common_pb.ts";
import { type LifecycleServiceInstallProgress, MDService } from "../proto/gen/talos/machine_pb.ts";
import { StorageService } from "../proto/gen/talos/storage_pb.ts";
import { createClient } from "../lib/rpc/client.ts";
import type { TalosSession } from "./session.ts";
import { readDisks, untilVolumeReady } from "./volumes.ts";

/** The image to install and its target disk. */
export interface Installation {
  readonly image: string;
  /** Path of the disk; it is overwritten. */
  readonly disk: string;
  /** Runs after the pull, which may take minutes, and throws to prevent the installation. */
  readonly afterPull?: () => Promise<void>;
  /** The value of META key 0x10, with which the installed machine is admitted. */
  readonly nodeToken: Secret;
}

/** The containerd namespace of Talos system containers, not of Kubernetes. */
export const CONTAINERD = {
  driver: ContainerDriver.CONTAINERD,
  namespace: ContainerdNamespace.NS_SYSTEM,
};

/** The number of installer output lines in an error message. */
const LAST_LINES = 3;
const KEPT_OUTPUT_LENGTH = 16_384;
/** Up to Talos 1.13, a failed installer prints its error, its usage text, and the error again. */
const USAGE = /^(?:Error: .*\n)?Usage:\n(?:(?: .*|(?:Global )?Flags:|)\n)*/m;

const CALL_TIMEOUT_MS = 30_000;
const META_NODE_TOKEN = 0x10;
/** What an installer formats. A reset keeps user volumes, so any other partition may hold data. */
const INSTALLER_PARTITIONS = ["EFI", "BIOS", "BOOT", "META", "IMAGECACHE"];

/** The result of an installation. `words` has the installer's last lines. */
export type InstallResult =
  | { readonly kind: "installed" }
  /** The call can be repeated. */
  | { readonly kind: "failed"; readonly words: string }
  /** The disk had an incomplete system and is empty again. Only the next boot can install. */
  | { readonly kind: "wiped"; readonly words: string };

interface Options {
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
}

/**
 * Pulls the image and installs it, without a reboot. Call it only for a machine that had no system
 * disk before the first call: a system disk is taken for the remains of an earlier call.
 *
 * @throws CodedError `failedPrecondition` while an earlier installer is still running.
 */
export async function installSystem(
  session: TalosSession,
  { image, disk, nodeToken, afterPull }: Installation,
  options: Options,
): Promise<InstallResult> {
  const { machine, lifecycle, state } = session;
  const imageName = await pullSystemImage(session, image, options);
  await afterPull?.();
  const request = { containerd: CONTAINERD, source: { imageName } };
  const first = await followInstaller(
    lifecycle.install({ ...request, destination: { disk } }, options),
  ).catch((error) => codeOf(error) === "alreadyExists" ? undefined : Promise.reject(error));
  if (first !== undefined && first.exitCode !== 0) return { kind: "failed", words: first.words };
  const short = { ...options, timeoutMs: CALL_TIMEOUT_MS };
  if (first === undefined) {
    const partial = (await readDisks(state, short, true)).find((each) => each.isSystemDisk);
    if (partial === undefined) return { kind: "wiped", words: "The installation was interrupted" };
    // An upgrade succeeds only on a disk with a bootloader, and writes the whole system again.
    const { exitCode, words } = await followInstaller(lifecycle.upgrade(request, options));
    const hasData = partial.filledPartitions?.some(isDataPartition);
    if (exitCode === undefined || exitCode !== 0 && hasData) return { kind: "failed", words };
    if (exitCode !== 0) {
      // Boot media halt on a disk with a META partition.
      const devices = [{ device: partial.name, skipVolumeCheck: true }];
      await createClient(StorageService, session.channel).blockDeviceWipe({ devices }, short);
      return { kind: "wiped", words: `The system on the disk is incomplete. ${words}` };
    }
  }
  // Up to Talos 1.14.0-rc.1 the installation leaves META in memory. Any write stores all keys, but
  // only once Talos has discovered the new partition; before that the write succeeds without effect.
  await untilVolumeReady(state, "META", short);
  const value = new TextEncoder().encode(nodeToken.reveal());
  await machine.metaWrite({ key: META_NODE_TOKEN, value }, short);
  return { kind: "installed" };
}

/**
 * Pulls an image unless the machine has it, and returns its name on the machine. The pull normalizes
 * a reference such as `acme/installer:v1`, whereas the installer looks its image up literally.
 */
export async function pullSystemImage(
  { images }: Pick<TalosSession, "images">,
  imageRef: string,
  options: Options,
): Promise<string> {
  let name = imageRef;
  for await (const { response } of images.pull({ containerd: CONTAINERD, imageRef }, options)) {
    if (response.case === "name") name = response.value;
  }
  return name;
}

/**
 * Stops a software RAID array, and wipes its members. Needs Talos 1.14.
 *
 * @throws CodedError `aborted`, so that an array in use is not taken for a running installer.
 */
export async function destroyArray(
  { channel }: Pick<TalosSession, "channel">,
  device: string,
  options: Options,
): Promise<void> {
  try {
    await createClient(MDService, channel).destroy({ device }, options);
  } catch (cause) {
    throw new CodedError("aborted", `Cannot destroy the RAID array ${device}`, { cause });
  }
}

/** Whether a formatted partition may hold data, so that its disk must not be wiped. */
export function isDataPartition(label: string): boolean {
  return !INSTALLER_PARTITIONS.includes(label);
}

/** Reads the installer's output to its end. The exit code is absent if none was reported. */
export async function followInstaller(
  stream: AsyncIterable<{ readonly progress?: LifecycleServiceInstallProgress | undefined }>,
): Promise<{ readonly exitCode: number | undefined; readonly words: string }> {
  let output = "";
  let exitCode: number | undefined;
  try {
    for await (const { progress } of stream) {
      const response = progress?.response;
      if (response?.case === "exitCode") exitCode = response.value;
      // Talos 1.13 cuts the output into pieces of 512 bytes, not into lines.
      if (response?.case === "message") {
        output = (output + response.value).slice(-KEPT_OUTPUT_LENGTH);
      }
    }
  } catch (error) {
    // Talos 1.14.1 waits for META even after a failed installation, and then reports that timeout.
    if (!exitCode) throw error;
  }
  const lines = output.replace(USAGE, "").split("\n").map((line) => line.trim()).filter(Boolean)
    .slice(-LAST_LINES);
  const how = exitCode === undefined
    ? "did not report an exit code"
    : `ended with code ${exitCode}`;
  return {
    exitCode,
    words: `The installer ${how}${lines.length > 0 ? `: ${lines.join("; ")}` : ""}`,
  };
}
