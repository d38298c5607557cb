// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { FeaturesConfig } from "../../../resources/system/server.ts";
import { describeResource } from "./render.ts";

Deno.test("describeResource() names the server, and not the singleton that stands for it", () => {
  strictEqual(describeResource({ type: FeaturesConfig.type, id: "features-config" }), "the server");
  strictEqual(describeResource({ type: Cluster.type, id: "prod" }), 'Cluster "prod"');
});
