// SPDX-License-Identifier: AGPL-3.0-or-later

/** Implements the Cluster Autoscaler's external gRPC API for the machine sets of one cluster. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import {
  CloudProvider,
  Instance_State as InstanceState,
} from "../../../proto/gen/autoscaler/externalgrpc_pb.ts";
import { implementService, type Service } from "../../../lib/rpc/grpc/service.ts";
import type { NodeGroup, NodeGroups } from "./node_groups.ts";

/** The autoscaler's error class for everything except exhausted quota. */
const OTHER_ERROR = 99;

/** Creates the gRPC service that the Cluster Autoscaler calls. */
export function cloudProviderService(groups: NodeGroups): Service {
  const nothing = () => ({});
  const shown = ({ id, minSize, maxSize }: NodeGroup) => ({
    id,
    minSize,
    maxSize,
    debug: `machine set ${id}`,
  });
  const resize = (sign: 1 | -1) => async ({ id, delta }: { id: string; delta: number }) => {
    if (Math.sign(delta) !== sign) {
      throw new CodedError(
        "invalidArgument",
        `Cannot scale machine set "${id}": the autoscaler's node count delta must be ${
          sign > 0 ? "above" : "below"
        } 0: got ${delta}`,
      );
    }
    await groups.resize(id, delta);
    return {};
  };
  return implementService(CloudProvider, {
    gPULabel: nothing,
    getAvailableGPUTypes: nothing,
    cleanup: nothing,
    refresh: () => groups.refresh().then(nothing),
    nodeGroups: async () => ({ nodeGroups: (await groups.list()).map(shown) }),
    nodeGroupForNode: async ({ node }) => {
      const found = node && await groups.findOf(node);
      return { nodeGroup: found ? shown(found) : {} };
    },
    nodeGroupTargetSize: async ({ id }) => ({ targetSize: (await groups.get(id)).size }),
    nodeGroupIncreaseSize: resize(1),
    nodeGroupDecreaseTargetSize: resize(-1),
    nodeGroupDeleteNodes: ({ id, nodes }) => groups.remove(id, nodes).then(nothing),
    nodeGroupNodes: async ({ id }) => ({
      instances: (await groups.get(id)).members.map((member) => ({
        id: groups.instanceIdOf(member),
        status: {
          instanceState: member.isLeaving
            ? InstanceState.DELETING
            : member.hasRun
            ? InstanceState.RUNNING
            : InstanceState.CREATING,
          errorInfo: member.error
            ? {
              errorCode: "ProvisionFailed",
              errorMessage: member.error,
              instanceErrorClass: OTHER_ERROR,
            }
            : {},
        },
      })),
    }),
    nodeGroupTemplateNodeInfo: async ({ id }) => {
      const node = templateOf(await groups.get(id));
      return { nodeInfo: node, nodeBytes: node };
    },
  });
}

function templateOf({ id, capacity: given, labels }: NodeGroup) {
  // After this error, the autoscaler uses an existing node as the template.
  if (!given.cpu) {
    throw new CodedError(
      "unimplemented",
      `Machine set "${id}" does not declare its node capacity (CPU), so the Cluster Autoscaler gets no node template for it`,
    );
  }
  const capacity = Object.fromEntries(
    Object.entries({ pods: "110", ...given }).map(([name, text]) => [name, { text }]),
  );
  const name = `${id}-template`;
  return {
    metadata: {
      name,
      labels: { "kubernetes.io/os": "linux", "kubernetes.io/hostname": name, ...labels },
    },
    status: { capacity, allocatable: capacity, conditions: [{ type: "Ready", status: "True" }] },
  };
}
