// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Creates the config patch that an infrastructure provider requests for a machine it provisioned.
 * The patch applies to that machine in any cluster.
 *
 * @module
 */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { type FactsOf, first, follow, parent, quiet, siblings } from "../../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE,
  LABEL_MACHINE_REQUEST,
  LABEL_SYSTEM_PATCH,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { ConfigPatchRequest, MachineRequest } from "../../../resources/provider/machine_request.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { ProviderReason } from "../../../resources/reasons/provider.ts";

const LINK = first(siblings(Link, LABEL_MACHINE_REQUEST));

const INPUTS = {
  link: LINK,
  member: follow(LINK, ClusterMachine, (link) => link?.metadata.id),
  request: quiet(parent(MachineRequest, LABEL_MACHINE_REQUEST)),
};

export function configPatchRequestController(): Controller {
  return defineController({
    name: "config.ConfigPatchRequestController",
    primary: ConfigPatchRequest,
    inputs: INPUTS,
    output: ConfigPatch,
    plansTeardown: true,
    plan: planConfigPatchRequest,
  });
}

/** Derives the patch once the machine is known. */
export function planConfigPatchRequest(
  { metadata: { labels, phase }, spec }: Resource<typeof ConfigPatchRequest>,
  { link, member, request }: FactsOf<typeof INPUTS>,
): Plan<typeof ConfigPatch> {
  if (phase === "tearingDown") {
    // A provider deletes its patches first, which would rename a node that is not yet drained.
    return member !== undefined && request?.metadata.phase === "tearingDown"
      ? wait(ProviderReason.WaitingToDeprovision("the machine"), { retryAfterMs: 2_000 })
      : { kind: "destroy", reason: "the provider deleted the patch request" };
  }
  const provider = labels[LABEL_INFRA_PROVIDER_ID];
  if (link === undefined || link.metadata.labels[LABEL_INFRA_PROVIDER_ID] !== provider) {
    return wait(ClusterReason.WaitingForDependency("the requested machine to join"));
  }
  return {
    kind: "write",
    spec: { data: spec.data, compressedData: spec.compressedData },
    labels: { [LABEL_MACHINE]: link.metadata.id, [LABEL_SYSTEM_PATCH]: "" },
  };
}
