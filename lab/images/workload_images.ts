// SPDX-License-Identifier: AGPL-3.0-or-later

/** Pulls the images of a machine's services and pods, if it has no Internet access. @module */

import { createHash } from "node:crypto";
import { formatError } from "../../lib/base/errors.ts";
import type { Boot } from "../boot/boot.ts";
import { defaultEtcdVersion } from "../versions.ts";
import { closedRegistryError, deadRegistryError, pullImage, pullOnce } from "./pull.ts";

/** The sandbox image of every pod. */
export const PAUSE_IMAGE = "registry.k8s.io/pause:3.10.1";

export function defaultEtcdImage(talosVersion: string): string {
  return `registry.k8s.io/etcd:v${defaultEtcdVersion(talosVersion)}`;
}

/** The images that are built into an emulated Talos release. */
export function systemImagesOf(talosVersion: string): string[] {
  return [
    "ghcr.io/siderolabs/flannel:0.28.8",
    "registry.k8s.io/coredns/coredns:v1.14.6",
    defaultEtcdImage(talosVersion),
    PAUSE_IMAGE,
  ];
}

/** The images on each disk, for machines that only pretend to pull. A reboot keeps them. */
const CACHED = new WeakMap<object, Set<string>>();

/** Whether a machine that contacts no registry has an image, or could pull it. */
export function assumePulled(boot: Boot, image: string): boolean {
  const cached = CACHED.get(boot.core.disk) ?? new Set();
  CACHED.set(boot.core.disk, cached);
  if (deadRegistryError(boot, image) === undefined) cached.add(image);
  return cached.has(image);
}

/** The images that Kubernetes has pulled. The kubelet, etcd and installers are system images. */
export function podImagesOf(boot: Boot): string[] {
  const sandbox = boot.kubernetes.kubeletSpec === undefined ? [] : [PAUSE_IMAGE];
  return [...new Set([...sandbox, ...boot.images])]
    .filter((image) => !/\/(?:kubelet|etcd):|installer/.test(image));
}

/** The digest that a machine lists for an image. It is not that of a real manifest. */
export function digestOf(image: string): string {
  return `sha256:${createHash("sha256").update(image).digest("hex")}`;
}

/** Asks the registry for an image although the machine has it, and returns the error, if any. */
export async function pullAgain(boot: Boot, reference: string): Promise<string | undefined> {
  const image = podImagesOf(boot).find((each) => reference.endsWith(`@${digestOf(each)}`)) ??
    reference;
  const error = boot.core.pullsImages
    ? await pullOnce(boot, image).then(() => undefined, formatError)
    : await closedRegistryError(boot, image);
  // Like containerd, repeat the requested reference with its digest before the cause.
  return error &&
    `failed to pull and unpack image "${reference}": ${error.replaceAll(image, reference)}`;
}

/** Pulls an image unless the machine has it. A failure is logged, and the result is `false`. */
export async function pullMissing(boot: Boot, image: string): Promise<boolean> {
  try {
    if (!boot.images.has(image)) await pullImage(boot, image);
    boot.images.add(image);
    return true;
  } catch (error) {
    boot.signal.throwIfAborted();
    boot.kernelLog.write("error", `[talos] ${formatError(error)}`);
    return false;
  }
}
