// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Follows the pages that bring an existing cluster to the server. @module */

import { strictEqual } from "node:assert/strict";
import { dirname, join } from "node:path";
import { hasProgram } from "../support/lab_server.ts";
import { openShell, type Shell } from "../support/manual_shell.ts";
import { freeTcpPort } from "../support/ports.ts";
import { followExample, translate } from "./follow_page.ts";

const TALHELPER = "docs/start/migrate.md";
const [GLOBAL, CONTROLLER] = ["patches/global/sysctls.yaml", "patches/controller/etcd.yaml"];
const PATCHES = {
  [GLOBAL]: 'machine:\n  sysctls:\n    fs.inotify.max_user_watches: "1048576"\n',
  [CONTROLLER]: "cluster:\n  etcd:\n    extraArgs:\n      metrics: extensive\n",
};
const TALOSCTL = "talosctl --talosconfig clusterconfig/talosconfig";

/** Gives the nodes their owner's patch files, and returns their addresses, the control plane first. */
async function startCluster(shell: Shell, address: string): Promise<string[]> {
  const options = `--machines 1 --api-bind ${address} --no-download --no-kubernetes`;
  const lab = shell.start(`batuta lab --talos 1.12.11 --standalone --no-cluster ${options}`);
  const [, list = "", talosconfig] = await lab.expect(/runs on (.*);[^]*--talosconfig (\S+) /);
  await lab.expect(/machines have joined/);
  const nodes = list.split(", ");
  for (const [name, text] of Object.entries(PATCHES)) {
    await Deno.mkdir(dirname(join(shell.home, name)), { recursive: true });
    await Deno.writeTextFile(join(shell.home, name), text);
  }
  await shell.run(
    "the owner's set-up",
    `mkdir clusterconfig; cp ${talosconfig} clusterconfig/talosconfig
    ${TALOSCTL} -n ${nodes} patch mc -p @${GLOBAL}
    ${TALOSCTL} -n ${nodes[0]} patch mc -p @${CONTROLLER}
    ${TALOSCTL} -n ${nodes[0]} get mc v1alpha1 -o 'jsonpath={.spec}' > config.yaml`,
  );
  return nodes;
}

async function referToFiles(shell: Shell): Promise<void> {
  await shell.run("the export", "batuta ctl template export home -f template.yaml");
  const [path, files] = [join(shell.home, "template.yaml"), Object.keys(PATCHES)];
  const template = (await Deno.readTextFile(path))
    .replace(/inline: \|\n(?: {6}.*\n)+/g, () => `file: ${files.shift()}\n`);
  strictEqual(files.length, 0, template);
  await Deno.writeTextFile(path, template);
  strictEqual(await shell.run("the diff", "batuta ctl template diff -f template.yaml"), "");
}

Deno.test("the pages on existing clusters show real output (needs talosctl)", {
  ignore: !hasProgram("talosctl", "version", "--client"),
}, async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const address = `127.0.0.1:${freeTcpPort()}`;
  const shell = await openShell(`http://${address}`, cleanup);
  const nodes = await startCluster(shell, address);
  const names = translate({
    ...Object.fromEntries(nodes.map((node, index) => [`192.0.2.1${index + 1}`, node])),
    "set prod": "set home",
  });
  const follow = (page: string, part: string): Promise<boolean> =>
    t.step(`${page}: ${part}`, () => followExample(shell, page, part, { names }));

  await follow("docs/start/migrate.md", "--from-controlplane-config");
  await follow(TALHELPER, "clusterconfig/talosconfig");
  await shell.run(
    "the adoption",
    "batuta ctl cluster adopt --talosconfig clusterconfig/talosconfig --name home --yes " +
      "--patch patches/global --patch controlplane=patches/controller",
  );
  await referToFiles(shell);
  await follow(TALHELPER, "template sync");
  await follow("docs/clusters/networking.md", "--boot-without-server on --dry-run");
  await follow("docs/clusters/networking.md", "--control-plane-endpoint server");
});
