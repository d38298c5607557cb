// SPDX-License-Identifier: AGPL-3.0-or-later

/** Upgrade actions for the preview dialog: start, roll back, retry, and skip a machine. @module */

import { wordsOf } from "../../../base/words.ts";
import type { LiveView } from "../../../cosi/resource.ts";
import { MachineOperationService } from "../../../proto/gen/batuta/operations_pb.ts";
import { ManagementService } from "../../../proto/gen/omni/management_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  applyUpgradeRequest,
  preCheckEnforcement,
  requestedDowngrades,
  type UpgradeRequest,
} from "../../../resources/cluster/upgrade_request.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { RiskAcknowledgement } from "../../../resources/risk/risk.ts";
import type { Api } from "../../core/connection/api.ts";
import { computePreview } from "../../core/preview/preview_result.ts";
import type { Proposal } from "../../core/preview/proposal.ts";
import { call, creation, update } from "../../core/preview/steps.ts";
import { ctl } from "../../core/text/safe.ts";
import { getCluster } from "../cluster/cluster_proposals.ts";

/** The change that `ctl cluster upgrade` makes with the same options, after the same checks. */
export function upgradeProposal(
  title: string,
  id: string,
  view: LiveView,
  request: UpgradeRequest,
): Proposal {
  const now = new Date();
  const flags = Object.entries(request).flatMap((
    [name, value],
  ) => [`--${wordsOf(name).replace(" ", "-")}`, ...value === true ? [] : [value]]);
  return {
    title,
    plan: async (api) => {
      const stored = await getCluster(api, id);
      const next = applyUpgradeRequest(stored, view, request, now);
      const weight = preCheckEnforcement(stored, view, next.spec);
      const { ok, reason } = weight === "none"
        ? { ok: true, reason: "" }
        : await preChecks(api, id, next.spec.kubernetesVersion);
      const write = update(Cluster, stored, next);
      const { risks } = await computePreview(api, { steps: [write] });
      const acknowledgements = requestedDowngrades(risks, request).map((risk) =>
        creation(RiskAcknowledgement, risk.id, { labels: { [LABEL_CLUSTER]: id } })
      );
      return {
        steps: [...acknowledgements, write],
        command: ctl("cluster", "upgrade", id, ...flags),
        problems: !ok && weight === "binding" ? [reason] : [],
        notes: [
          !ok && weight === "advice" &&
          `The Kubernetes pre-checks run again after the Talos upgrade. Current result: ${reason}`,
          request.retry && "Machines whose upgrade has failed are drained and upgraded again.",
          request.rebootAnyway &&
          "Nodes reboot even if their pods are not evicted before the drain timeout.",
        ].flatMap((note) => note || []),
      };
    },
  };
}

/** Runs the server's pre-checks for an upgrade to a Kubernetes version. */
export function preChecks(api: Api, id: string, newVersion: string) {
  return api.client(ManagementService).kubernetesUpgradePreChecks({ newVersion }, {
    metadata: { context: id },
  });
}

/** Skips or includes a worker by locking or unlocking it. Upgrades skip locked workers. */
export function skipProposal(
  { id, name }: { readonly id: string; readonly name: string },
  isSkipped: boolean,
): Proposal {
  const method = isSkipped ? "lock" : "unlock";
  return {
    title: `${isSkipped ? "Skip" : "Include"} ${name}`,
    plan: async (api) => {
      const send = (dryRun: boolean) =>
        api.client(MachineOperationService)[method]({ machine: id, dryRun });
      return {
        steps: [
          call(`${isSkipped ? "Lock" : "Unlock"} ${name}`, async () => void await send(false)),
        ],
        notes: (await send(true)).effects,
        command: ctl("machine", method, id),
      };
    },
  };
}
