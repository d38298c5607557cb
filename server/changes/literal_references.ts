// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds references to secrets that stay plain text, because the annotation was forgotten. @module */

import { peekResource } from "../../lib/cosi/typed.ts";
import { referredSecrets } from "../../lib/lang/secret_references.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { KubernetesManifestGroup } from "../../resources/kubernetes/manifests.ts";
import { ANNOTATION_SECRETS } from "../../resources/labels.ts";
import { changesToTypes, type Effect, type PreviewContext } from "../view/preview/context.ts";

const MAX_WARNINGS = 100;

/** Returns a warning for each written patch and manifest group with such a reference. */
export function findLiteralReferences(context: PreviewContext): Pick<Effect, "ref" | "text">[] {
  return [ConfigPatch, KubernetesManifestGroup].flatMap((type) =>
    changesToTypes(context, type).flatMap(({ ref }) => {
      const { metadata, spec } = peekResource(context.after, type, ref.id) ?? {};
      const [name] = referredSecrets(spec?.data ?? "");
      if (name === undefined || metadata?.annotations[ANNOTATION_SECRETS] !== undefined) return [];
      const text = `$(secret:${name}) stays plain text in "${ref.id}": to insert the secret, ` +
        `list it in the annotation ${ANNOTATION_SECRETS}.`;
      return { ref, text };
    })
  ).slice(0, MAX_WARNINGS);
}
