// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { withDisruptions } from "./disruptions.ts";

Deno.test('withDisruptions() removes the health checks with "none", and stores that drain mode', () => {
  const before = { [SETTINGS.healthChecks.key]: "longhorn" };
  deepStrictEqual(withDisruptions(before, { healthChecks: " None", drain: "none" }), {
    [SETTINGS.drain.key]: "none",
  });
});
