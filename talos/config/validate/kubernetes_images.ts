// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks the versions in the images of Kubernetes components. Only a node and its installer do
 * so, and not `talosctl validate`.
 *
 * @module
 */

import { parseVersion } from "../../../lib/lang/version.ts";
import type { ConfigModel } from "../config_load.ts";
import { MAIN_KIND } from "../schema/schema.ts";
import { pick, pickText } from "./checks.ts";

/** The first minor version of Talos that checks the images. */
const FIRST_MINOR = 11;

const KINDS = [
  "KubeletConfig",
  "KubeAPIServerConfig",
  "KubeControllerManagerConfig",
  "KubeSchedulerConfig",
  "KubeProxyConfig",
];

/** An image that a configuration sets. */
export interface KubernetesImage {
  /** Such as `machine.kubelet.image` or `KubeletConfig.image`. */
  readonly setting: string;
  /** The version in its tag; `undefined` if Talos cannot read one. */
  readonly version: string | undefined;
}

/** The images that a minor version of Talos checks. */
export function listKubernetesImages(model: ConfigModel, minor: number): KubernetesImage[] {
  return minor < FIRST_MINOR ? [] : model.flatMap(({ kind, value }) => {
    const sections = ["controlplane", "init"].includes(pickText(value, "machine.type"))
      ? ["machine.kubelet", "cluster.apiServer", "cluster.controllerManager", "cluster.scheduler"]
      : ["machine.kubelet"];
    const images = kind === MAIN_KIND
      ? sections.map((section) => [section, pickText(value, `${section}.image`)] as const)
      : KINDS.includes(kind) && pick(value, "enabled") !== false
      ? [[kind, pickText(value, "image")] as const]
      : [];
    return images.filter(([, image]) => image !== "").map(([section, image]) => {
      const tag = /^.*:v([^@]*)/s.exec(image)?.[1] ?? "";
      return { setting: `${section}.image`, version: parseVersion(tag) && tag };
    });
  });
}
