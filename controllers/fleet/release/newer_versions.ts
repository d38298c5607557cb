// SPDX-License-Identifier: AGPL-3.0-or-later

/** Selects the offered versions of Talos and Kubernetes that are newer than a cluster's. @module */

import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import { parseVersion, talosMinor } from "../../../lib/lang/version.ts";
import type { ClusterSpec } from "../../../proto/gen/omni/specs_pb.ts";
import type { KubernetesVersion } from "../../../resources/kubernetes/upgrade.ts";
import { isNewerPatch, isPreRelease } from "../../../resources/release/channel.ts";
import { talosOf } from "../../../resources/talos/compatibility.ts";
import type { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";

/** The versions that the server offers. */
export interface Offers {
  readonly talosOffers: readonly Resource<typeof OfferedTalosVersion>[];
  readonly kubernetesOffers: readonly Resource<typeof KubernetesVersion>[];
}

/** The desired versions of a cluster. */
export type Versions = Pick<ClusterSpec, "talosVersion" | "kubernetesVersion">;

/** A patch release that a cluster can move to. */
export interface Patch {
  readonly version: string;
  /** When this server first offered the release. */
  readonly offeredMs: number;
}

/** The newer releases of Talos or of Kubernetes. */
export interface Newer {
  /** The newest comes first. */
  readonly patches: readonly Patch[];
  readonly nextMinor: string;
}

function newestFirst(a: string, b: string): number {
  const [one, other] = [parseVersion(a), parseVersion(b)];
  if (one === undefined || other === undefined) return 0;
  return other.major - one.major || other.minor - one.minor || other.patch - one.patch;
}

/** The Kubernetes versions that are offered with a Talos version. */
export function kubernetesOn({ talosOffers }: Offers, talos: string): readonly string[] {
  return talosOffers.find(({ metadata }) => metadata.id === talos)?.spec
    .compatibleKubernetesVersions ?? [];
}

/** The offers without the Kubernetes releases that the server knows only from the registry. */
export function withoutDiscovered<T extends Offers>(offers: T): T {
  const talosOffers = offers.talosOffers.map((offer) => {
    const { compatibleKubernetesVersions: all, discoveredKubernetesVersions: found } = offer.spec;
    const compatibleKubernetesVersions = all.filter((version) => !found.includes(version));
    return { ...offer, spec: { ...offer.spec, compatibleKubernetesVersions } };
  });
  return { ...offers, talosOffers };
}

/** Leaves out pre-releases, deprecated releases and the releases of another distribution. */
export function newerTalos({ talosOffers }: Offers, version: string): Newer {
  const current = talosOffers.find(({ metadata }) => metadata.id === version);
  // ALT Orchestra numbers its releases differently from the Talos inside them.
  const minor = talosMinor(current === undefined ? version : talosOf(current));
  const releases = talosOffers.filter(({ metadata: { id }, spec }) =>
    !spec.deprecated && !isPreRelease(id) && talosMinor(id) < 0 === talosMinor(version) < 0 &&
    newestFirst(id, version) <= 0
  ).sort((a, b) => newestFirst(a.metadata.id, b.metadata.id));
  const patches = releases.filter((offer) =>
    isNewerPatch(offer.metadata.id, version) && talosMinor(talosOf(offer)) === minor
  );
  const next = releases.find((offer) =>
    offer !== current && !patches.includes(offer) && talosMinor(talosOf(offer)) <= minor + 1
  );
  return {
    patches: patches.map(({ metadata: { id, created } }) => ({
      version: id,
      offeredMs: instantMs(created),
    })),
    nextMinor: next?.metadata.id ?? "",
  };
}

/** Considers the releases that are offered with any of the given Talos versions. */
export function newerKubernetes(offers: Offers, version: string, talos: readonly string[]): Newer {
  const releases = [...new Set(talos.flatMap((each) => kubernetesOn(offers, each)))]
    .filter((each) => !isPreRelease(each)).sort(newestFirst);
  const minor = parseVersion(version)?.minor ?? NaN;
  return {
    patches: releases.filter((each) => isNewerPatch(each, version)).flatMap((each) => {
      const offer = offers.kubernetesOffers.find(({ metadata }) => metadata.id === each);
      return offer ? [{ version: each, offeredMs: instantMs(offer.metadata.created) }] : [];
    }),
    nextMinor: releases.find((each) => parseVersion(each)?.minor === minor + 1) ?? "",
  };
}
