// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// No omnictl sync, file, edit or undo wipes a machine of a real server without a person's consent.

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ClusterRiskStatus } from "../../resources/risk/risk.ts";
import { DEADLINE_MS, untilInventoried } from "../support/emulated_cluster.ts";
import { buildGoProgram } from "../support/go_program.ts";
import { batutaCommand } from "../support/program.ts";
import { listResources, TALOS_VERSION, within } from "../support/server_process.ts";
import { makeHome } from "../support/sign_in_server.ts";
import { startSite } from "../support/site.ts";

const { program = "", reason } = await buildGoProgram("omnictl");

function workersOf(count: number): string {
  return `metadata:
  type: MachineSets.omni.sidero.dev
  id: one-workers
  labels: { omni.sidero.dev/cluster: one, omni.sidero.dev/role-worker: "" }
spec: { updatestrategy: 1, machineallocation: { name: any, machinecount: ${count} } }`;
}

const CLASS = `metadata: { type: MachineClasses.omni.sidero.dev, id: any }
spec: { matchlabels: ["omni.sidero.dev/arch = amd64"] }`;

Deno.test("a wipe needs consent", { ignore: reason !== undefined }, async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const home = await makeHome(cleanup);
  const { server, machines } = await startSite(cleanup, 3);
  for (const { uuid } of machines) await untilInventoried(server.state, uuid);
  const [plane, ...workers] = machines.map(({ uuid }) => uuid);
  const endpoint = `http://127.0.0.1:${server.apiPort}`;
  const file = `${home}/file.yaml`;
  const ctl = async (line: string, expected = 0, text = ""): Promise<string> => {
    if (text !== "") await Deno.writeTextFile(file, text);
    const { code, stdout, stderr } = await batutaCommand({
      args: ["ctl", ...line.split(" "), "--endpoint", endpoint],
      env: { NO_COLOR: "1", TMPDIR: home, VISUAL: "sed -i /machinecount/s/2/1/" },
    }).output();
    const output = new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr);
    strictEqual(code, expected, `${line}\n${output}`);
    return output;
  };
  const sync = async (set: object): Promise<Deno.ChildProcess> => {
    const versions = {
      talos: { version: `v${TALOS_VERSION}` },
      kubernetes: { version: "v1.34.1" },
    };
    const documents = [
      { kind: "Cluster", name: "one", ...versions },
      { kind: "ControlPlane", machines: [plane] },
      { kind: "Workers", ...set },
    ];
    const path = `${home}/one.yaml`;
    await Deno.writeTextFile(path, documents.map((each) => JSON.stringify(each)).join("\n---\n"));
    const env = { OMNI_ENDPOINT: endpoint, OMNICONFIG: `${home}/config`, HOME: home };
    const args = ["cluster", "template", "sync", "-f", path];
    return new Deno.Command(program, { args, env, stdin: "null", stdout: "null" }).spawn();
  };
  const countStaying = async (): Promise<number> =>
    (await listResources(server.state, MachineSetNode))
      .filter(({ metadata }) => metadata.phase === "running").length;
  await ctl(`apply -f ${file}`, 0, CLASS);
  ok((await (await sync({ machines: workers })).status).success);
  await ctl("cluster status one --wait --timeout 1m");
  const boots = machines.map(({ bootId }) => bootId);

  await t.step(
    "a sync that drops the listed machines for a class waits, also after a restart",
    async () => {
      await using omnictl = await sync({ machineClass: { name: "any", size: 2 } });
      await within(60_000, "both removals to be held", async () => {
        const [status] = await listResources(server.state, ClusterRiskStatus);
        return status?.spec.risks[0]?.count === 2;
      });
      omnictl.kill();
      await server.end("SIGTERM");
      await server.start();
      match(await ctl("explain cluster one"), /would wipe 2 machines[^]*rollout approve one-/);
      for (const id of workers) await ctl(`machine wipe ${id} --cancel`);
      await ctl("cluster status one --wait --timeout 1m");
    },
  );

  await t.step("a file, an edit and an undo show the wipe, and need a flag", async () => {
    const refusal = /\[DATA LOSS\] Drains and wipes 1 machine[^]*pass --allow-wipe/;
    match(await ctl(`apply -f ${file}`, 1, workersOf(1)), refusal);
    match(await ctl(`apply -f ${file} --force`, 1), refusal);
    match(await ctl(`apply -f ${file} --dry-run`), /refused without --allow-wipe/);
    match(await ctl("edit machineset one-workers", 2), refusal);
    const [{ number }] = JSON.parse(await ctl("history machineset one-workers -o json")).slice(-1);
    match(await ctl(`rollout undo change/${number}`, 1), /\[DATA LOSS\][^]*pass --allow-wipe/);
    strictEqual(await countStaying(), 3);
    deepStrictEqual(machines.map(({ bootId }) => bootId), boots);
  });

  await t.step("with the flag, the wipe is shown and needs no further approval", async () => {
    match(await ctl("edit machineset one-workers --allow-wipe"), /wipes 1 machine/);
    strictEqual(await countStaying(), 2);
    match(await ctl(`apply -f ${file} --allow-wipe`, 0, workersOf(0)), /wipes 1 machine/);
    await within(
      DEADLINE_MS,
      "the workers to leave",
      async () => (await listResources(server.state, MachineSetNode)).length === 1,
    );
  });
});
