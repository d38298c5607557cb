// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Times `check --base` of the executable for some nodes, and for ten times as many. Every node has
 * its own file, new secrets, and a change of the kubelet and of the firewall.
 *
 * @module
 */

import { join } from "node:path";
import { newBundle, renderConfig } from "../../talos/config/convert/testing.ts";
import { writeExecutable } from "../support/program.ts";
import { median, report, sized } from "./figures.ts";

const NODES = Number(Deno.args[0] ?? sized(100, 10));
const CHANGE = `machine: {kubelet: {extraConfig: {maxPods: 200}}}
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: kubelet
portSelector: {ports: [10250], protocol: tcp}
ingress: [{subnet: 10.0.0.0/16}]`;

await using cleanup = new AsyncDisposableStack();
const folder = cleanup.adopt(
  await Deno.makeTempDir(),
  (path) => Deno.remove(path, { recursive: true }),
);
const batuta = join(folder, "batuta");
await writeExecutable(batuta);

async function render(name: string, count: number, patches: readonly string[]): Promise<string> {
  const [bundle, path] = [await newBundle(), join(folder, `${name}-${count}`)];
  await Deno.mkdir(path);
  for (let index = 0; index < count; index++) {
    const address = `10.0.${index >> 7}.${1 + index % 128}/16`;
    const own = `machine: {network: {interfaces: [{interface: eth0, addresses: [${address}]}]}}
---
{apiVersion: v1alpha1, kind: HostnameConfig, hostname: node-${index}, auto: "off"}`;
    const config = renderConfig(bundle, index < 3 ? "controlplane" : "worker", [own, ...patches]);
    await Deno.writeTextFile(join(path, `node-${index}.yaml`), config);
  }
  return path;
}

async function measureMs(count: number): Promise<number> {
  const [base, config] = [await render("old", count, []), await render("new", count, [CHANGE])];
  const args = ["check", "--base", base, "--config", config, "-o", "markdown"];
  const times: number[] = [];
  for (let round = 0; round < sized(3, 1); round++) {
    const start = performance.now();
    const { success, stdout } = await new Deno.Command(batuta, { args }).output();
    times.push(performance.now() - start);
    const comment = new TextDecoder().decode(stdout);
    if (!success || !comment.includes(`${count} of ${count}`)) throw new Error(comment);
  }
  return median(times);
}

const [few, many] = [await measureMs(NODES), await measureMs(10 * NODES)];
report(`check --base, ${NODES} nodes`, few, "ms");
report(`check --base, ${10 * NODES} nodes`, many, "ms");
report("time for ten times the nodes", many / few, "times");
