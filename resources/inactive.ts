// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Resources that were stored before the server knew their type. A server upgrade alone must not
 * reboot machines or grant roles, so they have no effect until a user activates them.
 *
 * @module
 */

import type { DescMessage } from "@bufbuild/protobuf";
import type { Metadata } from "../lib/cosi/resource.ts";
import { ANNOTATION_INACTIVE } from "./labels.ts";
import { annotationField, hasChanged, onWrite, type Rule } from "./rules.ts";

/** Whether the server acts on a resource. */
export function isActive({ metadata }: { readonly metadata: Metadata }): boolean {
  return !Object.hasOwn(metadata.annotations, ANNOTATION_INACTIVE);
}

/** Refuses a write that would have no effect, because its result is inactive. */
export const checkActive: Rule<DescMessage> = onWrite((change, refuse) => {
  const { stored, spec } = change;
  if (isActive(change) || stored && !isActive(stored) && !hasChanged(stored.spec, spec)) return;
  refuse(
    annotationField(ANNOTATION_INACTIVE),
    "keeps the resource from taking effect: remove the annotation, or delete the resource and " +
      "create it again",
  );
});
