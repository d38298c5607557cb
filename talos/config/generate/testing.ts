// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads generated configurations in tests, without the generator's own readers. @module */

import type { ConfigDocument } from "../documents.ts";
import { MAIN_KIND } from "../schema/schema.ts";
import { pickList, pickText } from "../validate/checks.ts";

/** The addresses of the workers' name for their control planes, with the server's. */
export function listHostAddresses(documents: readonly ConfigDocument[]): string[] {
  const main = documents.find(({ kind }) => kind === MAIN_KIND)?.value;
  return pickList(main, "machine.network.extraHostEntries")
    .filter((entry) => pickList(entry, "aliases").includes("control-plane.batuta.internal"))
    .map((entry) => pickText(entry, "ip"));
}
