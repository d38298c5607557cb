// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { flagError } from "./flags.ts";
import { findKubernetesPrograms } from "./real/programs.ts";

Deno.test("flagError() names the first flag that a version does not have", () => {
  const flags = ["max_pods", "pod-infra-container-image"];
  assert.equal(flagError("kubelet", "v1.34.1", flags), undefined);
  assert.match(flagError("kubelet", "v1.35.0", flags) ?? "", /unknown flag: --pod-infra/);
  assert.match(flagError("kube-scheduler", "v1.34.1", flags) ?? "", /unknown flag: --max_pods/);
  assert.match(flagError("kubelet", "v1.34.1", ["max-pods=1k"]) ?? "", /invalid argument "1k"/);
  assert.match(flagError("etcd", "3.6.5", ["constructor"]) ?? "", /not defined: -constructor/);
  assert.equal(flagError("etcd", "3.6.5", ["experimental-memory-mlock"]), undefined);
  assert.match(flagError("etcd", "3.7.5", ["experimental-memory-mlock"]) ?? "", /not defined/);
});

const programs = findKubernetesPrograms();

Deno.test("flagError() accepts the flags of the real programs (needs Kubernetes 1.34)", {
  ignore: programs === undefined ||
    !run(programs["kube-scheduler"], "--version").includes("v1.34."),
}, () => {
  for (const name of ["kube-apiserver", "kube-controller-manager", "kube-scheduler"] as const) {
    const help = run(programs?.[name] ?? "", "--help");
    const flags = help.match(/(?<=^ {2}(?:-\w, | {4})--)[\w.-]+/gm) ?? [];
    assert.ok(flags.length > 50);
    assert.equal(flagError(name, "v1.34.1", flags), undefined);
  }
});

function run(program: string, flag: string): string {
  return new TextDecoder().decode(new Deno.Command(program, { args: [flag] }).outputSync().stdout);
}
