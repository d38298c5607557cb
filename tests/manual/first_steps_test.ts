// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** From nothing to `kubectl get nodes`, with the commands of the quick start. */

import { deepStrictEqual, doesNotMatch, match, strictEqual } from "node:assert/strict";
import { TestBrowser } from "../../access/sign_in/testing.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { within } from "../support/server_process.ts";
import { parsePage } from "../support/manual_pages.ts";
import { hasProgram } from "../support/lab_server.ts";
import { openTerminal } from "../support/terminal.ts";

const QUICK_START = Deno.readTextFileSync(
  new URL("../../docs/start/quick-start.md", import.meta.url),
);

/** The commands in one section of the quick start. */
function commandsUnder(heading: string): string[] {
  const section = QUICK_START.split(/^## /m).find((text) => text.startsWith(`${heading}\n`)) ?? "";
  return parsePage(heading, section).blocks.flatMap(({ text }) => text.trim().split("\n"));
}

/** Flags that avoid fixed ports and downloads, and put the lab's CA in a known folder. */
const CONTAINED = "--api-bind 127.0.0.1:0 --no-download --state lab";

const RUNNING = /cluster "lab" is running/;
const NODE = /^talos-\S+ +Ready +control-plane +\S+ +v1\.34\.1$/m;

const ignore = !hasProgram("kubectl", "version", "--client");
const NOTE = ignore ? " (skipped: kubectl not installed)" : "";

function makeHome(cleanup: DisposableStack): string {
  return cleanup.adopt(
    Deno.makeTempDirSync(),
    (path) => Deno.removeSync(path, { recursive: true }),
  );
}

Deno.test(
  `five commands lead to the nodes, with TLS and an account${NOTE}`,
  { ignore },
  async () => {
    using cleanup = new DisposableStack();
    const home = makeHome(cleanup);
    const { start, run, fail } = openTerminal(home);
    const [install] = commandsUnder("Start the lab");
    const [lab, login = "", kubeconfig = "", nodes = "", ...more] = commandsUnder(
      "Try TLS and accounts",
    );
    // tests/install/npm_test.ts runs the installation.
    deepStrictEqual([install, more], ["npm install -g --prefix ~/.local git+file://$PWD", []]);
    await using server = start(`${lab} ${CONTAINED}`);
    const link = await server.sees(/become the first:\s+(\S+)\n/);
    const [url, sum] = [
      await server.sees(/login (https:\S+) /),
      await server.sees(/--fingerprint (\S+)\n/),
    ];
    using browser = new TestBrowser({
      url,
      caPem: await Deno.readTextFile(`${home}/lab/api/ca.pem`),
    });
    await browser.useLink(link, "ann@example.org");
    const logIn = async (): Promise<void> => {
      await using asking = start(login.replace(/https:\S+/, url).replace("FINGERPRINT", sum));
      await browser.answer(await asking.sees(/(https:\S+confirm=\S+)\n/));
      strictEqual((await asking.ended).code, 0);
    };
    await logIn();
    await server.sees(RUNNING);
    await run(kubeconfig);
    match(await run(nodes), NODE);
    doesNotMatch(await Deno.readTextFile(`${home}/.kube/config`), /token:|eyJ[\w-]+\./);
    await run("batuta ctl logout");
    match(await fail("kubectl auth whoami"), /batuta ctl login/);
    await logIn();
    match(await run("kubectl auth whoami"), /ann@example.org/);
  },
);

Deno.test(
  `kubectl uses the emulated API of a lab without accounts${NOTE}`,
  { ignore },
  async () => {
    using cleanup = new DisposableStack();
    const { start, run } = openTerminal(makeHome(cleanup));
    const lab = `batuta lab --no-kubernetes --machines 1 --log-level info ${CONTAINED}`;
    {
      await using server = start(lab);
      await server.sees(RUNNING);
      const endpoint = await server.sees(/of the lab: (\S+),/);
      await run(`batuta ctl kubeconfig lab --endpoint ${endpoint}`);
      await run(`batuta ctl cluster label lab owner=ann --endpoint ${endpoint}`);
      match(await run("kubectl get nodes"), NODE);
      match(await run("kubectl get pods -A"), /kube-system +coredns\S+ +1\/1 +Running/);
      await run(`kubectl cordon ${(await run("kubectl get nodes -o name")).trim()}`);
      match(await run("kubectl get nodes"), /Ready,SchedulingDisabled/);
    }
    // The token and the CA survive a server restart; only the port changes.
    await using again = start(lab);
    const url = await again.sees(/"(https:[^"]+)"[^\n]*kubernetes proxy started/);
    await within(
      DEADLINE_MS,
      "it answers",
      async () => /anonymous/.test((await start(`kubectl auth whoami --server ${url}`).ended).text),
    );
    const endpoint = await again.sees(/of the lab: (\S+),/);
    match(await run(`batuta ctl get clusters lab -o yaml --endpoint ${endpoint}`), /owner: ann/);
  },
);
