// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Runs the everyday commands against one lab, with their refusals and their questions. @module */

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { join } from "node:path";
import { connectTo } from "../../cli/ctl/connect.ts";
import { createRemoteState } from "../../lib/cosi/remote/client.ts";
import { planSync } from "../../resources/templates/change_set.ts";
import { readExisting } from "../../resources/templates/existing.ts";
import { loadTemplate } from "../../resources/templates/load.ts";
import { freeTcpPort } from "../support/ports.ts";
import { within } from "../support/server_process.ts";
import { openShell, type Shell } from "../support/manual_shell.ts";

const UUID = /[\da-f]{8}-[\da-f-]{27}/;
const MACHINES = 3;

/** A shell, and the host names of the lab's machines. */
interface Lab {
  readonly shell: Shell;
  readonly endpoint: string;
  readonly hosts: readonly string[];
  succeeds(command: string): Promise<string>;
  fails(command: string, message: RegExp): Promise<void>;
}

async function startLab(cleanup: AsyncDisposableStack): Promise<Lab> {
  const address = `127.0.0.1:${freeTcpPort()}`;
  const shell = await openShell(`http://${address}`, cleanup);
  await shell.start(
    `batuta lab --talos 1.12.11 --machines ${MACHINES} --api-bind ${address} --no-download --no-kubernetes --no-cluster`,
  ).expect(/Look around/);
  const run = async (command: string, isOk: boolean): Promise<string> => {
    const result = await shell.ctl(command.split(" "));
    strictEqual(result.isOk, isOk, `${command}:\n${result.output}`);
    return result.output;
  };
  await within(300_000, "the machines are free", async () => {
    const { output } = await shell.ctl(["machine", "list", "-l", "omni.sidero.dev/ready-to-use"]);
    return output.match(/^talos-.* maintenance /gm)?.length === MACHINES;
  });
  const rows: { name: string }[] = JSON.parse(await run("machine list -o json", true));
  const files = {
    "pods.yaml": "machine:\n  kubelet:\n    extraConfig:\n      maxPods: 200\n",
    "more-pods.yaml": "machine:\r\n  kubelet:\r\n    extraConfig:\r\n      maxPods: 250\r\n",
    "bad.yaml": "cluster:\n  network:\n    cni:\n      name: cilium\n",
  };
  for (const [name, text] of Object.entries(files)) {
    await Deno.writeTextFile(join(shell.home, name), text);
  }
  return {
    shell,
    endpoint: `http://${address}`,
    hosts: rows.map(({ name }) => name),
    succeeds: (command) => run(command, true),
    fails: async (command, message) => match(await run(command, false), message),
  };
}

/** Runs a command on a pseudo-terminal, answers its question, and returns what it showed before. */
async function answer({ shell }: Lab, command: string, reply: string, result: RegExp) {
  const program = shell.start(`script -qec "batuta ctl ${command}" /dev/null`);
  const [shown] = await program.expect(/^[^]*(?:\[y\/N\]|to confirm:) /);
  const writer = program.child.stdin.getWriter();
  await writer.write(new TextEncoder().encode(`${reply}\n`));
  writer.releaseLock();
  await program.expect(result);
  await program.child.status;
  return shown;
}

/** Whether a sync of the template `dev.yaml` would change nothing. */
async function isInSync({ shell, endpoint }: Lab): Promise<boolean> {
  const file = join(shell.home, "dev.yaml");
  const template = await loadTemplate({ file, text: await Deno.readTextFile(file) });
  const channel = await connectTo(endpoint);
  try {
    return planSync(template, await readExisting(createRemoteState(channel), template)).isInSync;
  } finally {
    channel.close();
  }
}

async function labels({ succeeds, fails, hosts: [, , last] }: Lab): Promise<void> {
  match(await succeeds(`machine label ${last} rack=4,gpu old=1`), /updated/);
  await succeeds(`machine label ${last} old-`);
  match(await succeeds(`machine label ${last} rack=4`), /unchanged/);
  await fails(`machine label ${last} omni.sidero.dev/arch-`, /Cannot remove label/);
  await within(
    300_000,
    "the labels are shown",
    async () => /^gpu\n(?:omni.*\n)+rack=4\n/.test(await succeeds(`machine label ${last}`)),
  );
  match(await succeeds("get machinelabels"), new RegExp(`HOSTNAME\n.* ${last}\n`));
}

async function refusesCreation({ succeeds, fails, hosts: [first] }: Lab): Promise<void> {
  await fails("cluster create dev --workers 3", /3 free machines for the workers .*2 free/);
  await fails("cluster create dev --patch @bad.yaml", /cni[^]*nothing was changed/);
  await fails(`cluster create dev --control-planes ${first} --workers ${first}`, /named twice/);
  await fails("cluster create dev --class large", /Cannot find machine class "large"/);
  await fails("cluster create d/v", /Cannot create cluster "d\/v"/);
  match(
    await succeeds("cluster create dev --extension siderolabs/iscsi-tools --dry-run"),
    /overwrites[^]*nothing was changed/,
  );
  for (const type of ["clusters", "configpatches", "machinesets"]) {
    strictEqual(await succeeds(`get ${type} -o name`), "");
  }
}

async function creates(lab: Lab): Promise<void> {
  const { shell, succeeds, fails, hosts: [first, , last] } = lab;
  const command = `cluster create dev --control-planes ${first} --workers 1 -l rack=4 ` +
    "--worker-patch @pods.yaml --backup-interval 24h";
  const template = await succeeds(`${command} -o template`);
  match(template, new RegExp(`kind: Workers\nmachines:\n +- ${UUID.source} # ${last}\n`));
  await Deno.writeTextFile(join(shell.home, "dev.yaml"), template);
  const embedded = await succeeds(`${command} --embedded-discovery -o template`);
  match(embedded, /useEmbeddedDiscoveryService: true/);
  match(embedded, /disablePublicDiscoveryService: true/);
  const output = await succeeds(command);
  match(output, /dev is ready[^]*batuta ctl kubeconfig dev/);
  match(output, new RegExp(`${last}: ready`));
  doesNotMatch(output, UUID);
  ok(await isInSync(lab));
  await fails(command, /it exists/);
  match(await succeeds(`machine logs ${last}`), /\S/);
  match(await succeeds(`machine logs ${last} kubelet`), /\S/);
  await fails(`machine logs ${last} nothing`, /service "nothing"/);
}

async function patches(lab: Lab): Promise<void> {
  const { succeeds, fails, hosts: [first, , last] } = lab;
  await fails("patch create cni -c dev -f bad.yaml", /nothing was changed/);
  await fails("patch create pods -c dve -f pods.yaml", /did you mean "dev"/);
  const created = await succeeds("patch create limit -c dev --set control-planes -f pods.yaml");
  match(created, new RegExp(`${first}[^]*\\+ +maxPods: 200`));
  ok(await isInSync(lab), "a sync would delete the new patch");
  const idsOn = async (host?: string) => await succeeds(`patch list --machine ${host} -o name`);
  deepStrictEqual([await idsOn(first), await idsOn(last)], [
    "500-limit-dev-control-planes\n",
    "400-dev-workers-pods\n",
  ]);
  await succeeds("patch edit limit -f more-pods.yaml");
  match(await succeeds("patch show limit"), /maxPods: 250/);
  const [edit] = (await succeeds("history configpatches -o name")).split("\n");
  match(await succeeds(`history ${edit}`), /updated[^]*^-.*maxPods: 200[^]*^\+.*maxPods: 250/m);
  await succeeds(`rollout undo change/${edit}`);
  await succeeds("patch delete limit");
  await fails("patch show limit", /Cannot find config patch/);
  const [deletion] = (await succeeds("history configpatches -o name")).split("\n");
  await succeeds(`rollout undo change/${deletion}`);
  match(await succeeds("patch show limit"), /maxPods: 200/);
}

async function scales(lab: Lab): Promise<void> {
  const { succeeds, fails, hosts: [, second, last] } = lab;
  match(await succeeds("cluster scale dev --workers 2"), new RegExp(`${second}: ready`));
  await succeeds(`rollout skip ${last}`);
  await fails(`cluster scale dev --remove ${last}`, new RegExp(`"${last}" is locked`));
  await fails(`machine wipe ${last} --yes`, new RegExp(`"${last}".*locked`));
  await succeeds(`rollout resume ${last}`);
  const shown = await answer(lab, `cluster scale dev --remove ${last}`, "y", /dev is scaled/);
  match(shown, new RegExp(`wipes 1 machine.*${last}`));
  doesNotMatch(await succeeds("get machinesetnodes"), new RegExp(`${last}`));
  match(await succeeds("cluster scale dev --workers 1"), /Nothing to change/);
}

async function deletes(lab: Lab): Promise<void> {
  const { succeeds, fails, hosts: [first] } = lab;
  match(await answer(lab, "delete cluster dev", "y", /Canceled/), new RegExp(`Wipes.*${first}`));
  await succeeds("cluster lock dev");
  await fails("cluster delete dev", /locked/);
  await succeeds("cluster unlock dev");
  match(await succeeds("cluster delete dev"), /Deletes etcd[^]*cluster dev is deleted/);
  strictEqual(await succeeds("get clusters -o name"), "");
}

async function helps({ succeeds, fails, hosts }: Lab): Promise<void> {
  match(await succeeds("version"), /^Client: (\S+)\nServer: \1 at http/);
  await fails("get patches", /did you mean "configpatches"/);
  const completed = async (words: string) => (await succeeds(`complete -- ${words}`)).split("\n");
  ok((await completed("cluster scale dev --remove t")).includes(hosts[0] ?? ""));
  ok((await completed("patch create a -f b --cluster d")).includes("dev"));
  ok((await completed("cluster create a --w")).includes("--workers"));
  ok((await completed("patch show 5")).includes("500-limit-dev-control-planes"));
}

Deno.test("a cluster is created, patched, scaled and deleted by commands", async (test) => {
  await using cleanup = new AsyncDisposableStack();
  const lab = await startLab(cleanup);
  for (const step of [labels, refusesCreation, creates, patches, helps, scales, deletes]) {
    if (!await test.step(step.name, () => step(lab))) break;
  }
});
