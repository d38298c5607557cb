// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, notStrictEqual, strictEqual } from "node:assert/strict";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { ClusterRiskStatus, RiskAcknowledgement } from "../../../resources/risk/risk.ts";
import { planClusterRiskStatus } from "./cluster_risk_status.ts";
import { assessRisks, findRiskHold } from "../risk_decision.ts";

const RISK = {
  reason: RiskReason.VolumeLockout("lost"),
  advice: "undo",
  isCertain: false,
  change: "a",
};
const STRICT = { cluster: "prod", acknowledged: [] };
const PENDING = [{ risk: RISK, machines: ["m1"] }, { risk: RISK, machines: ["m2"] }];
const ID = assessRisks(PENDING, STRICT)[0]?.id ?? "";

Deno.test("an acknowledgement covers one change of one cluster, and no certain loss", () => {
  const acknowledged = { ...STRICT, acknowledged: [ID] };
  deepStrictEqual(
    assessRisks(PENDING, acknowledged).map(({ machines, verdict }) => [machines, verdict]),
    [[["m1", "m2"], RiskVerdict.ACKNOWLEDGED]],
  );
  match(
    findRiskHold([RISK], STRICT)?.message ?? "",
    new RegExp(`^lost; undo, .*rollout approve ${ID}"$`),
  );
  strictEqual(findRiskHold([RISK], acknowledged), undefined);
  notStrictEqual(findRiskHold([RISK, { ...RISK, change: "b" }], acknowledged), undefined);
  notStrictEqual(findRiskHold([RISK], { ...acknowledged, cluster: "test" }), undefined);
  strictEqual(findRiskHold([{ ...RISK, change: "b", isAccepted: true }], STRICT), undefined);
  strictEqual(findRiskHold([{ ...RISK, isCertain: true }], acknowledged)?.message, "lost; undo");
});

Deno.test("an acknowledgement is deleted after its change, or after an hour without one", () => {
  const acknowledgement = fakeResource(RiskAcknowledgement, ID, {});
  const deleted = (isPending: boolean, wasPending: boolean, ageMs: number) => {
    const plan = planClusterRiskStatus({
      pending: isPending ? PENDING : [],
      acceptance: { ...STRICT, acknowledged: [ID] },
      acknowledgements: [acknowledgement],
      current: fakeResource(ClusterRiskStatus, "prod", { risks: wasPending ? [{ id: ID }] : [] }),
      nowMs: instantMs(acknowledgement.metadata.created) + ageMs,
    });
    return "action" in plan ? plan.action : [];
  };
  deepStrictEqual(
    [
      deleted(true, true, 1e9),
      deleted(false, true, 0),
      deleted(false, false, 0),
      deleted(false, false, 3_600_000),
    ],
    [[], [ID], [], [ID]],
  );
});
