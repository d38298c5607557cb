// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Adds hints for common mistakes to the errors for an invalid configuration document. A hint comes
 * after Talos's own message, which users search for but which rarely says what to do.
 *
 * @module
 */

import { findNearest } from "../../../lib/base/nearest.ts";
import type { MapNode } from "../../../lib/lang/yaml/node.ts";
import type { DecodeProblem } from "./decode.ts";
import { documentType, documentTypes, MAIN_KIND, SCHEMA_VERSION } from "./schema.ts";
import { isUnknownDocument } from "./unknown_document.ts";

/** Follows the error for an unknown key, which is not always a typing mistake. */
export const TOO_OLD =
  `Batuta may be too old: it knows the fields of Talos ${SCHEMA_VERSION} and earlier`;

const SECTIONS = ["machine", "cluster"];

/** A hint for a document that has no known Talos type; `undefined` if there is no good guess. */
export function adviseOnDocument(
  node: MapNode,
  { apiVersion, kind }: { readonly apiVersion: string; readonly kind: string },
): string | undefined {
  const has = (wanted: string) => node.entries.some(({ key }) => key === wanted);
  if (kind === "") {
    if (has("metadata") && has("spec")) return 'it is a resource; apply it with "batuta ctl apply"';
    if (has("op") && has("path")) {
      return "it is an operation of a JSON 6902 patch; write the part of the configuration that " +
        "is to change instead";
    }
    return adviseOnSection(node.entries[0]?.key ?? "");
  }
  if (documentType(kind) !== undefined) return 'it needs "apiVersion: v1alpha1"';
  if (isUnknownDocument({ apiVersion, kind })) {
    const nearest = findNearestKind(kind);
    return nearest === undefined
      ? `only a cluster with a Talos newer than ${SCHEMA_VERSION} takes a kind that Batuta does not know`
      : `did you mean "${nearest}"?`;
  }
  if (apiVersion === "") {
    return /^(?:Cluster|ControlPlane|Workers|Machine)$/.test(kind)
      ? 'it is a cluster template; load it with "omnictl cluster template sync --file"'
      : undefined;
  }
  return apiVersion === MAIN_KIND
    ? undefined
    : "it has the form of a Kubernetes manifest; put it as a string into cluster.inlineManifests";
}

/** A hint for a section of the main document that was copied without its parent key. */
function adviseOnSection(key: string): string | undefined {
  const nearest = findNearest(key, SECTIONS);
  if (nearest !== undefined) return `its first key is unknown; did you mean "${nearest}"?`;
  const homes = SECTIONS.filter((section) => {
    const type = documentType(MAIN_KIND)?.fields.get(section)?.type;
    return type?.form === "struct" && type.struct.fields.has(key);
  });
  return homes.length === 0 ? undefined : `"${key}" belongs under "${homes.join('" or "')}"`;
}

/** The maximum number of problems per document that get a spelling suggestion. */
export const MAX_HINTS = 50;

/** The "did you mean" suffix for the message about a misspelled key; empty if no key is close. */
export function hintOf({ path, known }: DecodeProblem): string {
  const key = path.slice(path.lastIndexOf(".") + 1);
  // talhelper substitutes environment variables, so its files escape the dollar sign.
  const nearest = known && (key === "$$patch" ? "$patch" : findNearest(key, known));
  return nearest === undefined ? "" : `; did you mean "${nearest}"?`;
}

/** The known kind that a misspelled one is close to. The common ending does not count. */
export function findNearestKind(kind: string): string | undefined {
  const stemOf = (name: string) => name.replace(/Config$/, "");
  const stem = findNearest(stemOf(kind), documentTypes().keys().map(stemOf));
  return stem && `${stem}Config`;
}
