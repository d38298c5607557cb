// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import assert from "node:assert/strict";
import { listeningFrom } from "../../../lib/base/testing_clock.ts";
import { ConfigTrialSchema, TrialStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { changesNetwork } from "../../../talos/config/effects/settings.ts";
import { planTrial, type TrialAnswer, type TrialFacts } from "./trial_plan.ts";

const RESTARTED = { listening: listeningFrom(1) };
const STALLED = { listening: listeningFrom(0, [5_000, 55_000]) };
const OUTDATED = { isOutdated: true };

/**
 * Each case: the step, the machine's reply, the seconds since the step, and the expected result.
 */
const CASES: readonly [TrialStep, TrialAnswer, number, string, Partial<TrialFacts>?][] = [
  [TrialStep.DUE, "other", 0, "tell sent"],
  [TrialStep.DUE, "wanted", 30, "wait sent", RESTARTED],
  [TrialStep.DUE, "none", 30, "wait due", RESTARTED],
  [TrialStep.DUE, "other", 500, "wait sent", OUTDATED],
  [TrialStep.SENT, "wanted", 9, "wait sent"],
  [TrialStep.SENT, "wanted", 10, "confirm"],
  [TrialStep.SENT, "none", 10, "wait silent"],
  [TrialStep.SENT, "none", 10, "wait sent", RESTARTED],
  [TrialStep.SENT, "other", 61, "wait due"],
  [TrialStep.SENT, "wanted", 61, "wait sent", OUTDATED],
  [TrialStep.SENT, "other", 71, "drop", OUTDATED],
  [TrialStep.SILENT, "wanted", 40, "confirm"],
  [TrialStep.SILENT, "other", 20, "wait due"],
  [TrialStep.SILENT, "other", 61, "fail"],
  [TrialStep.SILENT, "other", 61, "wait due", RESTARTED],
  [TrialStep.SILENT, "none", 71, "overdue"],
  [TrialStep.SENT, "none", 71, "wait sent", { listening: listeningFrom(70_000) }],
  [TrialStep.SILENT, "other", 61, "wait due", STALLED],
  [TrialStep.SILENT, "none", 71, "wait silent", STALLED],
  [TrialStep.DUE, "other", 61, "wait due", STALLED],
  [TrialStep.DUE, "other", 90, "tell sent", STALLED],
  [TrialStep.SILENT, "other", 61, "fail", { listening: listeningFrom(0, [5_000, 15_000]) }],
  [TrialStep.SILENT, "other", 200, "fail", { listening: listeningFrom(0, [60_000, 199_000]) }],
];

Deno.test("planTrial() confirms a reachable configuration, and fails only on observed errors", () => {
  for (const [step, answer, seconds, expected, more] of CASES) {
    const facts = { answer, nowMs: seconds * 1000, isOutdated: false, ...more };
    const next = planTrial(
      create(ConfigTrialSchema, { step, lengthMs: 60_000, attempt: 1 }),
      facts,
    );
    const actual = "trial" in next
      ? `${next.kind} ${TrialStep[next.trial.step].toLowerCase()}`
      : next.kind;
    assert.equal(actual, expected, `${step} ${JSON.stringify(facts)}`);
  }
});

Deno.test("planTrial() gives up on a machine that never keeps the configuration", () => {
  let trial = create(ConfigTrialSchema, { lengthMs: 60_000, attempt: 1 });
  const kinds = Array.from({ length: 6 }, () => {
    const next = planTrial(trial, { answer: "other", nowMs: 0, isOutdated: false });
    if ("trial" in next) trial = next.trial;
    return next.kind;
  });
  assert.deepEqual(kinds, ["tell", "wait", "tell", "wait", "tell", "fail"]);
});

Deno.test("changesNetwork() detects changes that may disconnect a machine", () => {
  const base = "version: v1alpha1\nmachine:\n  type: worker\n";
  const document = "---\napiVersion: v1alpha1\nkind: ";
  const cases = {
    "  network: {nameservers: [192.0.2.1]}": true,
    '  sysctls: {net.ipv6.conf.all.disable_ipv6: "1"}': true,
    [`${document}NetworkDefaultActionConfig\ningress: block`]: true,
    [`${document}HostnameConfig\nhostname: a`]: false,
    "  network: {hostname: a}": false,
    '  sysctls: {net.core.somaxconn: "1"}': false,
    "  nodeLabels: {a: b}": false,
  };
  for (const [more, expected] of Object.entries(cases)) {
    assert.equal(changesNetwork(base, `${base}${more}\n`), expected, more);
  }
});
