// SPDX-License-Identifier: AGPL-3.0-or-later

import { Cluster } from "../../resources/cluster/cluster.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { KubernetesHealthCheck } from "../../resources/kubernetes/health_check.ts";
import { ExtensionsConfiguration } from "../../resources/talos/extensions.ts";
import { KernelArgs } from "../../resources/talos/kernel_args.ts";
import { CLUSTER, MACHINE, of, testRules, VERSIONS } from "./testing_rules.ts";

const labels = { [CLUSTER]: "a" };
const job = "spec: {template: {spec: {containers: [{name: a, image: a}]}}}\r\n";
const extensions = { type: ExtensionsConfiguration, id: "e", labels };
const args = { type: KernelArgs, id: MACHINE };
const check = { type: KubernetesHealthCheck, id: "c", labels };
const upgrading = { type: Cluster, id: "upgrading", verb: "update" } as const;
const hooked = { type: Cluster, id: "hooked", verb: "update", spec: VERSIONS } as const;
const HOOKS = SETTINGS.hooks.key;

testRules([
  // Neither is offered; the cluster comes from the first.
  of({ ...upgrading, spec: { ...VERSIONS, talosVersion: "10.9" } }),
  of({ ...upgrading, spec: { ...VERSIONS, talosVersion: "10.8" }, refused: ["spec.talosVersion"] }),
  of({ ...extensions, spec: { extensions: [" Siderolabs/ZFS", ""] } }),
  of({ ...extensions, spec: { extensions: ["zfs, i915"] }, refused: ["spec.extensions"] }),
  of({ ...args, spec: { args: ['a b="c d"', "-console\r"] } }),
  of({
    ...args,
    spec: { args: ["a -siderolink.api", 'b="c'] },
    refused: ["spec.args[0]", "spec.args[1]"],
  }),
  of({ ...args, spec: { args: ["a".repeat(1_025)] }, refused: ["spec.args"] }),
  of({ ...hooked, annotations: { [HOOKS]: " \n" }, refused: [`${HOOKS}"]`] }),
  of({ ...hooked, annotations: { [HOOKS]: "[]" } }),
  of({ ...hooked, id: "unhooked", annotations: { [HOOKS]: "" } }),
  of({ ...check, spec: { job } }),
  of({ ...check, spec: { job: `kind: Pod\n${job}` }, refused: ["spec.job"] }),
  of({
    ...check,
    spec: { job: "[", interval: { seconds: 1n } },
    refused: ["spec.job", "spec.interval"],
  }),
  of({
    type: Cluster,
    id: "n",
    spec: VERSIONS,
    annotations: { [SETTINGS.rebootAnyway.key]: "true" },
    refused: [`${SETTINGS.rebootAnyway.key}"]`],
  }),
  of({
    type: Cluster,
    id: "n",
    spec: VERSIONS,
    annotations: { [SETTINGS.releaseChannel.key]: "stable", [SETTINGS.releaseDelayMs.key]: "-1h" },
    refused: [`${SETTINGS.releaseChannel.key}"]`, `${SETTINGS.releaseDelayMs.key}"]`],
  }),
]);
