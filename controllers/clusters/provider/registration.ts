// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tells providers which machines joined with their tokens, and records whether a cluster has used
 * each machine.
 *
 * @module
 */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { one, quiet } from "../../../lib/cosi/inputs.ts";
import type { PlanMany } from "../../../lib/cosi/plan.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE_REQUEST,
  LABEL_RELEASED,
  LABEL_REQUEST_IN_USE,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { InfraMachineRegistration } from "../../../resources/provider/infra_machine.ts";
import { originLabels } from "../../machines/inventory/provider_labels.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";

export function registrationController(): Controller {
  return defineController({
    name: "provider.RegistrationController",
    primary: Link,
    inputs: {
      node: one(MachineSetNode),
      member: one(ClusterMachine),
      current: quiet(one(InfraMachineRegistration)),
    },
    // With `outputs`, machines without a provider get neither a finalizer nor a reason.
    outputs: InfraMachineRegistration,
    keepsPrimary: false,
    plan: ({ metadata }, { node, member, current }): PlanMany<typeof InfraMachineRegistration> => {
      if (!(LABEL_INFRA_PROVIDER_ID in metadata.labels)) {
        return { kind: "write", outputs: new Map() };
      }
      const labels = { ...originLabels(metadata.labels) };
      const before = current?.metadata.labels ?? {};
      const wasUsed = before[LABEL_MACHINE_REQUEST] === labels[LABEL_MACHINE_REQUEST] &&
        (LABEL_REQUEST_IN_USE in before || LABEL_RELEASED in before);
      if (node?.metadata.phase === "running") {
        labels[LABEL_REQUEST_IN_USE] = "";
      } else if (member?.metadata.phase === "running") {
        // The ClusterMachine lasts until the first irreversible step of the removal.
        labels[LABEL_REQUEST_IN_USE] = "leaving";
      } else if (wasUsed) labels[LABEL_RELEASED] = "";
      return { kind: "write", outputs: new Map([[metadata.id, { spec: {}, labels }]]) };
    },
  });
}
