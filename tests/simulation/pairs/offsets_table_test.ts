// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier release
// @parts 9

/** Each pair of operations also starts at the same moment, and minutes apart. @module */

import { inThisPart } from "../../support/parts.ts";
import { PAIRS, testTogether } from "./together.ts";

for (const names of inThisPart(PAIRS)) {
  for (const seconds of [0, 200]) testTogether(names, seconds);
}
