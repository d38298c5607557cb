// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { readHealthChecks } from "../../controllers/safety/evidence/check_syntax.ts";
import { settingsOf } from "../../resources/cluster/settings.ts";
import { readSettings } from "./settings.ts";

const read = (text: string) => readSettings({ file: "s.yaml", text });

Deno.test("settings are read as YAML, as the text of an option, and from a template", () => {
  const check = '{name: shop, service: "shop/web:80"}';
  const texts = [
    `health-checks: [${check}]\r\nexempt-workloads: [shop/web, a/b]\r\nmax-unavailable: 2\r\n`,
    `healthChecks: '[${check}]'\n--exempt-workloads: Shop/web, a/b\nmax_unavailable: "2"\nhooks:\n`,
    `kind: Workers\n---\nkind: Cluster\nannotations:
  batuta.altlinux.org/health-checks: '[${check}]'
  batuta.altlinux.org/exempt-workloads: shop/web,a/b
  batuta.altlinux.org/max-unavailable: "2"
  batuta.altlinux.org/deletion-protection: "true"`,
  ];
  for (const text of texts) {
    const { healthChecks = "", exemptWorkloads, maxUnavailable, hooks } = settingsOf(read(text));
    assert.deepEqual(readHealthChecks(healthChecks), readHealthChecks(`[${check}]`));
    assert.deepEqual([exemptWorkloads, maxUnavailable, hooks], [["shop/web", "a/b"], 2, undefined]);
  }
  assert.deepEqual(read("# empty\n"), readSettings());
  assert.deepEqual(read("trial: 0\nskip-probes: [dns, Time]").maintenance, {
    networkTrial: "0",
    controlPlaneWatch: "",
    skippedProbes: ["dns", "time"],
  });
});

Deno.test("a mistake names the file and the setting", () => {
  const mistakes = {
    "helth-checks: []": /"helth-checks" is no setting/,
    "max-unavailable: 0": /max-unavailable must be a number/,
    "health-checks: [{name: a}]": /health-checks /,
    "hooks: [{name: a}]": /hooks /,
    "trial: soon": /trial must be a duration/,
    "skip-probes: [dsn]": /skip-probes has "dsn"/,
    "exempt-workloads:\n- shop: web":
      /exempt-workloads must list plain values: got \{"shop":"web"\}/,
    "skip-probes: [[dns]]": /skip-probes must list plain values/,
    "drain: none\n--drain: basic": /drain is set twice/,
    "- name: shop": /must be one mapping/,
    "a: [": /YAML/,
  };
  for (const [text, message] of Object.entries(mistakes)) {
    assert.throws(() => read(text), message, text);
    assert.throws(() => read(text), /Cannot use "s.yaml"/);
  }
});
