// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides which versions of the imported bundles the server offers to clusters. @module */

import { type ImageSources, kubernetesRepository } from "../../../lib/lang/distribution.ts";
import type { Catalogue } from "../../../adapters/registry/catalogue.ts";
import { parseReference } from "../../../adapters/registry/reference.ts";
import { whyNoKubernetesOn } from "../../../resources/talos/compatibility.ts";
import type { OfferedVersion } from "../../config/parse_config.ts";
import { installerName } from "./installer_name.ts";

/** The server's settings that matter for the offered versions. */
export interface OfferSettings {
  readonly sources: ImageSources;
  readonly configured: readonly OfferedVersion[];
  readonly isOffline: boolean;
}

/**
 * Adds the complete releases to the configured versions, or replaces those when offline. A release
 * counts only if its images have the names that this server writes into machine configurations.
 *
 * @returns The versions, and why other releases are not offered.
 */
export function offersOf(
  { releases, repositories }: Catalogue,
  { sources, configured, isOffline }: OfferSettings,
): { readonly versions: OfferedVersion[]; readonly problems: string[] } {
  const versions = new Map(isOffline ? [] : configured.map((each) => [each.version, each]));
  const problems: string[] = [];
  const { host, name } = parseReference(
    kubernetesRepository(sources.kubernetesRegistry, "kubelet"),
  );
  const kubelets = repositories.get(`${host}/${name}`);
  for (const release of releases) {
    const { version, talos, installers } = release;
    const kubernetes = release.kubernetes.filter((each) =>
      kubelets?.has(`v${each}`) && whyNoKubernetesOn(talos, each) === undefined
    );
    const [first] = installers;
    if (first && !installers.some((each) => each.image === installerName(sources, release, each))) {
      problems.push(
        `${version}: its installer is ${first.image}, but this server uses ` +
          `${
            installerName(sources, release, first)
          }; create the bundle for the server's distribution`,
      );
    } else if (kubernetes.length === 0) {
      problems.push(`${version}: no bundle has a compatible Kubernetes version of ${host}/${name}`);
    } else {
      versions.set(version, {
        version,
        talos,
        kubernetes: [...new Set([...versions.get(version)?.kubernetes ?? [], ...kubernetes])],
        deprecated: configured.some((each) => each.version === version && each.deprecated),
      });
    }
  }
  return { versions: [...versions.values()], problems };
}

/** Describes the versions that the bundles alone make available, and why others are not. */
export function describeOffers(catalogue: Catalogue, sources: ImageSources) {
  const { versions, problems } = offersOf(catalogue, { sources, configured: [], isOffline: true });
  return {
    problems,
    versions: versions.map(({ version, kubernetes }) => {
      const release = catalogue.releases.find((each) => each.version === version);
      const sets = release?.schematics.map(({ extensions }) => extensions.join(",") || "none");
      return {
        version,
        kubernetes: [...kubernetes],
        architectures: [...release?.architectures ?? []],
        extensionSets: [...new Set(sets)],
      };
    }),
  };
}
