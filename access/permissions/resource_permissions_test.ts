// SPDX-License-Identifier: AGPL-3.0-or-later

import { doesNotThrow, throws } from "node:assert/strict";
import { refOf } from "../../lib/cosi/resource.ts";
import { createState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { draftOf, newMetadata, putResource } from "../../lib/cosi/typed.ts";
import { ACCESS_POLICY_ID, AccessPolicy } from "../../resources/auth/access_policy.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../resources/risk/risk.ts";
import { ANONYMOUS, type Principal } from "./principal.ts";
import { ResourceAuthorizer } from "./resource_permissions.ts";

Deno.test("the Operator of one cluster moves no resource into or out of it", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  const rules = [{ users: ["ann@example.org"], clusters: ["lab"], role: "Operator" }];
  await putResource(state, AccessPolicy, { id: ACCESS_POLICY_ID, spec: { rules } });
  for (const id of ["lab", "prod"]) {
    await putResource(state, Cluster, { id, spec: {} });
    await putResource(state, ConfigPatch, { id, spec: {}, labels: { [LABEL_CLUSTER]: id } });
  }
  const ann: Principal = { ...ANONYMOUS, kind: "user", identity: "ann@example.org", role: "None" };
  const authorizer = new ResourceAuthorizer([Cluster, ConfigPatch]);
  const move = (from: string, to: string): void => {
    const labels = { [LABEL_CLUSTER]: to };
    const metadata = { ...newMetadata(ConfigPatch, from), version: 1, labels };
    const draft = draftOf(ConfigPatch, metadata, { spec: {} });
    authorizer.check(state, ann, { verb: "update", target: refOf(ConfigPatch, from), draft });
  };
  move("lab", "lab");
  throws(() => move("prod", "lab"), { code: "permissionDenied" });
  throws(() => move("lab", "prod"), { code: "permissionDenied" });
});

Deno.test("a user without a role reads the risk policy, which tells ctl to ask before a reboot", () => {
  const state = createState({ store: openMemoryStore() }, []);
  const ann: Principal = { ...ANONYMOUS, kind: "user", identity: "ann@example.org", role: "None" };
  const request = { verb: "get", target: refOf(RiskPolicy, RISK_POLICY_ID) } as const;
  doesNotThrow(() => new ResourceAuthorizer([RiskPolicy]).check(state, ann, request));
});
