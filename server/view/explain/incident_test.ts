// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { type Content, draftOf, newMetadata } from "../../../lib/cosi/typed.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { ANNOTATION_MANAGED_BY_GITOPS, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { incidentOf } from "./incident.ts";
import { viewOf } from "./testing.ts";

function stored<T extends ResourceType>(type: T, id: string, content: Content<T>) {
  const labels = { [LABEL_CLUSTER]: "prod" };
  const { metadata, protoSpec } = draftOf(type, newMetadata(type, id), { ...content, labels });
  return new RawResource(metadata, protoSpec);
}

const STATE = [
  stored(Machine, "w1", { spec: {} }),
  stored(ConfigPatch, "own", { spec: {} }),
  stored(ConfigPatch, "git", {
    spec: {},
    annotations: { [ANNOTATION_MANAGED_BY_GITOPS]: "git source fleet" },
  }),
  stored(HealthGateFailure, "w1", {
    spec: {
      configSha256: "1",
      summary: "kubelet keeps exiting",
      log: ["Error: x"],
      errorLine: "x",
      patches: ["own", "git", "gone"].map((id) => ({ id, firstChange: 7n })),
    },
  }),
];

function incident(hiddenType = "", cluster = "prod") {
  return incidentOf(viewOf(STATE), viewOf(STATE, hiddenType), { id: "w1", name: "one", cluster });
}

Deno.test("an incident offers a revert, except of a patch from git", () => {
  const { headline, patches = [] } = incident() ?? {};
  strictEqual(headline, "kubelet keeps exiting on one");
  deepStrictEqual(
    patches.map(({ id, change, isDeleted }) => [id, change, isDeleted]),
    [["own", 7n, false], ["git", 0n, false], ["gone", 7n, true]],
  );
  match(patches[1]?.advice ?? "", /^Revert the commit .*git source fleet/);
});

Deno.test("an incident has only the logs and patches that the caller may read", () => {
  const [reader, noLogs] = [incident(HealthGateFailure.type), incident(Machine.type)];
  deepStrictEqual([reader?.error, reader?.patches], ["x", []]);
  deepStrictEqual([noLogs?.error, noLogs?.log], ["", []]);
  strictEqual(incident("", "the machine's next cluster"), undefined);
});
