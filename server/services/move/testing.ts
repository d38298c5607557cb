// SPDX-License-Identifier: AGPL-3.0-or-later

/** States for the tests of a move. @module */

import { create } from "@bufbuild/protobuf";
import { createHash } from "node:crypto";
import { createState, type StateCore } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import {
  ClusterMoveSpec_Phase as Phase,
  ClusterMoveSpecSchema,
} from "../../../proto/gen/batuta/move_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterBootstrapStatus,
  ClusterStatus,
} from "../../../resources/cluster/cluster_statuses.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { MachineJoinConfig } from "../../../resources/link/join_config.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";

/** The spec of the cluster `c`. */
export const SPEC = { talosVersion: "1.12.11", kubernetesVersion: "1.34.1" };
/** The labels of its parts. */
export const IN_CLUSTER = { [LABEL_CLUSTER]: "c" };
/** The source's record of its move. */
export const MOVE = create(ClusterMoveSpecSchema, { moveId: "1", phase: Phase.SENDING });

const JOIN = "apiVersion: v1alpha1\nkind: SideroLinkConfig\napiUrl: grpc://source:8090\n";

/** A server without clusters. */
export async function emptyServer(): Promise<StateCore> {
  const state = createState({ store: openMemoryStore() }, []);
  const spec = {
    version: SPEC.talosVersion,
    compatibleKubernetesVersions: [SPEC.kubernetesVersion],
  };
  await putResource(state, OfferedTalosVersion, { id: SPEC.talosVersion, spec });
  return state;
}

/** Stores the configuration of the machine `m` as generated and applied. */
export async function configure(state: StateCore, fields: object = {}, join = JOIN): Promise<void> {
  const data = new TextEncoder().encode(
    `${JSON.stringify({ version: "v1alpha1", machine: {}, ...fields })}\n---\n${join}`,
  );
  await putResource(state, ClusterMachineConfig, { id: "m", spec: { data } });
  const spec = { clusterMachineConfigSha256: createHash("sha256").update(data).digest("hex") };
  await putResource(state, ClusterMachineConfigStatus, { id: "m", spec });
}

/** A server with the healthy cluster `c` of the control plane `m`. */
export async function serverWithCluster(): Promise<StateCore> {
  const state = await emptyServer();
  const labels = { ...IN_CLUSTER, [LABEL_CONTROL_PLANE_ROLE]: "", [LABEL_MACHINE_SET]: "set" };
  await putResource(state, Cluster, { id: "c", spec: SPEC });
  await putResource(state, ClusterStatus, { id: "c", spec: { ready: true } });
  await putResource(state, ClusterBootstrapStatus, { id: "c", spec: { bootstrapped: true } });
  await putResource(state, LoadBalancerConfig, {
    id: "c",
    spec: { siderolinkEndpoint: "https://[fdae:41e4:649b:9303::1]:10000" },
  });
  await putResource(state, MachineSet, { id: "set", spec: {}, labels });
  for (const type of [MachineSetNode, ClusterMachine]) {
    await putResource(state, type, { id: "m", spec: {}, labels });
  }
  for (const type of [Machine, Link]) {
    await putResource(state, type, { id: "m", spec: { connected: true } });
  }
  await putResource(state, MachineJoinConfig, { id: "m", spec: { config: { config: JOIN } } });
  await configure(state);
  return state;
}
