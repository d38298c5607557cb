// SPDX-License-Identifier: AGPL-3.0-or-later

/** The state of a cluster whose machines are due for an upgrade, for tests. @module */

import { systemClock } from "../../lib/base/clock.ts";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import { createState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { type SpecInit, startHarness } from "../../lib/cosi/testing.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import { MachineUpgradeSpec_Standing as UpgradeState } from "../../proto/gen/batuta/upgrade_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { LoadBalancerConfig } from "../../resources/cluster/cluster_endpoint.ts";
import { ClusterConfigVersion, ClusterSecret } from "../../resources/cluster/cluster_identity.ts";
import { ClusterMachineIdentity } from "../../resources/cluster/cluster_machine.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { KubernetesSession } from "../../resources/kubernetes/session.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { clusterSecretsController } from "../clusters/cluster_secrets.ts";

/** The cluster is `c`, and its set `w`. A machine and its Node have the same name. */
export async function startDueCluster(names: readonly string[]) {
  await using harness = startHarness(clusterSecretsController({ clock: systemClock }));
  await harness.create(ClusterConfigVersion, "c", { version: "v1.6" });
  await harness.create(Cluster, "c", {});
  const { spec: secrets } = await harness.eventually(ClusterSecret, "c");
  const state = createState({ store: openMemoryStore() }, []);
  const put = <T extends ResourceType>(
    type: T,
    id: string,
    spec: SpecInit<T>,
    annotations: Record<string, string> = {},
  ) => putResource(state, type, { id, spec, annotations, labels: { [LABEL_CLUSTER]: "c" } });
  const endpoints = ["[fdae::2]:6443"];
  await put(Cluster, "c", {});
  await put(ClusterSecret, "c", secrets);
  await put(LoadBalancerConfig, "c", { endpoints });
  await put(KubernetesSession, "c", { endpoints });
  await put(MachineSet, "w", {});
  for (const name of names) {
    await put(ClusterMachineIdentity, name, { nodename: name });
    await put(MachineUpgrade, name, { standing: UpgradeState.DUE });
  }
  return { state, put };
}
