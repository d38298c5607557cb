// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, ok, strictEqual, throws } from "node:assert/strict";
import { join } from "node:path";
import { parse } from "yaml";
import { VERSION } from "../lib/base/version.ts";
import { planVersion } from "./set_version.ts";
import { ROOT } from "./tree.ts";

function plan(version: string, changed: Record<string, string> = {}): Map<string, string> {
  const files: Record<string, string> = { "CHANGELOG.md": "## Unreleased\n\nNew.\n", ...changed };
  const read = (file: string): string => files[file] ?? Deno.readTextFileSync(join(ROOT, file));
  return planVersion(read, version, "2030-02-03");
}

Deno.test("planVersion() sets the version in the repository's files", () => {
  const texts = plan("v90.10.0");
  const text = (file: string): string => texts.get(file) ?? "";
  const chart = parse(text("deploy/helm/batuta/Chart.yaml"));
  for (
    const { version } of [chart, JSON.parse(text("deno.json")), JSON.parse(text("package.json"))]
  ) {
    strictEqual(version, "90.10.0");
  }
  strictEqual(chart.appVersion, "90.10.0");
  match(text("lib/base/version.ts"), /VERSION = "90.10.0"/);
  match(parse(text("deploy/compose/compose.yaml")).services.batuta.image, /batuta:90.10.0/);
  match(text("docs/install/upgrade-batuta.md"), /-- \|\n\| 90.10.0 \| \d+ \| `v90.10.0` \|\n\| \d/);
  strictEqual(text("CHANGELOG.md"), "## Unreleased\n\n## 90.10.0 (2030-02-03)\n\nNew.\n");
});

Deno.test("planVersion() changes no dependency that has the same version", () => {
  const manifest = `{ "dependencies": { "a": "${VERSION}" }, "version": "${VERSION}" }`;
  ok(
    plan("90.0.0", { "package.json": manifest }).get("package.json")?.includes(`"a": "${VERSION}"`),
  );
});

Deno.test("planVersion() refuses a wrong version, a stale file and unfit notes", () => {
  for (const version of ["", "90.1", "90.01.0", "90.1.0-rc.1", "0.3.9", VERSION]) {
    throws(() => plan(version), /must be MAJOR.MINOR.PATCH, above/);
  }
  throws(() => plan("90.0.0", { "deno.json": '{ "version": "0.0.1" }' }), /deno.json lacks/);
  throws(() => plan("90.0.0", { "CHANGELOG.md": "## Unreleased\n\n## 0.1.0\nOld." }), /no text/);
  const long = `## Unreleased\n${"word ".repeat(801)}`;
  throws(() => plan("90.0.0", { "CHANGELOG.md": long }), /801 words/);
});
