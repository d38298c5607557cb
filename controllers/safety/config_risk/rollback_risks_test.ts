// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { configOf, document, risksOf } from "./testing.ts";

const key = (slot: number): string => `{slot: ${slot}, nodeID: {}}`;
const encrypted = (...slots: number[]): string =>
  `machine: {systemDiskEncryption: {state: {provider: luks2, keys: [${slots.map(key)}]}}}`;
const kubelet = (fields: string): string => `machine: {kubelet: {${fields}}}`;
const node = { name: "one", domain: "", addresses: ["10.0.0.1/24"] };

/** The risks of going back from a failed patch to an earlier one. */
function undo(failed: string, earlier: string | undefined, isRollback = true): string {
  const wanted = earlier === undefined ? [] : [earlier];
  const beforeLastChange = configOf(wanted).redacted;
  return risksOf([failed], wanted, { beforeLastChange, node, isRollback });
}

Deno.test("a user may revert versions, encryption and identity, but the server may not", () => {
  const cases = [
    ["cluster: {etcd: {image: etcd:v3.7.0}}", undefined, /etcd would leave 3.7.0/],
    [kubelet("image: k:v1.35.0"), kubelet("image: k:v1.34.0"), /kubelet would leave 1.35.0/],
    [encrypted(0, 1), encrypted(0), /encryption of STATE/],
    [encrypted(0), encrypted(0, 1), /encryption of STATE/],
    ["machine: {network: {hostname: one}}", undefined, /another host name/],
    [kubelet("extraArgs: {node-ip: 10.0.0.9}"), undefined, /node IP changes/],
  ] as const;
  for (const [failed, earlier, expected] of cases) {
    match(undo(failed, earlier), expected);
    strictEqual(undo(failed, earlier, false), "");
  }
});

Deno.test("a setting whose rollback loses nothing is rolled back", () => {
  const cases = [
    ["cluster: {apiServer: {extraArgs: {oops: x}}}", undefined],
    [kubelet("image: typo.example/k:v1.34.0"), kubelet("image: k:v1.34.0")],
    [kubelet("nodeIP: {validSubnets: [10.0.0.0/24]}"), undefined],
    [kubelet("nodeIP: {validSubnets: [192.0.2.0/24]}"), undefined],
    [document("NetworkRuleConfig", "name: encryption"), undefined],
  ] as const;
  for (const [failed, earlier] of cases) strictEqual(undo(failed, earlier), "", failed);
});
