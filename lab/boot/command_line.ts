// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The kernel command line that Talos's installer gives a boot entry.
 *
 * systemd-boot always uses the command line of the image's UKI. For GRUB the installer builds one
 * from the configuration and a few running arguments, unless it is told to use that of the UKI.
 *
 * @module
 */

import { valueAt } from "../../adapters/kubernetes/objects.ts";
import { talosMinor } from "../../lib/lang/version.ts";
import { MAIN_KIND } from "../../talos/config/schema/schema.ts";
import type { Installation } from "../disk.ts";
import type { InstallerImage } from "../images/installer_image.ts";
import type { Boot } from "./boot.ts";

/** What starts the installer. Only a sequence passes `machine.install.extraKernelArgs` to it. */
export type InstallerCaller = "sequence" | "lifecycleInstall" | "lifecycleUpgrade";

/** The running arguments whose first value the installer copies. */
const PRESERVED = [
  "siderolink.api",
  "talos.events.sink",
  "talos.logging.kernel",
  "talos.dashboard.disabled",
  "net.ifnames",
];

/** The bootloader and the extra kernel arguments of a new boot entry. */
export function bootEntryOf(
  boot: Boot,
  image: string,
  installer: InstallerImage,
  caller: InstallerCaller,
): Pick<Installation, "kernelArgs" | "hasSystemdBoot"> {
  const minor = talosMinor(installer.version);
  // An upgrade keeps the bootloader.
  const hasSystemdBoot = boot.core.disk.installation === undefined
    ? image.includes("-secureboot") || boot.core.isUefi && minor >= 10
    : boot.core.disk.installation.hasSystemdBoot === true;
  if (hasSystemdBoot) return { hasSystemdBoot, kernelArgs: installer.kernelArgs };
  const main = boot.config?.documents.find(({ kind }) => kind === MAIN_KIND)?.value;
  const install = valueAt(main, "machine", "install");
  const usesUki = minor >= 12 &&
      (main === undefined || valueAt(install, "grubUseUKICmdline") === true) ||
    minor >= 14 && (install === undefined || caller === "lifecycleInstall");
  if (usesUki) return { kernelArgs: installer.kernelArgs };
  const extra = caller === "sequence" ? valueAt(install, "extraKernelArgs") : [];
  const running = (name: string): string[] =>
    boot.kernelArgs.split(" ").filter((arg) => arg.startsWith(`${name}=`)).slice(0, 1);
  return {
    kernelArgs: [
      ...running("talos.config"),
      ...Array.isArray(extra) ? extra : [],
      ...PRESERVED.flatMap(running),
    ].join(" "),
  };
}

/** Whether the machine has booted through systemd-boot, from its disk or from boot media. */
export function bootedWithUki({ core: { disk, isUefi, netbootUrl }, version }: Boot): boolean {
  // Earlier versions do not report it.
  if (talosMinor(version) < 10) return false;
  return disk.installation ? disk.installation.hasSystemdBoot === true : isUefi && !netbootUrl;
}
