// SPDX-License-Identifier: AGPL-3.0-or-later

/** The preview of an upgrade, and its pre-checks. @module */

import { wordsOf } from "../../../lib/base/words.ts";
import { ManagementService } from "../../../proto/gen/omni/management_pb.ts";
import type { UpgradeRequest } from "../../../resources/cluster/upgrade_request.ts";
import type { Api } from "../../core/connection/api.ts";
import { operationPlan } from "../../core/preview/operation.ts";
import type { Proposal } from "../../core/preview/proposal.ts";
import { ctl } from "../../core/text/safe.ts";

/** The operation that `ctl cluster upgrade` runs with the same options. */
export function upgradeProposal(
  title: string,
  id: string,
  request: UpgradeRequest,
): Proposal {
  const flags = Object.entries(request).flatMap((
    [name, value],
  ) => [`--${wordsOf(name).replace(" ", "-")}`, ...value === true ? [] : [value]]);
  return {
    title,
    plan: async (api) => ({
      ...await operationPlan(api, title, { case: "upgrade", value: { cluster: id, ...request } }),
      command: ctl("cluster", "upgrade", id, ...flags),
    }),
  };
}

/** Runs the server's pre-checks for an upgrade to a Kubernetes version. */
export function preChecks(api: Api, id: string, newVersion: string) {
  return api.client(ManagementService).kubernetesUpgradePreChecks({ newVersion }, {
    metadata: { context: id },
  });
}
