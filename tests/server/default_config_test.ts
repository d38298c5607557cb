// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta serve` without `--config`. Each command sees a private `/etc` and `/var/lib`. */

import { match, ok, strictEqual } from "node:assert/strict";
import { existsSync } from "node:fs";
import { startImageFactory } from "../../lab/images/image_factory.ts";
import { shellWord } from "../../lib/base/shell.ts";
import { useFreePorts } from "../support/initialized_config.ts";
import { BATUTA_IN_SHELL } from "../support/program.ts";
import { hasProgram, runProgram } from "../support/run_program.ts";
import { makeHome, type Program, startProgram } from "../support/sign_in_server.ts";

const ignore = Deno.uid() !== 0 || !["script", "unshare"].every((name) => hasProgram(name));
const NEEDS = ignore ? " (needs root, script and unshare)" : "";

const ENTER = `cd "$XDG_CONFIG_HOME"; mkdir -p etc lib; cp /etc/hosts etc
mount --bind etc /etc; mount --bind lib /var/lib`;

const SERVE = `${BATUTA_IN_SHELL} serve`;
const INIT = `${BATUTA_IN_SHELL} init --domain localhost --yes`;

async function openHost(cleanup: AsyncDisposableStack) {
  const home = await makeHome(cleanup);
  const factory = cleanup.use(await startImageFactory());
  const start = (line: string): Program =>
    startProgram(cleanup, ["unshare", "--mount", "sh", "-ec", `${ENTER}; exec ${line}`], {
      XDG_CONFIG_HOME: home,
      SHELL: "/bin/sh",
    });
  const run = async (line: string, expected = 0): Promise<string> => {
    const { code, out, errors } = await start(line).ended;
    strictEqual(code, expected, out + errors);
    return out + errors;
  };
  const keepLocal = (folder: string): void =>
    void useFreePorts(`${home}/${folder}/batuta.yaml`, {
      "imageFactory.baseUrl": factory.url,
      "imageFactory.pxeBaseUrl": factory.url,
      "ui.enabled": false,
    });
  return { home, start, run, keepLocal };
}

Deno.test(`serve takes the only configuration that init wrote${NEEDS}`, { ignore }, async () => {
  await using cleanup = new AsyncDisposableStack();
  const { home, start, run, keepLocal } = await openHost(cleanup);
  match(await run(SERVE, 2), /batuta init[^]*batuta lab/);
  await run(`${INIT} --dir "my server"`);
  keepLocal("my server");
  match(await run(`${SERVE} --check-config`), /my server\/batuta.yaml" is valid/);

  await run(INIT);
  keepLocal("etc/batuta");
  match(await run(SERVE, 2), /Several.*\n.* \/etc\/batuta\/batuta.yaml\n.*my server/);
  await Deno.remove(`${home}/my server`, { recursive: true });
  await Deno.chown(`${home}/lib/batuta`, 65534, null);
  match(await run(SERVE, 2), /systemctl start batuta/);
  await Deno.chown(`${home}/lib/batuta`, 0, null);
  await start(SERVE).prints(/There is no Admin yet/);
  ok(existsSync(`${home}/lib/batuta/state.sqlite`));
});

Deno.test(`on a terminal, serve offers init${NEEDS}`, { ignore }, async () => {
  await using cleanup = new AsyncDisposableStack();
  const { home, start, run, keepLocal } = await openHost(cleanup);
  await runProgram("mkfifo", [`${home}/keys`]);
  using keys = Deno.openSync(`${home}/keys`, { read: true, write: true });
  const type = (text: string): number => keys.writeSync(new TextEncoder().encode(text));
  const line = `script -qec ${shellWord(`exec ${SERVE}`)} /dev/null <keys`;
  type("n\n");
  match(await run(line, 2), /batuta lab/);
  ok(!existsSync(`${home}/batuta-server`));

  const server = start(line);
  type("\nlocalhost\ntalos\n");
  await server.prints(/recovery.key: move it[^]*Start the server now/);
  keepLocal("batuta-server");
  type("Yes\n");
  await server.prints(/There is no Admin yet/);
  type("\x03");
  strictEqual((await server.ended).code, 0);
});
