// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the risk check on patches, for tests. @module */

import { applyPatches } from "../../../talos/config/patch/patch.ts";
import { insertSecrets } from "../../../talos/config/secret_values.ts";
import { type ConfigRiskFacts, findConfigRisks } from "./config_risks.ts";
import { summarize, summarizeRedacted } from "./summary.ts";
import { assumedVolumesOf } from "./volume_record.ts";

const BASE = `version: v1alpha1
machine: {type: controlplane, token: abcdef.0123456789abcdef}
cluster: {controlPlane: {endpoint: "https://a.test:6443"}, network: {dnsDomain: cluster.local}}
`;
const PEERS = [
  { isControlPlane: true, addresses: ["10.0.0.2", "192.168.0.2"] },
  { isControlPlane: false, addresses: ["10.0.1.3"] },
];

/** A document in flow style. */
export function document(kind: string, fields: string): string {
  return `{apiVersion: v1alpha1, kind: ${kind}, ${fields}}`;
}

/** A control plane with these patches. */
export function configOf(patches: readonly string[], secret?: { value: string; version: number }) {
  const text = applyPatches(BASE, patches);
  return summarize(
    new TextEncoder().encode(secret ? insertSecrets(text, new Map([["s", secret]])) : text),
  );
}

/** Describes the risks of a change to a running machine, one per line. */
export function risksOf(
  before: readonly string[],
  after: readonly string[],
  facts: Partial<ConfigRiskFacts> = {},
): string {
  const { volumes, redacted } = configOf(before);
  const applied = summarizeRedacted(redacted);
  return findConfigRisks({
    wanted: configOf(after),
    applied,
    volumes: { applied: volumes, actual: assumedVolumesOf(volumes, false) },
    controlPlanes: [applied],
    peers: PEERS,
    ...facts,
  }).map(({ reason, isCertain }) => `${isCertain ? "refused" : "doubtful"}: ${reason.message}`)
    .join("\n");
}
