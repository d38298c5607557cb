// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Makes the patch that a provider asks for: it holds for the machine that came of the request,
 * wherever that machine goes.
 *
 * @module
 */

import { type Controller, defineController } from "../../cosi/controller.ts";
import { type FactsOf, first, siblings } from "../../cosi/inputs.ts";
import { type Plan, wait } from "../../cosi/plan.ts";
import type { Resource } from "../../cosi/resource.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import {
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE,
  LABEL_MACHINE_REQUEST,
  LABEL_SYSTEM_PATCH,
} from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { ConfigPatchRequest } from "../../resources/provider/config_patch_request.ts";

const INPUTS = {
  link: first(siblings(Link, LABEL_MACHINE_REQUEST)),
};

/** Creates the controller. */
export function configPatchRequestController(): Controller {
  return defineController({
    name: "config.ConfigPatchRequestController",
    primary: ConfigPatchRequest,
    inputs: INPUTS,
    output: ConfigPatch,
    // Providers remove their requests without waiting for others.
    keepsPrimary: false,
    plan: planConfigPatchRequest,
  });
}

/** Derives the patch once the machine is known. */
export function planConfigPatchRequest(
  { metadata: { labels }, spec }: Resource<typeof ConfigPatchRequest>,
  { link }: FactsOf<typeof INPUTS>,
): Plan<typeof ConfigPatch> {
  const provider = labels[LABEL_INFRA_PROVIDER_ID];
  if (link === undefined || link.metadata.labels[LABEL_INFRA_PROVIDER_ID] !== provider) {
    return wait("no machine has come of the request yet");
  }
  return {
    kind: "write",
    spec: { data: spec.data, compressedData: spec.compressedData },
    labels: { [LABEL_MACHINE]: link.metadata.id, [LABEL_SYSTEM_PATCH]: "" },
  };
}
