// SPDX-License-Identifier: AGPL-3.0-or-later

/** The etcd client with which Talos serves its etcd calls. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { type Boot, clusterIdOf, isControlPlane } from "../boot/boot.ts";
import type { EtcdCluster } from "./cluster.ts";
import { untilAny } from "../signal.ts";
import { hasDiscovery } from "../network/network.ts";

/**
 * Connects to the machine's own member, or to any control plane whose address Talos knows. Like the
 * real client it does not fail where etcd is down: it retries until the caller gives up.
 */
export async function dialEtcd(
  boot: Boot,
  endpoints: "localhost" | "controlPlanes",
  signal: AbortSignal,
): Promise<EtcdCluster> {
  if (!isControlPlane(boot)) {
    throw new CodedError("unimplemented", "etcd calls are only available on control plane nodes");
  }
  const { disk, world } = boot.core;
  const { etcd, changed } = world.cluster(clusterIdOf(boot) ?? "");
  // Talos learns the addresses of the control planes from discovery or from Kubernetes.
  const knowsAddresses = hasDiscovery(boot) || boot.kubernetes.hasEndpoints;
  const answers = (): boolean =>
    endpoints === "localhost"
      ? etcd.isRunning(disk.etcdMemberId ?? 0n)
      : knowsAddresses && etcd.members().some(({ id }) => etcd.isRunning(id));
  if (!answers()) await untilAny([changed], answers, AbortSignal.any([signal, boot.signal]));
  return etcd;
}
