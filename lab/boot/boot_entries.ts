// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The two boot entries (A/B) of a system disk. An upgrade overwrites the inactive entry and boots
 * it. If the new version fails before it is ready for the first time, the machine rolls back.
 *
 * @module
 */

import { CodedError, codeOf, formatError } from "../../lib/base/errors.ts";
import { talosMinor } from "../../lib/lang/version.ts";
import {
  type UpgradeRequest,
  UpgradeRequest_RebootMode,
} from "../../proto/gen/talos/machine_pb.ts";
import { type Boot, inPhase } from "./boot.ts";
import { validateForInstaller } from "./config_validation.ts";
import type { Installation } from "../disk.ts";
import { ownEtcd } from "../etcd/member.ts";
import { failsAt, type InstallerImage, pullInstaller } from "../images/installer_image.ts";
import { checkReady, requestUpgradeReboot } from "./power.ts";
import { META_UPGRADE, setMeta } from "./status.ts";
import { bootEntryOf, type InstallerCaller } from "./command_line.ts";

/** Installs an image into the inactive boot entry and makes that entry the default. */
export function writeSystem(
  boot: Boot,
  image: string,
  installer: InstallerImage,
  caller: InstallerCaller,
): void {
  const { core } = boot;
  const { other: _, ...present } = installationOf(boot);
  const step = talosMinor(installer.version) - talosMinor(boot.version);
  if (step > 2 || step < -1) {
    throw new CodedError(
      "invalidArgument",
      `Talos ${installer.version} cannot replace ${boot.version}`,
    );
  }
  validateForInstaller(boot, installer.version);
  if (failsAt(core, image, "install")) throw new CodedError("unknown", "no space left on device");
  core.disk.installation = {
    disk: present.disk,
    image,
    ...installer,
    ...bootEntryOf(boot, image, installer, caller),
    other: present,
  };
  // Only the disk is updated: the running system does not reload META.
  core.disk.meta.set(META_UPGRADE, present.version);
}

function installationOf({ core: { disk } }: Boot): Installation {
  if (disk.installation !== undefined) return disk.installation;
  throw new CodedError("failedPrecondition", "Talos is not installed");
}

/** Makes the other boot entry the default. */
export function switchEntries(boot: Boot): void {
  const { other, ...present } = installationOf(boot);
  if (other === undefined) {
    throw new CodedError("failedPrecondition", "there is no system to roll back to");
  }
  boot.core.disk.installation = { ...other, other: present };
  setMeta(boot, META_UPGRADE, undefined);
}

/**
 * `MachineService.Upgrade`: replies once the image is pulled, and reboots even if the installer
 * fails.
 */
export async function upgradeAndReboot(
  boot: Boot,
  { image, preserve, force, rebootMode }: UpgradeRequest,
): Promise<void> {
  checkReady(boot);
  const installer = await pullInstaller(boot, image).catch((cause) => {
    if (codeOf(cause) === "invalidArgument") throw cause;
    throw new CodedError("unknown", `error validating installer image: ${formatError(cause)}`);
  });
  installationOf(boot);
  if (boot.core.disk.etcdMemberId !== undefined && !preserve && !force) {
    const { etcd } = ownEtcd(boot).cluster;
    if (etcd.list().length === 2 || !etcd.hasQuorum()) {
      throw new CodedError("unknown", "etcd would have no quorum during the upgrade");
    }
  }
  requestUpgradeReboot(boot, rebootMode === UpgradeRequest_RebootMode.POWERCYCLE, async () => {
    await inPhase(boot, "upgrade", boot.core.pace.installMs);
    writeSystem(boot, image, installer, "sequence");
  });
}

/** Whether the booting image fails on this machine. If so, it falls back where possible. */
export function failsToBoot(boot: Boot): boolean {
  if (!failsAt(boot.core, boot.core.disk.installation?.image ?? "", "boot")) return false;
  boot.kernelLog.write("error", `[talos] ${boot.version} cannot mount EPHEMERAL`);
  if (boot.meta.has(META_UPGRADE)) switchEntries(boot);
  return true;
}
