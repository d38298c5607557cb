// SPDX-License-Identifier: AGPL-3.0-or-later

/** The versions that the "Create cluster" form offers and preselects. @module */

import type { Resource } from "../../../lib/cosi/resource.ts";
import { talosMinor } from "../../../lib/lang/version.ts";
import { talosOf } from "../../../resources/talos/compatibility.ts";
import { defaultTalosVersion, newestFirst } from "../../../resources/talos/default_versions.ts";
import type { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import type { MachineRow } from "../../core/fleet/row.ts";
import { type ClusterDraft, membersOf, type Versions } from "./cluster_draft.ts";

/** The Talos versions of the server. */
export type Offers = readonly Resource<typeof OfferedTalosVersion>[];

/** The minor version of the Talos release behind a version of any distribution. */
export function minorOf(offers: Offers, version: string): number {
  const offer = offers.find(({ metadata }) => metadata.id === version);
  return talosMinor(offer ? talosOf(offer) : version);
}

/** The Kubernetes versions that a Talos version supports, newest first. */
export function kubernetesOf(offers: Offers, talos: string): string[] {
  const offer = offers.find(({ metadata }) => metadata.id === talos);
  return newestFirst(offer?.spec.compatibleKubernetesVersions ?? []);
}

/** The chosen versions, or else those that `ctl cluster create` would choose. */
export function versionsOf(
  draft: ClusterDraft,
  offers: Offers,
  fleet: readonly MachineRow[],
): Versions {
  const members = membersOf(draft);
  const candidates = fleet.filter((row) =>
    members.size > 0 ? members.has(row.id) : row.isAvailable
  );
  const talos = draft.cluster.talos?.version?.replace(/^v/, "") ??
    defaultTalosVersion(offers, candidates.map((row) => row.talos));
  const kubernetes = draft.cluster.kubernetes?.version?.replace(/^v/, "") ??
    kubernetesOf(offers, talos)[0] ?? "";
  return { talos, kubernetes, minor: minorOf(offers, talos) };
}
