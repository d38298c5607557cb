// SPDX-License-Identifier: AGPL-3.0-or-later

/** The gRPC service that describes the imported bundles. @module */

import { DISTRIBUTIONS } from "../../../lib/lang/distribution.ts";
import { BundleService } from "../../../proto/gen/batuta/bundle_pb.ts";
import type { BundleStore } from "../../../adapters/registry/store.ts";
import { implementStrictService, type Service } from "../../../lib/rpc/grpc/service.ts";
import type { Config } from "../../config/parse_config.ts";

const OVERRIDES = [
  ["factory", "--factory"],
  ["installerImage", "--installer-image"],
  ["filePrefix", "--file-prefix"],
  ["kubernetesRegistry", "--kubernetes-registry"],
] as const;

function createOptionsOf({ images }: Config, joinUrl: string): string[] {
  const [id = "", defaults] =
    Object.entries(DISTRIBUTIONS).find(([, { name }]) => name === images.name) ?? [];
  return [
    ...["--distribution", id, "--join-url", joinUrl],
    ...OVERRIDES.flatMap(([key, option]) =>
      images[key] === defaults?.[key] ? [] : [option, images[key]]
    ),
  ];
}

/** A server without a registry never loads its code. */
async function describe({ bundles, catalogue }: BundleStore, { images }: Config) {
  const { sizeOfBundle } = await import("../../../adapters/registry/description.ts");
  const { describeOffers } = await import("./offers.ts");
  return {
    ...describeOffers(catalogue, images),
    bundles: bundles.map(({ name, description, problem = "" }) => ({
      name,
      problem,
      ...description && {
        createdMs: Date.parse(description.createdAt),
        sizeBytes: BigInt(sizeOfBundle(description)),
        images: description.images.length,
        talosVersions: description.talos.map(({ version }) => version),
        kubernetesVersions: description.kubernetes.map(({ version }) => version),
      },
    })),
  };
}

/** Creates `batuta.BundleService`. */
export function createBundleService(
  { config, bundles }: { readonly config: Config; readonly bundles?: BundleStore },
  [joinUrl = ""]: readonly string[],
): Service {
  return implementStrictService(BundleService, {
    list: async () => ({
      enabled: config.registry.enabled,
      offline: config.registry.offline,
      createOptions: createOptionsOf(config, joinUrl),
      ...bundles && await describe(bundles, config),
    }),
  });
}
