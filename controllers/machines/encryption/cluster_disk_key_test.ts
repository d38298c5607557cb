// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterDiskKey } from "../../../resources/encryption/kms.ts";
import { ANNOTATION_CLUSTER_DETACH } from "../../../resources/labels.ts";
import { planClusterDiskKey } from "./cluster_disk_key.ts";

function stepOf(machinesLeft: number, deleted: boolean, annotations = {}): string {
  const spec = { features: { diskEncryption: true } };
  const cluster = fakeResource(Cluster, "one", spec, { phase: "tearingDown", annotations });
  const current = fakeResource(ClusterDiskKey, "one", { keyId: "key", deleted });
  const plan = planClusterDiskKey(cluster, { uuid: undefined, current, machinesLeft });
  return plan.kind === "write" ? `delete ${plan.action?.keyId}` : plan.kind;
}

Deno.test("planClusterDiskKey() deletes the key last, and never that of a detached cluster", () => {
  deepStrictEqual(
    [
      stepOf(1, false),
      stepOf(0, false),
      stepOf(0, true),
      stepOf(0, false, { [ANNOTATION_CLUSTER_DETACH]: "" }),
    ],
    ["wait", "delete key", "destroy", "destroy"],
  );
});
