// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { create, type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { newMetadata } from "../../../lib/cosi/typed.ts";
import { ControllerWaitSpecSchema } from "../../../proto/gen/batuta/engine_pb.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { describeOffendingPatches } from "./offending_patches.ts";
import { viewOf } from "./testing.ts";

const DIFF = '@@ -1 +1,3 @@\n   kubelet:\n+    extraArgs:\n+      no-such-flag: "true"\n';

function stored<T extends ResourceType>(
  type: T,
  id: string,
  set: string | undefined,
  spec: MessageInitShape<T["schema"]>,
) {
  const labels = { [LABEL_CLUSTER]: "prod", ...set && { [LABEL_MACHINE_SET]: set } };
  const metadata = { ...newMetadata(type, id), labels };
  return new RawResource(metadata, toBinary(type.schema, create(type.schema, spec)));
}

const BAD = "machine: {kubelet: {extraArgs: {no-such-flag:  'true'}}}";
const documentOf = (kind: string): string =>
  `---\napiVersion: v1alpha1\nkind: ${kind}\ncontent: |\n  text of ${kind}`;
const STATE = [
  stored(ClusterMachineConfigStatus, "w2", "workers", {
    lastChange: { diff: documentOf("CRICustomizationConfig").replace(/^/gm, "+") },
  }),
  stored(ConfigPatch, "containerd", undefined, { data: documentOf("CRICustomizationConfig") }),
  stored(ConfigPatch, "file", undefined, { data: documentOf("EtcFileConfig") }),
  stored(ClusterMachineConfigStatus, "w1", "workers", { lastChange: { diff: DIFF } }),
  stored(MachineSetSlots, "workers", undefined, { changed: [{ machine: "w1" }] }),
  stored(ConfigPatch, "bad", "workers", { data: BAD }),
  stored(ConfigPatch, "other-set", "gpu", { data: BAD }),
  stored(ConfigPatch, "harmless", undefined, { data: "machine: {kubelet: {extraArgs: {v: 2}}}" }),
];

function describe(code: string, itemId: string, hiddenType = ""): string {
  return describeOffendingPatches(
    viewOf(STATE, hiddenType),
    create(ControllerWaitSpecSchema, { code, itemId }),
  );
}

Deno.test("a wait at the health gate names the patch that added the change, and no other", () => {
  strictEqual(describe("HealthGateFailed", "w1"), ' (config patch "bad")');
  strictEqual(describe("RolloutStopped", "workers"), ' (config patch "bad")');
});

Deno.test("a new document does not implicate the other patches that have documents", () => {
  strictEqual(describe("HealthGateFailed", "w2"), ' (config patch "containerd")');
});

Deno.test("no patch is named for other waits, or to a caller who may not read patches", () => {
  strictEqual(describe("ClusterPaused", "w1"), "");
  strictEqual(describe("HealthGateFailed", "w1", ConfigPatch.type), "");
});
