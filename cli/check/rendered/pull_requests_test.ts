// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { migrateConfig } from "../../../talos/config/convert/migration.ts";
import { formatCheckComment } from "../markdown.ts";
import { BASE, bundle, cluster, compare, type Files, otherBundle, SYSCTL } from "./testing.ts";

const BAD_FLAG = "machine: {kubelet: {extraArgs: {max-podz: '200'}}}";

function edited(files: Files, edit: (text: string) => string): Files {
  return Object.fromEntries(Object.entries(files).map(([name, text]) => [name, edit(text)]));
}

function replaced(files: Files, from: string | RegExp, to: string): Files {
  return edited(files, (text) => text.replaceAll(from, to));
}

function withDocument(files: Files, fields: string): Files {
  return edited(files, (text) => `${text}---\n{apiVersion: v1alpha1, kind: ${fields}}\n`);
}

async function expect(
  exitCode: number,
  ...[base, config, options]: Parameters<typeof compare>
): Promise<string> {
  const { text, code } = await compare(base, config, options);
  assert.equal(code, exitCode, text);
  return text;
}

Deno.test("Talos's own defaults pass under the next contract, with throwaway secrets", async () => {
  for (const [from, to] of [["v1.13.2", "v1.14.9"], ["v1.14.9", "v1.15.0"]]) {
    const text = await expect(0, cluster([], bundle, from), cluster([], otherBundle, to));
    assert.doesNotMatch(text, /new cluster|EtcdCAConfig.* at once|cluster\.etcd\.ca/);
    assert.equal(/etcd may get another minor version/.test(text), from === "v1.13.2", text);
  }
});

Deno.test("on Talos 1.15, throwaway secrets and a moved etcd CA are no change", async () => {
  const base = cluster([], bundle, "v1.15.0");
  assert.deepEqual((await compare(base, cluster([], otherBundle, "v1.15.0"))).codes, []);
  const old = replaced(cluster([], bundle, "v1.14.9"), "v1.14.9", "v1.15.0");
  const moved = edited(old, (text) => migrateConfig(text, "1.15.0").config);
  assert.match(moved["c-cp.yaml"] ?? "", /EtcdCAConfig/);
  const text = await expect(0, old, moved);
  assert.match(text, /cp: Talos accepts the same settings in another form/);
  assert.doesNotMatch(text, /restarts etcd/);
});

Deno.test("the documents of Talos 1.15 say when they take effect", async () => {
  const base = cluster([], bundle, "v1.15.0");
  const cases: [document: string, RegExp][] = [
    ["CPUPartitionConfig, system: {cpus: '0'}", /CPUPartitionConfig.system needs a reboot/],
    [
      "CPUScalingConfig, name: a, selector: {match: 'true'}, governor: performance",
      /without a reboot\n\n/,
    ],
    [
      "VirtualMachineProfileConfig, name: a, machine: q35, cpu: {mode: host-model}",
      /is stopped and started/,
    ],
    ["NetworkLinkIngressConfig, name: eth0", /without a reboot\n.*--mode=try/],
  ];
  for (const [document, line] of cases) {
    assert.match(await expect(0, base, withDocument(base, document)), line);
  }
});

Deno.test("the revert of a change that Talos cannot run passes", async () => {
  const [valid, tooNew] = ["v1.36.0", "v1.37.0"].map((each) => replaced(BASE, "v1.34.1", each));
  assert.ok(valid && tooNew);
  await expect(1, valid, tooNew);
  assert.match(await expect(0, tooNew, valid), /counts as a revert/);
  assert.match(await expect(1, tooNew, valid, { talos: "1.14.1" }), /cannot be downgraded/);
  const mistakes = [
    "    pasword: hidden-value",
    "    certSANs: {a: b}",
    "    nodeTaints: {a b: c}",
  ];
  for (const mistake of mistakes) {
    const broken = replaced(
      replaced(BASE, /^ {4}certSANs: \[\]\n/gm, ""),
      /^machine:\n/gm,
      `machine:\n${mistake}\n`,
    );
    await expect(1, BASE, broken);
    const revert = await expect(0, broken, cluster([], otherBundle));
    assert.doesNotMatch(revert, /reboots the node|hidden-value/);
    assert.match(await expect(1, broken, cluster([BAD_FLAG])), /max-podz/);
  }
});

Deno.test("a setting that cannot be checked exits with 3", async () => {
  const base = replaced(cluster([], bundle, "v1.15.0"), "v1.15.0", "v1.15.99");
  const text = await expect(3, base, withDocument(base, "FutureConfig, size: 1"));
  assert.match(text, /not checked .*cannot check FutureConfig/);
});

Deno.test("a reviewed finding is accepted by its ID, whatever the secrets", async () => {
  const { report, text } = await compare(BASE, cluster([BAD_FLAG]));
  const [id = "", ...others] = report.findings.map((each) => each.id).filter(Boolean);
  assert.deepEqual(others, []);
  assert.ok(text.includes(`--accept-risk ${id}`));
  assert.ok(formatCheckComment(report).includes(`--accept-risk ${id}`));
  const acceptRisk = [` ${id.toUpperCase()},`, ""];
  const accepted = await expect(0, BASE, cluster([BAD_FLAG], otherBundle), { acceptRisk });
  assert.match(accepted, /accepted +all 3 nodes: kubelet 1.34 has no flag/);
  const another = cluster([BAD_FLAG.replace("podz", "pots")]);
  assert.match(await expect(1, BASE, another, { acceptRisk }), /no finding has the accepted ID/);
  await assert.rejects(compare(BASE, BASE, { acceptRisk: ["all"] }), /not the ID of a finding/);
});

Deno.test("the summary names only what the diff shows, also for a hand-written base", async () => {
  const written = (files: Files) =>
    withDocument(files, "WatchdogTimerConfig, device: /dev/watchdog0, timeout: 2m");
  const base = written(replaced(BASE, /^ +key: ""\n/gm, ""));
  const text = await expect(0, base, written(cluster([SYSCTL])));
  assert.match(
    text,
    /all 3 nodes: Talos accepts the change of machine.sysctls\/vm.swappiness without/,
  );
});

Deno.test("try mode is advised only for a change that may cut talosctl off", async () => {
  const host = withDocument(BASE, "StaticHostConfig, name: 192.0.2.7, hostnames: [a]");
  assert.doesNotMatch(await expect(0, BASE, host), /--mode=try/);
  const dhcp = replaced(BASE, /^ {4}network:\n(?: {8}.*\n)+(?= {4}install| {4}features)/gm, "");
  const text = await expect(1, dhcp, withDocument(dhcp, "LinkConfig, name: eth0, mtu: 9000"));
  assert.match(text, /SERIOUS .*ends Talos's default DHCP/);
  assert.doesNotMatch(text, /--mode=try/);
});

Deno.test("no rule of an older version is a fact about an unknown Talos", async () => {
  const known = cluster([], bundle, "v1.15.0");
  const base = replaced(known, "v1.15.0", "v1.99.0");
  await expect(0, base, base);
  const changes: [Files, Files, RegExp][] = [
    [known, base, /not checked +the upgrade path, the supported Kubernetes versions/],
    [
      base,
      withDocument(base, "EnvironmentConfig, variables: {A: b}"),
      /effects, reboots and risks/,
    ],
    [base, withDocument(base, "StaticHostConfig, name: a"), /for Talos 1.99.0; on 1.\d+, Static/],
    [base, replaced(base, "cluster.local", "other.local"), /on 1.\d+, the DNS domain changes/],
    [base, replaced(base, "v1.34.1", "v1.35.0"), /whether Talos supports Kubernetes 1.35.0/],
  ];
  for (const [before, after, line] of changes) {
    const text = await expect(3, before, after);
    assert.match(text, line);
    assert.doesNotMatch(
      text,
      /Talos accepts|needs a reboot|takes effect|supports Kubernetes 1.\d+ to/,
    );
  }
});

Deno.test("a flag that etcd does not have is serious", async () => {
  const flag = "cluster: {etcd: {extraArgs: {election-timout: '5000'}}}";
  assert.match(await expect(1, BASE, cluster([flag])), /SERIOUS +cp: etcd 3.6 has no flag/);
});
