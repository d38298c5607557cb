// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Selects the labels that identify a machine's provider and request, and its cluster and role.
 *
 * @module
 */

import type { Metadata } from "../../../lib/cosi/resource.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE_REQUEST,
  LABEL_MACHINE_REQUEST_SET,
  LABEL_MACHINE_SET,
  LABEL_STATIC_MACHINE,
  LABEL_WORKER_ROLE,
} from "../../../resources/labels.ts";

type Labels = Metadata["labels"];

function pick(labels: Labels, names: readonly string[]): Labels {
  return Object.fromEntries(Object.entries(labels).filter(([name]) => names.includes(name)));
}

/** The labels that name a machine's provider, request and request set. */
export function originLabels(labels: Labels): Labels {
  if (!(LABEL_INFRA_PROVIDER_ID in labels)) return {};
  return pick(labels, [
    LABEL_INFRA_PROVIDER_ID,
    LABEL_MACHINE_REQUEST,
    LABEL_MACHINE_REQUEST_SET,
    LABEL_STATIC_MACHINE,
  ]);
}

/** The labels that name a machine's cluster, machine set and role. */
export function membershipLabels(labels: Labels): Labels {
  return pick(labels, [
    LABEL_CLUSTER,
    LABEL_MACHINE_SET,
    LABEL_CONTROL_PLANE_ROLE,
    LABEL_WORKER_ROLE,
  ]);
}
