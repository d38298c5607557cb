// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Three operations meet. @module */

import { testTogether } from "./together.ts";

const TRIPLES = [
  ["talos", "bootPatch", "reboot"],
  ["scaleDown", "talos", "bootPatch"],
  ["replacePlane", "talos", "patch"],
  ["kubernetes", "reboot", "scaleUp"],
  ["talosCa", "reboot", "bootPatch"],
  ["extension", "replaceWorker", "kubernetes"],
];

for (const names of TRIPLES) testTogether(names, 20);
