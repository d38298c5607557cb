// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../../resources/risk/risk.ts";
import { safeguardsOf } from "./server_defaults.ts";

Deno.test("a move compares the protections of disks and settings", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  const spec = { confirmDiskOverwrite: true, strictSettings: true };
  await putResource(state, RiskPolicy, { id: RISK_POLICY_ID, spec });
  deepStrictEqual(safeguardsOf(state, "a"), ["risks.confirmDiskOverwrite", "risks.strictSettings"]);
});
