// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

// Tests the alert rules with promtool, and their links to the manual and the Helm chart.

import { deepStrictEqual, match, ok, rejects } from "node:assert/strict";
import { parse, parseAllDocuments } from "yaml";
import { ROOT } from "../../scripts/tree.ts";
import { hasProgram, runProgram } from "../support/run_program.ts";
import { HAS_PROMETHEUS, MONITORING } from "../support/prometheus.ts";

interface Rule {
  readonly alert: string;
  readonly expr: string;
  readonly annotations: { readonly runbook_url: string };
}

interface RuleTest {
  readonly alertname: string;
  readonly exp_alerts: readonly unknown[];
}

const PRODUCTS = ["batuta", "keeper"];

function rulesOf({ groups }: { readonly groups: readonly { rules: Rule[] }[] }): Rule[] {
  return groups.flatMap(({ rules }) => rules);
}

function read(file: string) {
  return parse(Deno.readTextFileSync(`${MONITORING}/${file}`));
}

const RULES = PRODUCTS.flatMap((product) => rulesOf(read(`${product}-rules.yaml`)));

Deno.test(
  "the alert rules pass their tests (needs promtool)",
  { ignore: !HAS_PROMETHEUS },
  async () => {
    const files = PRODUCTS.map((product) => `${MONITORING}/${product}-rules.test.yaml`);
    match(await runProgram("promtool", ["test", "rules", ...files]), /SUCCESS/);
  },
);

Deno.test("every alert has tests in which it fires and does not fire", () => {
  const tests: RuleTest[] = PRODUCTS.flatMap((product) => read(`${product}-rules.test.yaml`).tests)
    .flatMap(({ alert_rule_test }) => alert_rule_test);
  for (const { alert } of RULES) {
    const fires = tests.filter(({ alertname }) => alertname === alert)
      .map(({ exp_alerts }) => exp_alerts.length > 0);
    ok(fires.includes(true) && fires.includes(false), alert);
  }
});

Deno.test("every alert links to its entry in the manual, and reads only existing metrics", () => {
  const page = "docs/operate/alerts.md";
  const entries = Deno.readTextFileSync(`${ROOT}/${page}`).match(/(?<=^### ).*/gm) ?? [];
  deepStrictEqual(
    RULES.map(({ alert, annotations }) => [alert, annotations.runbook_url]),
    entries.map((entry) => [entry, `${page}#${entry.toLowerCase()}`]),
  );
  const reference = Deno.readTextFileSync(`${ROOT}/docs/reference/metrics.md`);
  const metrics = RULES.flatMap(({ expr }) => expr.match(/\b(?:batuta|keeper)_\w+/g) ?? []);
  deepStrictEqual(metrics.filter((name) => !reference.includes(`\`${name}\``)), []);
});

Deno.test(
  "the chart installs the rules (needs helm)",
  { ignore: !hasProgram("helm") },
  async () => {
    const values = "image.repository=batuta,domain=batuta.example.org," +
      "stateKey.existingSecret=key,monitoring.enabled=true";
    const render = (more: string) =>
      runProgram("helm", [
        ...["template", `${ROOT}/deploy/helm/batuta`, "--set", values + more],
        ...["--set-file", `monitoring.rules=${MONITORING}/batuta-rules.yaml`],
      ]);
    await rejects(render(""), /needs config.auth.publicMetrics/);
    const objects = parseAllDocuments(await render(",config.auth.publicMetrics=true"))
      .map((document) => document.toJS());
    const { spec } = objects.find((object) => object?.kind === "PrometheusRule");
    deepStrictEqual(
      rulesOf(spec).map(({ annotations }) => annotations.runbook_url),
      rulesOf(read("batuta-rules.yaml")).map(({ alert }) =>
        `https://batuta.example.org:8443/ui/help/operate/alerts#${alert.toLowerCase()}`
      ),
    );
  },
);
