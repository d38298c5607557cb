// SPDX-License-Identifier: AGPL-3.0-or-later

/** The image calls of MachineService, and their successor ImageService. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { type Handlers, implementService, type Service } from "../../lib/rpc/grpc/service.ts";
import {
  type ContainerdInstance,
  ContainerdNamespace,
  ContainerDriver,
} from "../../proto/gen/talos/common_pb.ts";
import { ImageService, type MachineService } from "../../proto/gen/talos/machine_pb.ts";
import type { Boot } from "../boot/boot.ts";
import { pullInstaller, readInstallerImage } from "../images/installer_image.ts";
import { deadRegistryError, pullImage } from "../images/pull.ts";
import { storedNamesOf } from "../images/stored_names.ts";
import { digestOf, podImagesOf } from "../images/workload_images.ts";
import { faultOfImage } from "../kubernetes/components.ts";
import { findImage } from "../node/images.ts";
import { listStoredImages } from "../node/stored_images.ts";

/** The deprecated calls, which always use the CRI's containerd. */
export function imageHandlers(boot: Boot): Partial<Handlers<typeof MachineService>> {
  return {
    imageList: ({ namespace }) => list(boot, namespace),
    imagePull: async ({ reference }) => {
      await pull(boot, reference);
      return { messages: [{}] };
    },
  };
}

/** Serves `machine.ImageService`. */
export function imageService(boot: Boot): Service {
  return implementService(ImageService, {
    list: async function* ({ containerd }) {
      checkInstance(containerd);
      yield* list(boot, containerd.namespace);
    },
    pull: async function* ({ containerd, imageRef }) {
      checkInstance(containerd);
      const isCachedInstaller = containerd.driver !== ContainerDriver.CRI &&
        boot.images.has(imageRef);
      if (!isCachedInstaller) {
        if (readInstallerImage(imageRef) !== undefined) {
          await boot.core.clock.sleep(boot.core.pace.applyMs, boot.signal);
        }
        await pull(boot, imageRef);
      }
      yield { response: { case: "name", value: storedNamesOf(imageRef).pinned } };
    },
    remove: ({ imageRef }) => {
      if (!boot.images.delete(imageRef)) {
        throw new CodedError("notFound", `image "${imageRef}" not found`);
      }
      return {};
    },
  });
}

function checkInstance(instance: ContainerdInstance | undefined): asserts instance {
  if (!instance?.namespace) {
    throw new CodedError("invalidArgument", "invalid containerd namespace NS_UNKNOWN");
  }
  if (
    instance.namespace === ContainerdNamespace.NS_CRI && instance.driver !== ContainerDriver.CRI
  ) {
    throw new CodedError("invalidArgument", "cannot use CRI namespace with containerd driver");
  }
}

async function* list(
  boot: Boot,
  namespace: ContainerdNamespace,
): AsyncGenerator<{ name: string; digest: string; size: bigint }> {
  const { site } = boot.core.world;
  const names = namespace === ContainerdNamespace.NS_CRI
    ? new Set([...podImagesOf(boot), ...await listStoredImages(boot)])
    : boot.images;
  for (const name of names) {
    const digest = (site && findImage(site.images, name)?.digest) ?? digestOf(name);
    yield { name, digest, size: 1_000_000n };
  }
}

async function pull(boot: Boot, reference: string): Promise<void> {
  if (!/^[^\s]+:[^\s:/]+$/.test(reference)) {
    throw new CodedError("invalidArgument", `invalid image reference "${reference}"`);
  }
  const dead = deadRegistryError(boot, reference);
  if (dead !== undefined && !boot.images.has(reference)) throw new CodedError("unknown", dead);
  if (readInstallerImage(reference) !== undefined) await pullInstaller(boot, reference);
  else if (boot.core.pullsImages) await pullImage(boot, reference);
  // Every image that the lab assumes to exist has a version as its tag.
  if (faultOfImage(boot, reference) === "missing" || /:[a-z]+-[a-z]+$/.test(reference)) {
    throw new CodedError("notFound", `failed to resolve reference "${reference}": not found`);
  }
  boot.images.add(reference);
}
