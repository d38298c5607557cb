// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { checkSettings } from "./settings_rule.ts";
import { SETTINGS, settingsOf } from "./settings.ts";

function annotated(drain: string, protection: string) {
  const { drainTimeoutMs, deletionProtection } = SETTINGS;
  return { annotations: { [drainTimeoutMs.key]: drain, [deletionProtection.key]: protection } };
}

Deno.test("the narrowest scope wins, but a machine cannot override a setting of the whole cluster", () => {
  const scopes = [annotated("1d", "true"), annotated("2s", "false"), annotated("0s", "false")];
  deepStrictEqual(
    [0, 1, 2, 3].map((count) => settingsOf(...scopes.slice(0, count)))
      .map(({ drainTimeoutMs, deletionProtection }) => [drainTimeoutMs, deletionProtection]),
    [[300_000, undefined], [86_400_000, true], [2_000, true], [0, true]],
  );
});

Deno.test("an invalid setting is refused, and one that is stored has a safe value", () => {
  const metadata = annotated("-1s", "no");
  const refused: unknown[] = [];
  checkSettings("cluster")({ metadata }, (_field, _rule, value) => refused.push(value));
  deepStrictEqual(refused, ["no", "-1s"]);
  const { drainTimeoutMs, deletionProtection } = settingsOf(metadata);
  deepStrictEqual([drainTimeoutMs, deletionProtection], [300_000, true]);
});

Deno.test("a drain's pod selector with quotes is refused, unless it is stored", () => {
  const of = (text: string) => ({
    metadata: { annotations: { "batuta.altlinux.org/drain-pod-selector": text } },
  });
  for (const scope of ["cluster", "machine"] as const) {
    const refused: string[] = [];
    for (
      const [text, was] of [['a!="b"', "a!=b"], ['a!="c"', 'a!="c"'], ["a!=d", 'a!="d"']] as const
    ) {
      checkSettings(scope)({ ...of(text), stored: of(was) }, (_field, rule) => refused.push(rule));
    }
    deepStrictEqual(refused, ['is invalid: a selector has no quotes: write b instead of "b"']);
  }
});
