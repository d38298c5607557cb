// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { join } from "node:path";
import { newBundle, renderConfig } from "../../../talos/config/convert/testing.ts";
import { exitCodeOfReport } from "../report.ts";
import { reportOnFiles } from "../run.ts";

const bundle = await newBundle();
const UNCLEAN = "{apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: nut, " +
  "configFiles: [{content: a, mountPath: /etc//nut}]}";

/** Checks a change of the installer, and of the patches. */
async function upgrade(
  to: string,
  before: readonly string[],
  after: readonly string[] = before,
  from = "1.14.9",
) {
  await using cleanup = new AsyncDisposableStack();
  const root = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const write = (name: string, version: string, patches: readonly string[]): string[] => {
    const installer = `machine: {install: {image: "example.org/installer:v${version}"}}`;
    Deno.mkdirSync(join(root, name));
    const path = join(root, name, "cp.yaml");
    Deno.writeTextFileSync(path, renderConfig(bundle, "controlplane", [installer, ...patches]));
    return [path];
  };
  const report = await reportOnFiles(write("base", from, before), {
    config: write("new", to, after),
  });
  const findings = report.findings.filter(({ status }) =>
    status === "serious" || status === "warning"
  )
    .map(({ code, message }) => `${code} ${message}`);
  return { code: exitCodeOfReport(report), findings: findings.join("\n") };
}

Deno.test("check refuses an upgrade whose version would reject the configuration", async () => {
  const { code, findings } = await upgrade("1.15.0", [UNCLEAN]);
  assert.equal(code, 1);
  assert.equal(findings.match(/ExtensionServiceConfig\/nut.*mountPath/g)?.length, 1, findings);
});

Deno.test("check passes an upgrade with the fix, and says which comes first", async () => {
  const { code, findings } = await upgrade("1.15.0", [UNCLEAN], [UNCLEAN.replace("//", "/")]);
  assert.equal(code, 0, findings);
  assert.match(findings, /^ConfigBeforeUpgrade .*mountPath/m);
});

Deno.test("check applies no rule of Talos 1.15 to a later minor version", async () => {
  assert.doesNotMatch((await upgrade("1.16.0", [UNCLEAN])).findings, /mountPath/);
});

Deno.test("check names what the new version changes, if that concerns a node", async () => {
  const { code, findings } = await upgrade("1.15.0", ["cluster: {proxy: {mode: ipvs}}"]);
  assert.equal(code, 0);
  assert.match(findings, /^TalosBehaviorChanges .*Talos 1.15 no longer loads IPVS/m);
  assert.doesNotMatch((await upgrade("1.15.0", [])).findings, /TalosBehaviorChanges/);
});

Deno.test("check puts the removal of a flag before the upgrade that it would break", async () => {
  const flag = ["cluster: {etcd: {extraArgs: {cipher-suites: a}}}"];
  const { code, findings } = await upgrade("1.14.9", flag, [], "1.13.9");
  assert.equal(code, 0, findings);
  assert.match(findings, /^ConfigBeforeUpgrade .*--cipher-suites/m);
});
