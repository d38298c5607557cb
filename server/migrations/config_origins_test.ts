// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { generateMember, textOf } from "../../controllers/config/generate/testing_member.ts";
import { fakeResource } from "../../lib/cosi/testing.ts";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import { ClusterConfigVersion } from "../../resources/cluster/cluster_identity.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
} from "../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { configOrigins } from "./config_origins.ts";
import { migrateWithKills } from "./testing.ts";

Deno.test("an old configuration is kept, but a change before the generator's first pass is not lost", async () => {
  const texts = ["machine: {nodeLabels: {a: b}}"];
  const old = `${textOf(generateMember({ texts }))}# by an older release\n`;
  const state = await migrateWithKills(configOrigins, async (state) => {
    const [id, labels] = ["m", { [LABEL_CLUSTER]: "c" }];
    await putResource(state, ClusterConfigVersion, { id: "c", spec: { version: "v1.13" } });
    await putResource(state, ClusterMachine, { id, labels, spec: {} });
    await putResource(state, ClusterMachineConfigPatch, { id, labels, spec: { patches: texts } });
    const data = new TextEncoder().encode(old);
    await putResource(state, ClusterMachineConfig, { id, labels, spec: { data } });
  });
  const running = {
    current: peekResource(state, ClusterMachineConfig, "m"),
    status: fakeResource(ClusterMachineConfigStatus, "m", { clusterMachineConfigSha256: "a" }),
  };
  strictEqual(textOf(generateMember({ ...running, texts })), old);
  strictEqual(textOf(generateMember(running)), textOf(generateMember({})));
});
