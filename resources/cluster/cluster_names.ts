// SPDX-License-Identifier: AGPL-3.0-or-later

/** The messages for a cluster that a user has not named correctly. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { findNearest } from "../../lib/base/nearest.ts";

const MAX_NAMES = 10;

/** Lists the first clusters. */
export function describeClusters(names: readonly string[]): string {
  const more = names.length > MAX_NAMES ? ", …" : "";
  return `existing clusters: ${names.slice(0, MAX_NAMES).join(", ") || "none"}${more}`;
}

/** The error for a name that is not among those of the clusters. */
export function unknownCluster(name: string, names: readonly string[]): CodedError {
  const nearest = findNearest(name, names);
  const hint = nearest === undefined ? describeClusters(names) : `did you mean "${nearest}"?`;
  return new CodedError("notFound", `Cannot find cluster "${name}": ${hint}`);
}
