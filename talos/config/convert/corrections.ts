// SPDX-License-Identifier: AGPL-3.0-or-later

/** Corrects patched settings that work with one Talos version or contract, and fail with another. @module */

import { MAIN_KIND } from "../schema/schema.ts";
import { pickTexts } from "../validate/checks.ts";
import { type Draft, isBlank, put, read, take } from "./draft.ts";

/** Talos 1.14 sets this flag for each address family, and the controller manager refuses both. */
export const NODE_MASK_FLAG = "node-cidr-mask-size";

/**
 * @param base The configuration before its patches.
 * @param minor The minor version of the Talos that reads the result.
 */
export function correct(draft: Draft, base: Draft, minor: number): void {
  // Before contract 1.12, a patch with a host name had no default to turn off.
  const isStable = read(draft, "auto", "HostnameConfig") === "stable";
  if (isStable && read(draft, "hostname", "HostnameConfig")) {
    put(draft, "HostnameConfig", "auto", "off");
  }
  if (base.has("KubeletConfig") && !read(base, "machine.install")) dropInstallation(draft);
  if (minor >= 14) convertNodeMask(draft);
}

/** From contract 1.14 on the server installs Talos, and a section without a disk is invalid. */
function dropInstallation(draft: Draft): void {
  const neutral = { grubUseUKICmdline: true, legacyBIOSSupport: false };
  for (const [field, value] of Object.entries(neutral)) {
    if (read(draft, `machine.install.${field}`) === value) take(draft, `machine.install.${field}`);
  }
  for (const field of ["wipe", "bootloader"]) take(draft, `machine.install.${field}`);
  if (isBlank(read(draft, "machine.install"))) take(draft, "machine.install");
}

function convertNodeMask(draft: Draft): void {
  const manager = "KubeControllerManagerConfig";
  const [id, flags] = draft.has(manager)
    ? [manager, "extraArgs"]
    : [MAIN_KIND, "cluster.controllerManager.extraArgs"];
  const size = read(draft, `${flags}.${NODE_MASK_FLAG}`, id);
  if (size === undefined) return;
  take(draft, `${flags}.${NODE_MASK_FLAG}`, id);
  const network = draft.get("KubeNetworkConfig")?.value ?? read(draft, "cluster.network");
  const family = pickTexts(network, "podSubnets")[0]?.includes(":") ? 6 : 4;
  if (draft.has("KubeNetworkConfig") && /^\d+$/.test(String(size))) {
    put(draft, "KubeNetworkConfig", `nodeCIDRMaskSizeIPv${family}`, Number(size));
  } else put(draft, id, `${flags}.${NODE_MASK_FLAG}-ipv${family}`, size);
}
