// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { fakeResource } from "../../lib/cosi/testing.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { EtcdDefragmentationStatus } from "../../resources/cluster/etcd_database.ts";
import { LABEL_CONNECTED } from "../../resources/labels.ts";
import { planClusterEndpoint } from "./cluster_endpoint.ts";

/** The listed control planes, whose addresses are their states. */
function listedOf(...states: readonly ("ready" | "unready" | "leaving")[]): unknown {
  const controlPlanes = states.map((state) =>
    fakeResource(ClusterMachineStatus, state, {
      managementAddress: state,
      ready: state === "ready",
      isRemoved: state === "leaving",
    })
  );
  const plan = planClusterEndpoint(fakeResource(Cluster, "c", {}), {
    controlPlanes,
    defragmentation: undefined,
    ownAddresses: undefined,
  });
  return plan.kind === "write" && plan.spec.managementAddresses;
}

Deno.test("planClusterEndpoint() drops a leaving control plane only if another is ready", () => {
  deepStrictEqual(listedOf("leaving", "ready", "unready"), ["ready", "unready"]);
  deepStrictEqual(listedOf("leaving", "unready"), ["leaving", "unready"]);
  deepStrictEqual(listedOf("leaving"), ["leaving"]);
});

Deno.test("planClusterEndpoint() drops a control plane that is being defragmented if another is connected", () => {
  const listed = (labels: Record<string, string>): unknown => {
    const plan = planClusterEndpoint(fakeResource(Cluster, "c", {}), {
      controlPlanes: [..."ab"].map((id) =>
        fakeResource(ClusterMachineStatus, id, { managementAddress: id }, { labels })
      ),
      defragmentation: fakeResource(EtcdDefragmentationStatus, "c", { run: { machine: "a" } }),
      ownAddresses: undefined,
    });
    return plan.kind === "write" && plan.spec.managementAddresses;
  };
  deepStrictEqual([listed({ [LABEL_CONNECTED]: "" }), listed({})], [["b"], ["a", "b"]]);
});
