// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates a KubernetesRelease. @module */

import { defineRules, onWrite } from "../rules.ts";
import { talosOf, whyNoKubernetesOn } from "../talos/compatibility.ts";
import { OfferedTalosVersion } from "../talos/talos_version.ts";
import { isReleaseVersion, KubernetesRelease } from "./kubernetes_release.ts";

/** Rules of a KubernetesRelease. */
export const kubernetesReleaseRules = defineRules({
  type: KubernetesRelease,
  form: [onWrite(({ metadata: { id } }, refuse) => {
    if (!isReleaseVersion(id)) refuse("metadata.id", "must be a version such as 1.34.3", id);
  })],
  meaning: [onWrite(({ metadata: { id }, spec }, refuse, context) => {
    const reasons = context.list(OfferedTalosVersion)
      .map((offer) => whyNoKubernetesOn(talosOf(offer), id));
    if (spec.withdrawn || reasons.includes(undefined)) return;
    const example = reasons.at(-1) ?? "the server offers none";
    refuse("metadata.id", `runs on no offered Talos version (${example})`, id);
  })],
});
