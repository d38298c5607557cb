// SPDX-License-Identifier: AGPL-3.0-or-later

import { rejects } from "node:assert/strict";
import { draftOf, newMetadata } from "../../../lib/cosi/typed.ts";
import { KubernetesStatus } from "../../../resources/kubernetes/nodes.ts";
import { TestState } from "../../../resources/templates/testing.ts";
import { findTarget } from "./target.ts";

Deno.test("the old Node of a renamed machine is told from an unknown name", async () => {
  const stored = new TestState();
  const spec = { nodes: [{ nodename: "old" }] };
  stored.put(draftOf(KubernetesStatus, newMetadata(KubernetesStatus, "c"), { spec }));
  await rejects(
    findTarget(stored, "old"),
    /Node "old" of cluster "c" has the name of no/,
  );
  await rejects(findTarget(stored, "other"), /Cannot find a cluster or machine/);
});
