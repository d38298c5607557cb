// SPDX-License-Identifier: AGPL-3.0-or-later

/** Formats short lists of names for messages. @module */

import { listedNames } from "../../lib/base/words.ts";

/** The first few IDs, for a message. */
export function listed(
  resources: readonly { readonly metadata: { readonly id: string } }[],
): string {
  return listedNames(resources.map(({ metadata }) => metadata.id));
}
