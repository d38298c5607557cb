// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the commands of the manual's first-cluster tutorial with the installed package. @module */

import { match, ok, strictEqual } from "node:assert/strict";
import { TestBrowser } from "../../access/sign_in/testing.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { DEFAULT_SEED } from "../../lab/fleet/fleet.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import { ROOT } from "../../scripts/tree.ts";
import { ANN, CONFIRM_URL } from "../support/sign_in_server.ts";
import { openTerminal, type Started } from "../support/terminal.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { within } from "../support/server_process.ts";
import { readExample, replaceTexts, splitCommands } from "../support/manual_pages.ts";

const PAGE = "docs/start/first-cluster.md";

/** The tutorial's command that contains `part`, without `sudo` and with some texts replaced. */
export function commandOf(part: string, texts: Readonly<Record<string, string>> = {}): string {
  const lines = splitCommands(readExample(PAGE, part)).map((words) => words.join(" "));
  const line = lines.find((each) => each.includes(part));
  ok(line, part);
  return replaceTexts(line, texts).replace(/^sudo /, "").replace(/^batuta /, "/usr/bin/batuta ");
}

/**
 * Goes from a server that has just started to `kubectl`.
 *
 * @param rootPath The root of the server's ACME CA. Clients trust it as they do a public CA.
 */
export async function createFirstCluster(
  server: Started,
  home: string,
  rootPath: string,
): Promise<void> {
  const { start, run, fail } = openTerminal(home, {
    SSL_CERT_FILE: rootPath,
    DENO_TLS_CA_STORE: "system",
    NODE_EXTRA_CA_CERTS: rootPath,
  });
  const link = await server.sees(/https:\S+#link=\S+(?=\n)/);
  const url = new URL(link).origin;
  using ann = new TestBrowser({ url, caPem: await Deno.readTextFile(rootPath) });
  await ann.useLink(link, ANN);
  strictEqual((await ann.view()).person?.role, "Admin");
  await using login = start(commandOf("ctl login", {
    "https://batuta.example.org:8443 --fingerprint FINGERPRINT": url,
  }));
  await ann.answer(await login.sees(CONFIRM_URL));
  match((await login.ended).text, /logged in to/);

  await run(commandOf("jointoken create"));
  const [iso] = /http\S+\.iso/.exec(await run(commandOf("ctl media"))) ?? [];
  const boot = `run -A --config=${ROOT}/deno.json ${ROOT}/tests/install/emulated_machines.ts`;
  await using _machines = start(`${Deno.execPath()} ${boot} ${iso}`);
  await within(DEADLINE_MS, "both machines have an install disk", async () => {
    await systemClock.sleep(3_000);
    const disks = await run(commandOf("get machineinstalldiskstatuses"));
    return disks.split("\n").filter((line) => line.includes("/dev/")).length === 2;
  });
  await run(commandOf("machine list"));
  await run(commandOf("cluster create", {
    "cp-1": hardwareOf(DEFAULT_SEED, 1).uuid,
    "worker-1": hardwareOf(DEFAULT_SEED, 2).uuid,
  }));
  await run(commandOf("ctl kubeconfig"));
  match(await run(commandOf("kubectl get nodes")), /(?: Ready [^]*){2}/);
  const worker = hardwareOf(DEFAULT_SEED, 2).uuid;
  for (const command of [`machine shutdown ${worker}`, "cluster rotate prod talos-ca"]) {
    match(await fail(`batuta ctl ${command}`, "n\n"), /Canceled: nothing was changed/);
  }
}
