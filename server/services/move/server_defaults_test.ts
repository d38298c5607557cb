// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { MovedClusterSchema, PinnedSettingsSchema } from "../../../proto/gen/batuta/move_pb.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../../resources/risk/risk.ts";
import { compareDefaults } from "./server_defaults.ts";

Deno.test("a move names the policies that the target lacks", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  await putResource(state, RiskPolicy, { id: RISK_POLICY_ID, spec: { canaryDrains: true } });
  const safeguards = ["risks.canaryDrains", "risks.keepReplicas"];
  const cluster = create(MovedClusterSchema, { name: "a", safeguards });
  deepStrictEqual([...compareDefaults(state, cluster, create(PinnedSettingsSchema))], [
    "the cluster loses these protections, unless you configure them on the target: risks.keepReplicas",
  ]);
});
