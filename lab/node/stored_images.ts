// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the images in the containerd of a real node, for the machine's Talos API. @module */

import type { Boot } from "../boot/boot.ts";
import { type Namespaces, runScript } from "./namespaces.ts";

const NODES = new WeakMap<Boot, Namespaces>();

/** Makes the images of a real node known until its machine loses power. */
export function exposeImages(boot: Boot, namespaces: Namespaces): void {
  NODES.set(boot, namespaces);
}

/** The tagged images that the kubelet has pulled; none for an emulated node, or without containerd. */
export async function listStoredImages(boot: Boot): Promise<string[]> {
  const namespaces = NODES.get(boot);
  if (namespaces === undefined) return [];
  const list = "ctr --connect-timeout 2s --namespace k8s.io images list --quiet";
  const names = await runScript(namespaces, list).catch(() => "");
  return names.split("\n").filter((name) => name.includes("/") && !name.includes("@"));
}
