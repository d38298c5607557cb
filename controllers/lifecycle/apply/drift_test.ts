// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { createHash } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { newMetadata } from "../../../lib/cosi/typed.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { applyPatches } from "../../../talos/config/patch/patch.ts";
import { insertSecrets, secretsHeaderOf } from "../../../talos/config/secret_values.ts";
import { findDriftRisks } from "../../safety/config_risk/drift.ts";
import { redactedText } from "../../config/config_text.ts";
import { compareRunning } from "./drift.ts";

const BASE = "version: v1alpha1\nmachine: {type: worker, token: abcdef.0123456789abcdef}\n";
const SYSCTL = 'machine: {sysctls: {vm.max_map_count: "524288"}}';
const LABEL = "machine: {nodeLabels: {rack: a}}";

const bytesOf = (text: string) => new TextEncoder().encode(text);

function statusOf(applied: string) {
  return create(ClusterMachineConfigStatus.schema, {
    clusterMachineConfigSha256: createHash("sha256").update(applied).digest("hex"),
    redactedCurrentMachineConfig: redactedText(bytesOf(applied)),
  });
}

function observe(status: ReturnType<typeof statusOf>, desired: string, running: string) {
  const spec = create(ClusterMachineConfig.schema, { data: bytesOf(desired) });
  const config = { metadata: newMetadata(ClusterMachineConfig, "m"), spec };
  return { ...status, ...compareRunning(status, config, running) };
}

Deno.test("compareRunning() records a changed setting until the machine has it back", () => {
  const status = statusOf(BASE);
  deepStrictEqual(observe(status, BASE, BASE), status);
  const drifted = observe(status, BASE, applyPatches(BASE, [SYSCTL]));
  match(String(drifted.drift?.settings), /^machine.sysctls/);
  match(drifted.redactedCurrentMachineConfig, /524288/);
  strictEqual(drifted.clusterMachineConfigSha256, status.clusterMachineConfigSha256);
  const back = observe(drifted, BASE, `# reformatted\n${BASE}`);
  strictEqual(back.drift, undefined);
  strictEqual(back.redactedCurrentMachineConfig, status.redactedCurrentMachineConfig);
});

Deno.test("compareRunning() sees a changed secret, and an unknown document", () => {
  const login = (password: string) =>
    applyPatches(BASE, [
      `machine: {registries: {config: {r.test: {auth: {username: u, password: ${password}}}}}}`,
    ]);
  const { drift } = observe(statusOf(login("old")), login("old"), login("new"));
  match(String(drift?.settings), /r\.test/);
  ok(drift?.isPartial);
  const unknown = observe(statusOf(BASE), BASE, `${BASE}---\napiVersion: v9\nkind: Future\n`);
  ok(unknown.drift?.isPartial);
  strictEqual(unknown.redactedCurrentMachineConfig, statusOf(BASE).redactedCurrentMachineConfig);
});

Deno.test("compareRunning() stores no write-only secret, also if it has moved or was removed", () => {
  const patched = applyPatches(BASE, ["machine: {env: {A: $(secret:@s)}}"]);
  const applied = insertSecrets(patched, new Map([["s", { value: "hunter2", version: 1 }]]));
  const bare = applied.slice(secretsHeaderOf(applied).length);
  const withSysctl = applyPatches(bare, [SYSCTL]);
  strictEqual(observe(statusOf(applied), applied, bare).drift, undefined);
  for (
    const [desired, running] of [
      [applied, withSysctl],
      [applied, bare.replace("A: ", "B: ")],
      [BASE, withSysctl],
    ] as const
  ) {
    const status = observe(statusOf(applied), desired, running);
    ok(status.drift);
    doesNotMatch(JSON.stringify(status), /hunter2/);
  }
});

Deno.test("compareRunning() sees no drift in an earlier version of a secret with the same value", () => {
  const patched = applyPatches(BASE, ["machine: {env: {A: $(secret:@s)}}"]);
  const configOf = (value: string, version: number) =>
    insertSecrets(patched, new Map([["s", { value, version }]]));
  const applied = configOf("hunter2", 3);
  strictEqual(observe(statusOf(applied), applied, configOf("hunter2", 1)).drift, undefined);
  ok(observe(statusOf(applied), applied, configOf("hunter3", 1)).drift);
});

Deno.test("findDriftRisks() lets only a configuration pass that keeps the change", () => {
  const spec = observe(statusOf(BASE), BASE, applyPatches(BASE, [SYSCTL]));
  const status = { metadata: newMetadata(ClusterMachineConfigStatus, "m"), spec };
  const risks = (...patches: string[]) =>
    findDriftRisks(status, redactedText(bytesOf(applyPatches(BASE, patches)))).length;
  deepStrictEqual([risks(), risks(LABEL), risks(SYSCTL.replace("524288", "1"))], [1, 1, 1]);
  deepStrictEqual([risks(SYSCTL), risks(SYSCTL, LABEL)], [0, 0]);
});

Deno.test("findDriftRisks() holds a downgrade of a kubelet that another tool has upgraded", () => {
  const at = (version: string) =>
    applyPatches(BASE, [`machine: {kubelet: {image: "r.test/kubelet:v${version}"}}`]);
  const spec = observe(statusOf(at("1.34.1")), at("1.34.1"), at("1.35.0"));
  const status = { metadata: newMetadata(ClusterMachineConfigStatus, "m"), spec };
  const risksOf = (version: string) => findDriftRisks(status, redactedText(bytesOf(at(version))));
  const [risk] = risksOf("1.34.2");
  ok(risk && !risk.isAccepted);
  match(risk.reason.message, /installed Kubernetes 1.35.0, and this is a downgrade to 1.34.2/);
  deepStrictEqual(risksOf("1.35.0"), []);
  strictEqual(findDriftRisks(status, "").length, 1);
});
