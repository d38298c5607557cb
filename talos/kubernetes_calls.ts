// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The Talos calls of a Kubernetes upgrade: pre-pull images and read the bootstrap manifests.
 *
 * @module
 */

import { fromBinary } from "@bufbuild/protobuf";
import { codeOf } from "../lib/base/errors.ts";
import { ContainerdNamespace } from "../proto/gen/talos/common_pb.ts";
import { ManifestSpecSchema } from "../proto/gen/talos/resource/k8s_pb.ts";
import { pullCriImage } from "./images.ts";
import type { TalosSessions } from "./session.ts";
import type { TalosTarget } from "./target.ts";

/** The Talos calls of a Kubernetes upgrade. */
export interface KubernetesCalls {
  /** Pre-pulls an image for the kubelet or a static pod. A Talos without this call is skipped. */
  pullImage(
    target: TalosTarget,
    image: string,
    isKubelet: boolean,
    signal: AbortSignal,
  ): Promise<void>;
  /** Reads the bootstrap manifests that a control plane currently renders. */
  readManifests(target: TalosTarget, signal: AbortSignal): Promise<unknown[]>;
}

const MANIFESTS = { namespace: "controlplane", type: "Manifests.kubernetes.talos.dev" };

/** Long enough for an image pull over a slow link. */
const PULL_TIMEOUT_MS = 10 * 60_000;

/** Creates the client. */
export function createKubernetesCalls(sessions: Pick<TalosSessions, "open">): KubernetesCalls {
  return {
    pullImage: async (target, reference, isKubelet, signal) => {
      const namespace = isKubelet ? ContainerdNamespace.NS_SYSTEM : ContainerdNamespace.NS_CRI;
      try {
        await pullCriImage(sessions.open(target), namespace, reference, {
          signal,
          timeoutMs: PULL_TIMEOUT_MS,
        });
      } catch (error) {
        if (codeOf(error) !== "unimplemented") throw error;
      }
    },
    readManifests: async (target, signal) => {
      const list = sessions.open(target).state.list(MANIFESTS, { signal, timeoutMs: 30_000 });
      return (await Array.fromAsync(list))
        .flatMap(({ resource }) =>
          fromBinary(ManifestSpecSchema, resource?.spec?.protoSpec ?? new Uint8Array()).items
        )
        .map(({ object }) => object);
    },
  };
}
