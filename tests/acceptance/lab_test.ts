// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier release

// Runs the acceptance suite as a user would, against a lab that has one more cluster.

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { hasProgram, startLab } from "../support/lab_server.ts";
import { createClients } from "./clients.ts";
import { parseOptions } from "./options.ts";
import { isFree, listMachines } from "./preflight.ts";
import { TEST_PROGRAM } from "../support/program.ts";

const RUN = fileURLToPath(new URL("run.ts", import.meta.url));
const ignore = !hasProgram("kubectl", "help") || !hasProgram("talosctl", "help");

async function runSuite(args: readonly string[]): Promise<{ code: number; output: string }> {
  const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "--quiet", "--allow-all", RUN, ...args],
    stdin: "null",
  }).output();
  return { code, output: [stdout, stderr].map((part) => new TextDecoder().decode(part)).join("") };
}

Deno.test("the acceptance suite on the lab (needs kubectl and talosctl)", { ignore }, async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const folder = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(folder, { recursive: true }));
  const lab = cleanup.use(
    await startLab(["--talos=1.12.11", "--tls", "--machines", "8", "--state", folder]),
  );
  await lab.waitFor('cluster "lab" is running', 300_000);
  const server = ["--endpoint", lab.endpoint, "--ca", `${folder}/api/ca.pem`, "--timeout", "9m"];
  if (TEST_PROGRAM !== undefined) server.push("--batuta", TEST_PROGRAM);
  const options = parseOptions([...server, "--machines", "a,b,c,d,e"]);
  const clients = createClients(options, folder, new AbortController().signal);
  const before = await clients.eventually("all machines have joined", async () => {
    const machines = await listMachines(clients);
    strictEqual(machines.filter(isFree).length, 7);
    return machines;
  });
  const [single = "", ...chosen] = before.filter(isFree).slice(0, 6).map(({ uuid }) => uuid);
  const otherLinks = async (): Promise<string[]> =>
    (await clients.get<{ nodepublickey: string }>("links"))
      .filter(({ metadata }) => ![single, ...chosen].includes(metadata.id)).map(({ spec }) =>
        spec.nodepublickey
      );
  const bootKeys = await otherLinks();

  await t.step("changes nothing without confirmation, or with a machine in use", async () => {
    const unconfirmed = await runSuite([...server, "--machines", ...chosen]);
    match(unconfirmed.output, /WIPES these machines[^]*Pass --yes/);
    const used = before.find((machine) => !isFree(machine))?.uuid ?? "";
    const refused = await runSuite([...server, "--yes", "--machines", used, ...chosen.slice(1)]);
    match(refused.output, /is in cluster "lab"/);
    deepStrictEqual([unconfirmed.code, refused.code], [2, 2]);
    strictEqual((await clients.get("clusters")).length, 1);
  });
  await t.step("passes on five machines, and on one", async () => {
    // A busy machine can stall the lab for seconds; failed reads still count as downtime.
    const common = [...server, "--yes", "--observe=10s", "--stabilization=1s", "--max-gap=30s"];
    const only = "--only=talosctl,encryption,bad-apiserver,reboot,upgrade-talos,reuse";
    const [five, one] = await Promise.all([
      runSuite([...common, "--skip=reuse", "--machines", ...chosen]),
      runSuite([...common, only, "--disk-encryption", "--machines", single]),
    ]);
    ok(five.code === 0 && five.output.endsWith("23 passed, 0 failed, 4 skipped\n"), five.output);
    ok(one.code === 0 && one.output.endsWith("7 passed, 0 failed, 20 skipped\n"), one.output);
    match(one.output, /^skip +bad-apiserver +needs 3 machines$/m);
  });
  await t.step("has not rebooted the other machines", async () => {
    ok(bootKeys.length === 2 && bootKeys.every(Boolean));
    deepStrictEqual(await otherLinks(), bootKeys);
  });
});
