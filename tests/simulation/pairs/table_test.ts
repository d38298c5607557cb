// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @parts 6

/** Every operation starts while each other one runs. `--filter="talos + reboot:"` selects a pair. @module */

import { inThisPart } from "../../support/parts.ts";
import { PAIRS, testTogether } from "./together.ts";

for (const names of inThisPart(PAIRS)) testTogether(names, 40);
