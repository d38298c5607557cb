// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { create, type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import type { Metadata, ResourceType } from "../../cosi/resource.ts";
import { ControllerWaitSpecSchema } from "../../proto/gen/batuta/engine_pb.ts";
import { MachineSetSlots } from "../cluster/machine_set_slots.ts";
import { ClusterMachineConfigStatus } from "../config/cluster_machine_config_status.ts";
import { ConfigPatch } from "../config/config_patch.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../labels.ts";
import { describeOffendingPatches } from "./offending_patches.ts";

const DIFF = 'sum time\n@@ -1 +1,3 @@\n   kubelet:\n+    extraArgs:\n+      no-such-flag: "true"\n';

function stored<T extends ResourceType>(
  { type, schema }: T,
  id: string,
  set: string | undefined,
  spec: MessageInitShape<T["schema"]>,
) {
  const labels = { [LABEL_CLUSTER]: "prod", ...set && { [LABEL_MACHINE_SET]: set } };
  const metadata = { type, id, labels } as unknown as Metadata;
  return { metadata, protoSpec: toBinary(schema, create(schema, spec)) };
}

const BAD = "machine: {kubelet: {extraArgs: {no-such-flag:  'true'}}}";
const STATE = [
  stored(ClusterMachineConfigStatus, "w1", "workers", { lastChange: { diff: DIFF } }),
  stored(MachineSetSlots, "workers", undefined, { changed: [{ machine: "w1" }] }),
  stored(ConfigPatch, "bad", "workers", { data: BAD }),
  stored(ConfigPatch, "other-set", "gpu", { data: BAD }),
  stored(ConfigPatch, "harmless", undefined, { data: "machine: {kubelet: {extraArgs: {v: 2}}}" }),
];

function describe(code: string, itemId: string, hiddenType = ""): Promise<string> {
  return describeOffendingPatches({
    look: ({ type, id }) =>
      Promise.resolve(
        type === hiddenType
          ? "hidden"
          : STATE.find(({ metadata }) => metadata.type === type && metadata.id === id) ?? "missing",
      ),
    labelled: ({ type }, label, value) =>
      Promise.resolve(
        STATE.filter(({ metadata }) => metadata.type === type && metadata.labels[label] === value)
          .map(({ metadata }) => metadata.id),
      ),
  }, create(ControllerWaitSpecSchema, { code, itemId }));
}

Deno.test("a wait at the health gate names the patch that added the change, and no other", async () => {
  strictEqual(await describe("HealthGateFailed", "w1"), ' (config patch "bad")');
  strictEqual(await describe("RolloutStopped", "workers"), ' (config patch "bad")');
});

Deno.test("no patch is named for other waits, or to a caller who may not read patches", async () => {
  strictEqual(await describe("ClusterPaused", "w1"), "");
  strictEqual(await describe("HealthGateFailed", "w1", ConfigPatch.type), "");
});
