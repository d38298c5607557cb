// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { trialFailure } from "../../controllers/lifecycle/apply/trial_plan.ts";
import { notInstalled } from "../../controllers/lifecycle/upgrade/upgrade_steps.ts";
import { ConfigTrialSchema } from "../../proto/gen/batuta/controller_state_pb.ts";
import { ClusterProgressSchema } from "../../proto/gen/batuta/progress_pb.ts";
import { RiskVerdict } from "../../proto/gen/batuta/risk_pb.ts";
import { RiskReason } from "../../resources/reasons/risk.ts";
import { RolloutReason } from "../../resources/reasons/rollout.ts";
import { describeRisk } from "../../resources/risk/risk.ts";
import { renderOperations } from "../ctl/rollout/render.ts";
import { adaptProgress, adviceOf, withoutServerAdvice } from "./advice.ts";

Deno.test("a message loses the clauses that need a server, and keeps its cause", () => {
  const risk = {
    id: "c-1",
    message: "it is lost",
    advice: "keep it",
    verdict: RiskVerdict.UNACKNOWLEDGED,
  };
  const texts = {
    [describeRisk(risk)]: "it is lost; keep it",
    [notInstalled("no space: 0 B")]:
      "the Talos installation failed (no space: 0 B): roll back the upgrade",
    [trialFailure(create(ConfigTrialSchema, { lengthMs: 60_000 }))]:
      "The machine was unreachable with this configuration and rolled it back after 1m0s: fix or remove the setting that changes its network",
    'the pod "a" stays; stop the pods with "batuta ctl cluster upgrade --reboot-anyway"':
      'the pod "a" stays',
    'let them catch up ("batuta ctl doctor" names them), or wait': "let them catch up, or wait",
    'check "a" fails, so see "batuta ctl explain c"': 'check "a" fails, so see the documentation',
    "Patch files was rolled back on w1": "The change was rolled back on w1",
    'kubelet keeps exiting (config patch "files")': "kubelet keeps exiting",
  };
  for (const [text, expected] of Object.entries(texts)) {
    assert.equal(withoutServerAdvice(text), expected);
  }
});

Deno.test("no advice needs a server", () => {
  for (const code of [...Object.keys(RiskReason), ...Object.keys(RolloutReason)]) {
    assert.doesNotMatch(adviceOf(code), /batuta ctl|^$/, code);
  }
  assert.match(adviceOf(RiskReason.ChangeUntested.code), /--retry --accept-risk ChangeUntested/);
});

Deno.test("no line of a stopped operation names a command of the server", () => {
  const text = trialFailure(create(ConfigTrialSchema, { lengthMs: 60_000 }));
  const progress = create(ClusterProgressSchema, {
    operations: [{
      phase: "rolled-back",
      headline: text,
      obstacle: { reason: "it has failed", nextStep: text, incident: { error: text } },
      machines: [{ name: "w1", text, checks: [{ message: text }] }],
      actions: [{ label: "Undo", command: "batuta ctl rollout undo c" }],
    }],
  });
  const shown = renderOperations(adaptProgress(progress), false).join("\n");
  assert.match(shown, /Error: The machine was unreachable/);
  assert.doesNotMatch(shown, /batuta ctl/);
});
