// SPDX-License-Identifier: AGPL-3.0-or-later

import { simulateSeeds } from "../simulate.ts";

Deno.test("apply survives kills at random calls", () => simulateSeeds("apply", 1, 36));
