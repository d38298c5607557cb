// SPDX-License-Identifier: AGPL-3.0-or-later

/** Compares the output in the manual's page on incidents with that of a drill. @module */

import { readExample } from "../../support/manual_pages.ts";
import { withShortIds } from "../world/machine.ts";
import type { Fixture } from "../world/fixture.ts";

const PAGE = "docs/operate/incidents.md";

/** Times and the IDs of rollouts change with every change of a controller. */
function normalize(text: string): string {
  return withShortIds(text).replace(/\/[0-9a-f]{8}\b|\d{4}-\d\d-\d\dT[\d:]+Z/g, "").replace(
    /\s+/g,
    " ",
  ).trim();
}

/** The drill must have printed the block that has this text. The page wraps lines, and `…` marks an omission. */
export function expectInManual({ site }: Fixture, part: string): void {
  const printed = normalize(site.timeline);
  for (const shown of readExample(PAGE, part).split("…").map(normalize)) {
    site.expect(`the drill prints what ${PAGE} shows: ${shown}`, printed.includes(shown));
  }
}
