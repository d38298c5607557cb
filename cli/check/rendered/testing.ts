// SPDX-License-Identifier: AGPL-3.0-or-later

/** Renders a small cluster and compares two renderings, for tests. @module */

import assert from "node:assert/strict";
import { dirname, join } from "node:path";
import { newBundle, renderConfig } from "../../../talos/config/convert/testing.ts";
import { secretsOfConfig } from "../../../talos/config/redact.ts";
import { formatCheckReport } from "../print.ts";
import { exitCodeOfReport } from "../report.ts";
import { type ClusterCheckOptions, reportOnFiles } from "../run.ts";

export type Files = Readonly<Record<string, string>>;

export const [bundle, otherBundle] = [await newBundle(), await newBundle()];
export const SYSCTL = "machine: {sysctls: {vm.swappiness: '1'}}";

export function named(hostname: string, host: number): string {
  return `machine: {network: {interfaces: [{interface: eth0, addresses: [192.0.2.${host}/24]}]}}
---
{apiVersion: v1alpha1, kind: HostnameConfig, hostname: ${hostname}, auto: "off"}`;
}

export function cluster(patches: readonly string[] = [], keys = bundle, version?: string) {
  return {
    "c-cp.yaml": renderConfig(keys, "controlplane", [named("cp", 1), ...patches], version),
    "c-w1.yaml": renderConfig(keys, "worker", [named("w1", 2), ...patches], version),
    "c-w2.yaml": renderConfig(keys, "worker", [named("w2", 3), ...patches], version),
  };
}

export const BASE = cluster();

export async function compare(base: Files, config: Files, options: ClusterCheckOptions = {}) {
  await using cleanup = new AsyncDisposableStack();
  const root = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  for (const [folder, files] of Object.entries({ base, config })) {
    for (const [name, text] of Object.entries(files)) {
      Deno.mkdirSync(dirname(join(root, folder, name)), { recursive: true });
      Deno.writeTextFileSync(join(root, folder, name), text);
    }
  }
  const report = await reportOnFiles([join(root, "base")], {
    config: [join(root, "config")],
    ...options,
  });
  const text = formatCheckReport(report);
  for (const keys of [bundle, otherBundle]) {
    for (const secret of secretsOfConfig(renderConfig(keys, "controlplane"))) {
      assert.ok(!text.includes(secret) && !text.includes("PRIVATE KEY"), text);
    }
  }
  const change = report.findings.filter(({ section }) => section === "change");
  return {
    report,
    text,
    code: exitCodeOfReport(report),
    codes: change.map(({ code }) => code),
    lines: report.diffs.map(({ diff }) =>
      diff.match(/^[+-].*/gm)?.map((line) => line.replace(/ +/, ""))
    ),
  };
}
