// SPDX-License-Identifier: AGPL-3.0-or-later

/** The step that a user takes after writing a risky change without a plan. @module */

import { strictEqual } from "node:assert/strict";
import { RiskVerdict } from "../../proto/gen/batuta/risk_pb.ts";
import { ClusterRiskStatus } from "../../resources/risk/risk.ts";
import { DEADLINE_MS } from "./emulated_cluster.ts";
import { ctl, listResources, type ServerProcess, within } from "./server_process.ts";

/** Waits until a change is held for a risk, and approves that risk. */
export async function approveRisk(server: ServerProcess): Promise<void> {
  let id = "";
  await within(DEADLINE_MS, "a change waits for an approval", async () => {
    const risks = (await listResources(server.state, ClusterRiskStatus)).flatMap(({ spec }) =>
      spec.risks
    );
    id = risks.find(({ verdict }) => verdict === RiskVerdict.UNACKNOWLEDGED)?.id ?? "";
    return id !== "";
  });
  const [code, text] = await ctl(server, "rollout", "approve", id, "--yes");
  strictEqual(code, 0, text);
}
