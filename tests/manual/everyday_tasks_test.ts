// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Runs `machine set` and `cluster set` on clusters of Talos 1.13, of 1.14, and upgraded to 1.14. @module */

import { doesNotMatch, match, strictEqual } from "node:assert/strict";
import { join } from "node:path";
import { openShell } from "../support/manual_shell.ts";
import { freeTcpPort } from "../support/ports.ts";

const CNI = `apiVersion: apps/v1
kind: DaemonSet
metadata: {name: cilium, namespace: kube-system}
spec:
  selector: {matchLabels: {k8s-app: cilium}}
  template:
    metadata: {labels: {k8s-app: cilium}}
    spec: {containers: [{name: agent, image: example.org/cilium:1}]}
`;

const TYPO = `metadata:
  type: ExtensionsConfigurations.omni.sidero.dev
  id: typo
  labels: {omni.sidero.dev/cluster: lab}
spec: {extensions: [iscsi-tool]}
`;

const ROLLED_OUT = "cluster status lab --wait --timeout 5m";

async function runTasks(talos: string, upgrade?: string): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const address = `127.0.0.1:${freeTcpPort()}`;
  const shell = await openShell(`http://${address}`, cleanup);
  const options = `--machines 2 --talos ${talos} --api-bind ${address}`;
  await shell.start(`batuta lab ${options} --no-download --no-kubernetes`).expect(/Look around/);
  const ctl = async (line: string, isOk = true): Promise<string> => {
    const result = await shell.ctl([...line.split(" "), "--yes"]);
    strictEqual(result.isOk, isOk, `${line}:\n${result.output}`);
    return result.output;
  };
  await Deno.writeTextFile(join(shell.home, "cni.yaml"), CNI);
  await Deno.writeTextFile(join(shell.home, "typo.yaml"), TYPO);
  await ctl("cluster set lab --control-plane-watch 0s --trial 0");
  if (upgrade !== undefined) await ctl(`cluster upgrade lab --talos ${upgrade}`);
  await ctl("cluster scale lab --workers 1");
  const machines: { uuid: string; role: string; address: string }[] = JSON.parse(
    await ctl("machine list -o json"),
  );
  const [plane, worker] = machines.sort((a, b) => a.role.localeCompare(b.role));

  match(await ctl("cluster set lab --extension iscsi-tool", false), /mean "iscsi-tools"/);
  match(await ctl("apply -f typo.yaml --dry-run"), /has no extension "iscsi-tool"/);
  const setting = `machine set ${worker?.uuid} --hostname db-1 --static-ip ${worker?.address} ` +
    "--node-label disk=ssd --node-taint gpu:NoSchedule";
  const [flag] = /--accept-risk [\w,-]+/.exec(await ctl(setting, false)) ?? [];
  await ctl(`${setting} ${flag}`);
  await ctl(ROLLED_OUT);
  for (const [vip, what] of [[worker?.address, "machine db-1"], ["10.5.0.254", "the gateway"]]) {
    match(await ctl(`cluster set lab --vip ${vip}`, false), new RegExp(`${what}, so`));
  }
  const network =
    "cluster set lab --vip 10.5.0.100 --cni cni.yaml --set workers --extension iscsi-tools";
  const refusal = await ctl(network, false);
  match(refusal, /the CNI changes from Flannel to your own/);
  await ctl(`${network} ${/--accept-risk [\w,-]+/.exec(refusal)}`);
  await ctl(ROLLED_OUT);

  const config = await ctl("machine config db-1");
  for (
    const part of [
      /hostname: db-1/,
      /dhcp: false/,
      /(?:-|address:) 10\.5\.0\.254$/m,
      /disk: ssd/,
      /gpu: NoSchedule/,
    ]
  ) {
    match(config, part);
  }
  match(await ctl("machine show db-1"), /^Extensions: +iscsi-tools$/m);
  const ofPlane = await ctl(`machine config ${plane?.uuid}`);
  match(ofPlane, /kind: Layer2VIPConfig\nname: 10.5.0.100/);
  doesNotMatch(ofPlane, /KubeFlannelCNIConfig/);
  match(await ctl("cluster show lab"), /^VIP: +10.5.0.100$/m);
  match(await ctl(setting), /Nothing to change/);

  const template = await ctl("template export lab");
  doesNotMatch(template, /warning/);
  for (
    const part of ["db-1", "dhcp", "ssd", "gpu", "10.5.0.100", "iscsi-tools", "cilium", "none"]
  ) {
    match(template, new RegExp(part));
  }
  await Deno.writeTextFile(join(shell.home, "lab.yaml"), template);
  await ctl("template diff -f lab.yaml");
}

Deno.test("the everyday settings work on Talos 1.13", () => runTasks("1.13.9"));

Deno.test("the everyday settings work on Talos 1.14", () => runTasks("1.14.1"));

Deno.test("the everyday settings work after an upgrade to 1.14", () =>
  runTasks("1.13.9", "1.14.1"));
