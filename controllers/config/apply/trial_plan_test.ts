// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { changesNetwork } from "../../../talos/config/effects/settings.ts";
import { planTrial, type Trial, type TrialAnswer, type TrialFacts } from "./trial_plan.ts";

const RESTARTED = { startedMs: 1 };
const OUTDATED = { isOutdated: true };

/**
 * Each case: the step, the machine's reply, the seconds since the step, and the expected result.
 */
const CASES: readonly [Trial["step"], TrialAnswer, number, string, Partial<TrialFacts>?][] = [
  ["due", "other", 0, "tell told"],
  ["due", "wanted", 30, "wait told", RESTARTED],
  ["due", "none", 30, "wait due", RESTARTED],
  ["due", "other", 500, "wait told", OUTDATED],
  ["told", "wanted", 9, "wait told"],
  ["told", "wanted", 10, "confirm"],
  ["told", "none", 10, "wait silent"],
  ["told", "none", 10, "wait told", RESTARTED],
  ["told", "other", 61, "wait due"],
  ["told", "wanted", 61, "wait told", OUTDATED],
  ["told", "other", 71, "drop", OUTDATED],
  ["silent", "wanted", 40, "confirm"],
  ["silent", "other", 20, "wait due"],
  ["silent", "other", 61, "fail"],
  ["silent", "other", 61, "wait due", RESTARTED],
  ["silent", "none", 71, "overdue"],
  ["told", "none", 71, "wait told", { startedMs: 70_000 }],
];

Deno.test("planTrial() confirms a reachable configuration, and fails only on observed errors", () => {
  for (const [step, answer, seconds, expected, more] of CASES) {
    const facts = { answer, nowMs: seconds * 1000, isOutdated: false, startedMs: 0, ...more };
    const next = planTrial({ step, sinceMs: 0, lengthMs: 60_000, attempt: 1 }, facts);
    const actual = "trial" in next ? `${next.kind} ${next.trial.step}` : next.kind;
    assert.equal(actual, expected, `${step} ${JSON.stringify(facts)}`);
  }
});

Deno.test("planTrial() gives up on a machine that never keeps the configuration", () => {
  let trial: Trial = { step: "due", sinceMs: 0, lengthMs: 60_000, attempt: 1 };
  const kinds = Array.from({ length: 6 }, () => {
    const next = planTrial(trial, { answer: "other", nowMs: 0, isOutdated: false, startedMs: 0 });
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
