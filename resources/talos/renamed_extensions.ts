// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the name under which an image factory offers an extension that was renamed. @module */

import { findNearest } from "../../lib/base/nearest.ts";

/** Former names, or the names that machines report, and the catalog names; without the vendor. */
const RENAMED: ReadonlyMap<string, string> = new Map([
  ["amdgpu-firmware", "amdgpu"],
  ["gasket", "gasket-driver"],
  ["i915-ucode", "i915"],
  ["nonfree-kmod-nvidia", "nonfree-kmod-nvidia-lts"],
  ["nvidia-container-toolkit", "nvidia-container-toolkit-lts"],
  ["nvidia-fabricmanager", "nvidia-fabric-manager-lts"],
  ["nvidia-open-gpu-kernel-modules", "nvidia-open-gpu-kernel-modules-lts"],
  ["talos-vmtoolsd", "vmtoolsd-guest-agent"],
  ["usb-modem", "usb-modem-drivers"],
  ["v4l-uvc", "v4l-uvc-drivers"],
  ["xe-guest-utilities", "xen-guest-agent"],
]);

/** The two distributions publish the same extensions under their own vendor names. */
const VENDOR = /^(?:siderolabs|alt-orchestra)\//;

/** Whether a requested name matches an extension, with or without its vendor prefix. */
function namesExtension(requested: string, name: string): boolean {
  return name === requested || name.endsWith(`/${requested}`);
}

/** The offered extensions that a name can mean. A name that is still offered is never replaced. */
export function findExtensions(requested: string, offered: readonly string[]): string[] {
  if (offered.includes(requested)) return [requested];
  const matching = offered.filter((name) => namesExtension(requested, name));
  if (matching.length > 0) return matching;
  const plain = requested.replace(VENDOR, "");
  const former = [...RENAMED].find(([, present]) => present === plain)?.[0];
  for (const candidate of [plain, RENAMED.get(plain) ?? former]) {
    const found = offered.filter((name) => name.replace(VENDOR, "") === candidate);
    if (found.length > 0) return found;
  }
  return [];
}

/** The offered extension that a misspelled name may mean, without its vendor. */
export function findNearestExtension(name: string, offered: readonly string[]): string | undefined {
  const short = (full: string) => full.replace(/.*\//, "");
  return findNearest(short(name), offered.map(short));
}
