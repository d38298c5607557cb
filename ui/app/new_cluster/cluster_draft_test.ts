// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, rejects, strictEqual } from "node:assert/strict";
import { parseContract } from "../../../talos/config/contract.ts";
import { generateConfig } from "../../../talos/config/generate/generate.ts";
import { applyPatches } from "../../../talos/config/patch/patch.ts";
import { generateBundle } from "../../../talos/config/secrets/bundle.ts";
import { validateConfig } from "../../../talos/config/validate/validate.ts";
import { talosMinor } from "../../../lib/lang/version.ts";
import { checkPatch } from "../../../resources/templates/content_checks.ts";
import { readExisting } from "../../../resources/templates/existing.ts";
import { exportTemplate } from "../../../resources/templates/export.ts";
import {
  CLUSTER,
  CONTROL_PLANE,
  load,
  machine,
  TestState,
} from "../../../resources/templates/testing.ts";
import { writeTemplate } from "../../../resources/templates/write.ts";
import {
  type ClusterDraft,
  documentsOf,
  EMPTY_DRAFT,
  withCluster,
  withMachine,
  withMembers,
} from "./cluster_draft.ts";
import {
  DEFAULT_NETWORK,
  networkPatchesOf,
  type NetworkSettings,
  subnetProblemsOf,
} from "./network_patches.ts";
import { hiddenFieldsOf, importTemplate } from "./template_import.ts";

const NETWORK: NetworkSettings = {
  hasOwnCni: true,
  disablesProxy: true,
  schedulesOnControlPlanes: true,
  podSubnets: "10.128.0.0/16, fd00:1::/56",
  serviceSubnets: "10.129.0.0/16, fd00:2::/112",
};

const FILES = { "patches/env.yaml": "# kept\nmachine: {env: {A: b}}\n", "job.yaml": "kind: Job\n" };
const CHOSEN = new Map(
  Object.entries(FILES).map(([path, text]) => [path.replace(/.*\//, ""), text]),
);

const FULL = `${CLUSTER}  manifests:
    - {name: ns, mode: full, inline: {apiVersion: v1, kind: Namespace, metadata: {name: a}}}
  healthchecks: [{name: smoke, file: job.yaml, interval: 1m}]
labels: {note: 'a "b", c'}
annotations: {owner: me}
features: {enableWorkloadProxy: true, diskEncryption: true, backupConfiguration: {interval: 1h}}
systemExtensions: []
patches:
  - {name: network, inline: {cluster: {network: {dnsDomain: a.example}}}}
  - file: patches/env.yaml
  - {idOverride: 900-mine, inline: "machine: {env: {HOST: $(secret:x)}}", labels: {a: b}}
${CONTROL_PLANE}---
kind: Workers
---
kind: Workers
name: big
machineClass: {name: large, size: unlimited}
updateStrategy: {rolling: {maxParallelism: 3}}
systemExtensions: [siderolabs/iscsi-tools]
---
kind: Machine
name: ${machine(1)}
kernelArgs: []
variables: {host: one}
install: {diskSelector: disk.size > 1u}
patches: [{name: host, inline: {machine: {network: {hostname: $(machine:host)}}}}]
`;

function textOf(draft: ClusterDraft, talos = "1.13.9"): string {
  return writeTemplate(
    documentsOf(draft, { talos, kubernetes: "1.34.1", minor: talosMinor(talos) }),
  );
}

async function resourcesOf(text: string, files = {}) {
  return (await load(text, files)).resources.map(({ metadata, protoSpec }) => (
    { ...metadata, created: undefined, updated: undefined, protoSpec }
  ));
}

Deno.test("an imported template keeps all its resources, and names its hidden fields", async () => {
  const draft = await importTemplate(`\ufeff${FULL.replaceAll("\n", "\r\n")}`, CHOSEN, talosMinor);
  deepStrictEqual(await resourcesOf(textOf(draft)), await resourcesOf(FULL, FILES));
  deepStrictEqual(hiddenFieldsOf(draft, () => "cp-1"), [
    "Cluster: kubernetes.healthchecks, annotations.owner, features.enableWorkloadProxy",
    "Workers big: updateStrategy, systemExtensions",
    "Machine cp-1: kernelArgs, variables",
  ]);
});

Deno.test("an import refuses what it cannot keep", async () => {
  const refuses = (text: string, pattern: RegExp, files = CHOSEN) =>
    rejects(importTemplate(text, files, talosMinor), pattern);
  await refuses(FULL, /needs the file "patches\/env.yaml"/, new Map());
  await refuses(FULL.replace("job.yaml", "env.yaml"), /have the same file name/);
  await refuses(FULL.replace("annotations", "anotations"), /:11: unknown field "anotations"/);
  await refuses(FULL + CONTROL_PLANE, /only one ControlPlane/);
});

Deno.test("the export of a created cluster fills the form again, also for a copy", async () => {
  for (const talos of ["1.13.9", "1.14.0"]) {
    const listed = withMembers(withCluster(EMPTY_DRAFT, { name: " c " }), [machine(1)], 0);
    const typed = { labels: "env: prod", extensions: "B; a,", backupInterval: "6 H" };
    const disk = withMachine(listed, machine(1), { install: { disk: "/dev/vdb" } });
    const text = textOf({ ...disk, network: NETWORK, typed }, talos);
    const state = new TestState();
    await state.sync(text);
    const { documents } = exportTemplate("c", await readExisting(state, { cluster: "c" }));
    const draft = await importTemplate(writeTemplate(documents), new Map(), talosMinor);
    deepStrictEqual(draft.network, NETWORK);
    deepStrictEqual(await resourcesOf(textOf(draft, talos)), await resourcesOf(text));
    doesNotMatch(textOf(withCluster(draft, { name: "copy" }), talos), /idOverride|Workers/);
  }
});

Deno.test("the network settings give a valid configuration with each form of Talos", async () => {
  const bundle = await generateBundle({
    contract: parseContract("1.13.9"),
    nowMs: Date.now(),
    serviceAccountKeyType: "ecdsa-p256",
  });
  for (const version of ["1.13.9", "1.14.0"]) {
    const { cluster, controlPlane } = networkPatchesOf(NETWORK, talosMinor(version));
    for (const machineType of ["worker", "controlplane"] as const) {
      const patches = [...cluster, ...machineType === "worker" ? [] : controlPlane]
        .map(({ inline = "" }) => inline);
      deepStrictEqual(patches.flatMap((text) => checkPatch(text)), []);
      const generated = generateConfig({
        ...{ bundle, machineType, contract: parseContract(version), clusterName: "c" },
        ...{ endpoint: "https://192.0.2.1:6443", kubernetesVersion: "1.34.1" },
      });
      const config = applyPatches(generated, patches);
      deepStrictEqual(validateConfig(config, { mode: "cloud" }), []);
      match(
        config,
        /podSubnets:\s+- 10\.128\.0\.0\/16\s+- fd00:1::\/56\s+serviceSubnets:\s+- 10\.129/,
      );
      if (machineType === "worker") continue;
      doesNotMatch(config, /Flannel|NoSchedule/);
      match(config, /proxy:\s+disabled: true|KubeProxyConfig\s+enabled: false/);
    }
  }
});

Deno.test("wrong subnets are explained", () => {
  const cases = [
    ["", "", ""],
    [" 10.1.0.0/16;\n", "10.2.0.0/16,", ""],
    ["10.1.0.0", "", "is not a CIDR"],
    ["10.1/16", "", "is not a CIDR"],
    ["10.1.0.0/33", "", "is not a CIDR"],
    ["fd00:::/56", "", "is not a CIDR"],
    ["10.1.0.1/16", "", "not a valid CIDR"],
    ["10.100.0.0/16", "", "10.96.0.0/12 overlaps with the pod subnet 10.100.0.0/16"],
    ["10.1.0.0/16 FD00:1::/56", "", "the same IP families"],
    ["", "10.0.0.0/8", "too large"],
  ];
  for (const [podSubnets = "", serviceSubnets = "", expected = ""] of cases) {
    const { pods, services } = subnetProblemsOf({ ...DEFAULT_NETWORK, podSubnets, serviceSubnets });
    const problem = pods ?? services ?? "";
    strictEqual(expected === "" ? problem === "" : problem.includes(expected), true, problem);
  }
});
