// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Pulls and lists the images of the CRI's containerd. Talos has `ImageService` from 1.13 on, and
 * will remove the older calls of `MachineService` in 1.18, so those are only a fallback.
 *
 * @module
 */

import { codeOf } from "../lib/base/errors.ts";
import { type ContainerdNamespace, ContainerDriver } from "../proto/gen/talos/common_pb.ts";
import type { TalosSession } from "./session.ts";

type Clients = Pick<TalosSession, "images" | "machine">;

interface Options {
  readonly signal: AbortSignal;
  readonly timeoutMs: number;
}

/** An image on a machine. */
export interface PulledImage {
  readonly name: string;
  readonly digest: string;
  readonly size: bigint;
}

/**
 * Pulls an image unless the machine has it.
 *
 * @throws CodedError `notFound` if the registry lacks it.
 */
export async function pullCriImage(
  { images, machine }: Clients,
  namespace: ContainerdNamespace,
  reference: string,
  options: Options,
): Promise<void> {
  const containerd = { driver: ContainerDriver.CRI, namespace };
  try {
    for await (const _ of images.pull({ containerd, imageRef: reference }, options));
  } catch (error) {
    if (codeOf(error) !== "unimplemented") throw error;
    await machine.imagePull({ namespace, reference }, options);
  }
}

/** Lists the images of a containerd namespace. */
export async function* listCriImages(
  { images, machine }: Clients,
  namespace: ContainerdNamespace,
  options: Options,
): AsyncGenerator<PulledImage> {
  try {
    yield* images.list({ containerd: { driver: ContainerDriver.CRI, namespace } }, options);
  } catch (error) {
    if (codeOf(error) !== "unimplemented") throw error;
    yield* machine.imageList({ namespace }, options);
  }
}
