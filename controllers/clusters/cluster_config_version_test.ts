// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { fakeResource } from "../../lib/cosi/testing.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../resources/cluster/cluster_identity.ts";
import { ClusterConfigVersionContract } from "../../resources/cluster/contract.ts";
import {
  ANNOTATION_IMPORT_IN_PROGRESS,
  ANNOTATION_IMPORT_INITIAL_TALOS,
  ANNOTATION_INACTIVE,
} from "../../resources/labels.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import { type ConfigVersionFacts, planClusterConfigVersion } from "./cluster_config_version.ts";

function contractOf(facts: Partial<ConfigVersionFacts>, annotations = {}): unknown {
  const plan = planClusterConfigVersion(fakeResource(Cluster, "c", {}, { annotations }), {
    offered: fakeResource(OfferedTalosVersion, "1.14.0", { version: "1.14.0" }),
    current: undefined,
    request: undefined,
    policy: undefined,
    features: undefined,
    site: undefined,
    move: undefined,
    machinesLeft: 0,
    ...facts,
  });
  return plan.kind === "write" && plan.spec.version;
}

const current = fakeResource(ClusterConfigVersion, "c", { version: "v1.12" });

Deno.test("a requested contract applies to new and existing clusters, unless it is inactive", () => {
  const requestWith = (annotations = {}) =>
    fakeResource(ClusterConfigVersionContract, "c", { version: "v1.13" }, { annotations });
  strictEqual(contractOf({ request: requestWith() }), "v1.13");
  strictEqual(contractOf({ request: requestWith(), current }), "v1.13");
  const request = requestWith({ [ANNOTATION_INACTIVE]: "" });
  strictEqual(contractOf({ request }), "v1.14");
  strictEqual(contractOf({ request, current }), "v1.12");
});

Deno.test("a new import by omnictl gets the contract of its initial Talos version", () => {
  const annotations = {
    [ANNOTATION_IMPORT_IN_PROGRESS]: "",
    [ANNOTATION_IMPORT_INITIAL_TALOS]: "1.11.2",
  };
  strictEqual(contractOf({}, annotations), "v1.11");
  strictEqual(contractOf({ current }, annotations), "v1.12");
});
