// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Links a machine that joined with an infrastructure provider's token to its provider and machine
 * request.
 *
 * @module
 */

import { type Metadata, refOf } from "../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import {
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE,
  LABEL_MACHINE_REQUEST,
  LABEL_MACHINE_REQUEST_SET,
  LABEL_STATIC_MACHINE,
  LABEL_STATIC_PROVIDER,
} from "../../resources/labels.ts";
import { NodeUniqueToken } from "../../resources/link/link.ts";
import {
  ClusterMachineRequestStatus,
  MachineRequest,
} from "../../resources/provider/machine_request.ts";
import {
  digestOfToken,
  InfraMachine,
  InfraMachineStatus,
} from "../../resources/provider/infra_machine.ts";
import { InfraProviderStatus } from "../../resources/provider/infra_provider.ts";

/**
 * Returns a Link's labels with its machine request and request set added, or the static provider
 * label.
 */
export function boundLabels(
  state: StateView,
  id: string,
  labels: Metadata["labels"],
): Metadata["labels"] {
  const provider = labels[LABEL_INFRA_PROVIDER_ID];
  if (provider === undefined || LABEL_MACHINE_REQUEST_SET in labels) return labels;
  const name = labels[LABEL_MACHINE_REQUEST] ?? findNamingRequest(state, id, provider);
  if (name === undefined) {
    const status = state.peek(refOf(InfraProviderStatus, provider));
    return status && LABEL_STATIC_PROVIDER in status.metadata.labels
      ? { ...labels, [LABEL_STATIC_MACHINE]: "" }
      : labels;
  }
  const request = state.peek(refOf(MachineRequest, name))?.metadata.labels;
  const set = request?.[LABEL_INFRA_PROVIDER_ID] === provider
    ? request[LABEL_MACHINE_REQUEST_SET]
    : undefined;
  return {
    ...labels,
    [LABEL_MACHINE_REQUEST]: name,
    ...(set === undefined ? {} : { [LABEL_MACHINE_REQUEST_SET]: set }),
  };
}

/** The request whose status names a machine, for providers that do not put it into the token. */
function findNamingRequest(state: StateView, id: string, provider: string): string | undefined {
  // Do not bind a configured machine: the request's patches would rename a running node.
  if (state.peek(refOf(ClusterMachineConfigStatus, id)) !== undefined) return undefined;
  const labels = { [LABEL_MACHINE]: id, [LABEL_INFRA_PROVIDER_ID]: provider };
  return listResources(state, ClusterMachineRequestStatus, labels)[0]?.metadata.id;
}

/** Whether this provider reports that it wiped the machine's current node token. */
export function isWipedBy(state: StateView, id: string, provider: string): boolean {
  const token = peekResource(state, NodeUniqueToken, id)?.spec.token;
  return token !== undefined &&
    state.peek(refOf(InfraMachine, id))?.metadata.labels[LABEL_INFRA_PROVIDER_ID] === provider &&
    // A cluster member would get the cluster's secrets, so a provider's claim is not enough.
    state.peek(refOf(ClusterMachine, id)) === undefined &&
    peekResource(state, InfraMachineStatus, id)?.spec.wipedNodeUniqueToken === digestOfToken(token);
}
