// SPDX-License-Identifier: AGPL-3.0-or-later

import { throws } from "node:assert/strict";
import { openState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { createResource } from "../../lib/cosi/typed.ts";
import { ACCESS_POLICY_ID, AccessPolicy } from "../../resources/auth/access_policy.ts";
import { permissionsOf } from "../../resources/permissions.ts";
import { KernelArgs } from "../../resources/talos/kernel_args.ts";
import { clusterScope } from "./cluster_scope.ts";
import { ANONYMOUS, type Principal } from "./principal.ts";

Deno.test("the Operator of one cluster is told that KernelArgs need the role on the whole server", async () => {
  await using cleanup = new AsyncDisposableStack();
  const state = cleanup.adopt(
    await openState({ store: openMemoryStore() }),
    (open) => open.close(),
  );
  const rules = [{ users: ["ann@example.org"], clusters: ["lab"], role: "Operator" }];
  await createResource(state, AccessPolicy, ACCESS_POLICY_ID, { spec: { rules } });
  const ann: Principal = { ...ANONYMOUS, kind: "user", identity: "ann@example.org", role: "None" };
  const asked = { rights: permissionsOf(KernelArgs), isWrite: true, action: "create KernelArgs" };
  throws(() => clusterScope(state, ann, asked, () => "lab"), /on the whole server/);
});
