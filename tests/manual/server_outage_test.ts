// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Runs the commands of docs/operate/server-outage.md: the recovery in a network namespace without
// any link, and the clients against a cluster whose server is gone.

import { match, ok, strictEqual } from "node:assert/strict";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { hardwareOf } from "../../lab/hardware.ts";
import {
  CLUSTER,
  createCluster,
  DEADLINE_MS,
  isReady,
  untilInventoried,
} from "../support/emulated_cluster.ts";
import { hasProgram } from "../support/lab_server.ts";
import { BATUTA_IN_SHELL } from "../support/program.ts";
import { ctl, within } from "../support/server_process.ts";
import { makeHome } from "../support/sign_in_server.ts";
import { startSite } from "../support/site.ts";

const PAGE = new URL("../../docs/operate/server-outage.md", import.meta.url);

/** The processes of a script end with it. */
const ISOLATED = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"] as const;

Deno.test({
  name: "a server backup yields working credentials (needs root, kubectl and talosctl)",
  ignore: !hasProgram(...ISOLATED, "ip", "link") || !hasProgram("kubectl", "help") ||
    !hasProgram("talosctl", "help"),
  async fn() {
    await using cleanup = new AsyncDisposableStack();
    const home = await makeHome(cleanup);
    const key = await generateIdentity();
    await Deno.writeTextFile(`${home}/recovery.key`, `${key}\n`);
    // Clients on this host reach a machine with a loopback address directly.
    const address = `127.${
      crypto.getRandomValues(new Uint8Array(2)).map((each) => each | 1).join(".")
    }.1`;
    const hardware = hardwareOf("rescue", 1, { address });
    const { server, state } = await startSite(cleanup, 1, {
      machine: { hardware },
      settings: {
        kms: { enabled: true },
        etcdBackup: { folder: `${home}/backups` },
        serverBackup: { recoveryKeys: [await identityToRecipient(key)] },
      },
    });
    await untilInventoried(state, hardware.uuid);
    await createCluster(state, [hardware.uuid], [], { diskEncryption: true });
    await within(DEADLINE_MS, "the cluster is ready", () => isReady(state));
    strictEqual((await ctl(server, "backup", "create", "--server"))[0], 0);
    await server.end("SIGKILL");

    await Deno.mkdir(`${home}/bin`);
    await Deno.writeTextFile(`${home}/bin/batuta`, `#!/bin/sh\nexec ${BATUTA_IN_SHELL} "$@"\n`, {
      mode: 0o700,
    });
    const run = async (script: string, ...prefix: string[]): Promise<string> => {
      const [program = "", ...args] = [...prefix, "sh", "-ec", script];
      const { code, stdout, stderr } = await new Deno.Command(program, {
        args,
        cwd: home,
        env: {
          PATH: `${home}/bin:${Deno.env.get("PATH")}`,
          XDG_CONFIG_HOME: home,
          KUBECACHEDIR: home,
        },
        signal: AbortSignal.timeout(2 * DEADLINE_MS),
      }).output();
      const output = new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr);
      strictEqual(code, 0, output);
      return output;
    };
    const page = (await Deno.readTextFile(PAGE)).replaceAll("export prod ", `export ${CLUSTER} `)
      .replaceAll("192.0.2.11", address);
    const [recovery, clients] = page.match(/(?<=```sh\n)[^`]*/g) ?? [];
    ok(recovery !== undefined && clients !== undefined);
    await run(`ip link set lo up\n${recovery}`, ...ISOLATED);
    const output = await run(clients);
    match(output, /^\S+ +Ready /m);
    match(output, /Server:[^]*Tag: +v1\.12/);
  },
});
