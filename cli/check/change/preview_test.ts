// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { insertSecrets } from "../../../talos/config/secret_values.ts";
import type { LiveCluster, LiveNode } from "../live_cluster.ts";
import { createMask } from "../secrets.ts";
import { reportBoot } from "../sections/boot.ts";
import { previewProposal, type ProposalPreview } from "./preview.ts";

const NEWER_TALOS = "1.15.99";

function configWith(fields: string): string {
  return `version: v1alpha1
machine: {type: worker, token: abcdef.0123456789abcdef, ${fields}}
cluster: {controlPlane: {endpoint: "https://a.test:6443"}}
`;
}

function clusterOf(
  config: string,
  talosVersion: string,
  more: Partial<LiveNode> = {},
): LiveCluster {
  const node: Partial<LiveNode> = {
    name: "worker-1",
    nodename: "worker-1",
    domainname: "",
    instance: "boot",
    role: "worker",
    config,
    storedConfig: config,
    talosVersion,
    addresses: [],
    addressSpecs: [],
    links: [],
    volumes: new Map(),
    ...more,
  };
  return {
    isAdmin: true,
    isSelection: false,
    hasApi: true,
    refusing: [],
    nodes: [node as LiveNode],
    controlPlanes: [],
    failures: [],
    etcd: "no control plane was read",
    list: () => Promise.resolve([]),
  };
}

function preview(cluster: LiveCluster, text: string): Promise<ProposalPreview> {
  const patches = [{ file: "patch.yaml", text, role: undefined, secrets: [] }];
  return previewProposal(cluster, {
    patches,
    talos: undefined,
    kubernetes: undefined,
    secrets: [],
  });
}

Deno.test("a report hides the write-only secrets that a server has inserted", async () => {
  const config = insertSecrets(
    configWith('nodeAnnotations: {a: "id-$(secret:@short)", b: "$(secret:@long)"}'),
    new Map([["short", { value: "q7z", version: 1 }], ["long", { value: "hunter2", version: 1 }]]),
  );
  assert.match(config, /id-q7z/);
  const { diffs } = await preview(
    clusterOf(config, "1.13.2"),
    "machine: {nodeAnnotations: {c: d}}",
  );
  assert.match(diffs[0]?.diff ?? "", /^ +a: '\*+'\n +b: '\*+'\n\+ +c: d$/m);
  assert.doesNotMatch(createMask([config], [])("got hunter2"), /hunter2/);
});

Deno.test("an unknown field is invalid, or on a newer Talos never called accepted", async () => {
  const codesOn = async (talos: string): Promise<string[]> => {
    const { lines } = await preview(clusterOf(configWith(""), talos), "machine: {novelty: a}");
    return lines.map(({ code }) => code);
  };
  assert.deepEqual(await codesOn("1.13.2"), ["InvalidConfigPatch"]);
  assert.deepEqual(await codesOn(NEWER_TALOS), ["UnknownConfigDocument", "NotChecked"]);
});

Deno.test("the effect of an unknown field on the next boot is not checked", () => {
  const lines = reportBoot(clusterOf(configWith("novelty: a"), NEWER_TALOS));
  assert.equal(
    lines.find(({ message }) => message.includes("machine.novelty"))?.status,
    "notChecked",
  );
});

Deno.test("a Talos upgrade warns of what the new image would lose", async () => {
  const ip = "ip=192.0.2.5::192.0.2.1:255.255.255.0::eth0:off";
  const stock = { schematic: "", text: "", extensions: [], bootsUki: true };
  const built = { ...stock, schematic: "a".repeat(64), text: "customization: {}" };
  const withIp = { ...built, text: `customization: {extraKernelArgs: ["${ip}"]}` };
  const grub = { ...withIp, bootsUki: false };
  const install = (field: string) =>
    configWith(`install: {${field}}`).replace("install:", "\n  install:");
  const cases: [Partial<LiveNode>, string[]][] = [
    [{}, []],
    [{ image: withIp, cmdline: ip, isSigned: true }, []],
    [{ image: built, cmdline: ip }, ["ImageLosesArguments"]],
    [{ image: grub, cmdline: ip, config: install("") }, ["ImageLosesArguments"]],
    [{ image: grub, cmdline: ip, config: install(`extraKernelArgs: ["${ip}"]`) }, []],
    [{ image: { ...stock, extensions: ["zfs"] } }, ["ImageLosesExtensions"]],
    [{ isSigned: true }, ["SecureBootSignerChanged"]],
    [{ config: install("image: a.test/own:latest") }, ["CustomInstallerReplaced"]],
    [{ config: install("image: a.test/own:v1.13.1") }, []],
    [{ config: "" }, ["NotChecked"]],
  ];
  for (const [node, expected] of cases) {
    const more = { image: stock, systemDisk: "/dev/sda", ...node };
    const { lines } = await previewProposal(clusterOf(configWith(""), "1.13.1", more), {
      patches: [],
      talos: "1.13.2",
      kubernetes: undefined,
      secrets: [],
    });
    const found = lines.filter(({ status, nodes }) => status !== "info" && nodes.length > 0);
    assert.deepEqual(found.map(({ code }) => code), expected, JSON.stringify(node));
  }
});

Deno.test("the pre-checks of a new version have the rules of the node's platform", async () => {
  const image = { bootsUki: true, schematic: "", text: "", extensions: [] };
  const refusalsOn = async (platform: string): Promise<string> => {
    const node = { platform, image };
    const proposal = { patches: [], talos: "1.13.9", kubernetes: undefined, secrets: [] };
    const { lines } = await previewProposal(clusterOf(configWith(""), "1.14.9", node), proposal);
    return lines.filter(({ code }) => code === "TalosPreCheckFailed")
      .map(({ message }) => message).join();
  };
  assert.match(await refusalsOn("metal"), /machine.install/);
  assert.equal(await refusalsOn("aws"), "");
});
