// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates a TalosRelease. @module */

import { defineRules, onWrite } from "../rules.ts";
import { talosOf } from "./compatibility.ts";
import { TALOS_MINORS } from "./minors.ts";
import { isNextTalos, NEXT_TALOS, TalosRelease } from "./talos_release.ts";
import { OfferedTalosVersion } from "./talos_version.ts";

/** Rules of a TalosRelease. One for a version that needs no opt-in is valid, and has no effect. */
export const talosReleaseRules = defineRules({
  type: TalosRelease,
  form: [],
  meaning: [onWrite(({ metadata: { id }, stored }, refuse, context) => {
    const isKnown = TALOS_MINORS.some(({ minor }) => id === `1.${minor}`);
    if (stored !== undefined || isKnown) return;
    if (id !== NEXT_TALOS) {
      const rule = `must be the next minor version, ${NEXT_TALOS}: later ones need a newer Batuta`;
      return refuse("metadata.id", rule, id);
    }
    const releases = context.list(OfferedTalosVersion)
      .flatMap((offer) => [talosOf(offer), ...Object.values(offer.spec.withheldReleases)]);
    if (releases.some(isNextTalos)) return;
    const rule =
      "has no final release in the image factory's list, which the server reads hourly " +
      "if imageFactory.kubernetesVersions is set: wait, or add the release to talosVersions";
    refuse("metadata.id", rule, id);
  })],
});
