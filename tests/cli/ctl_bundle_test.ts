// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { match } from "node:assert/strict";
import { bundleCtl } from "../../scripts/bundle_ctl.ts";
import { startServerProcess, TALOS_VERSION } from "../support/server_process.ts";

/** The bundle loads further `node:` modules through `process`, which is slow to load itself. */
const WITHOUT_PROCESS = "delete globalThis.process;";

Deno.test("the bundle of ctl lists resources without loading further node: modules", async () => {
  await using cleanup = new AsyncDisposableStack();
  const folder = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(folder, { recursive: true }));
  await Deno.writeTextFile(`${folder}/ctl.js`, WITHOUT_PROCESS + await bundleCtl());
  const { apiPort } = cleanup.use(await startServerProcess());
  const run = async (words: string): Promise<string> => {
    const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
      args: ["run", "--no-config", "--allow-all", `${folder}/ctl.js`, ...words.split(" ")],
      env: {
        BATUTA_ENDPOINT: `http://127.0.0.1:${apiPort}`,
        XDG_CONFIG_HOME: folder,
        OMNI_SERVICE_ACCOUNT_KEY: "",
        SIDERO_SERVICE_ACCOUNT_KEY: "",
      },
    }).output();
    return [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes)).join("");
  };

  match(await run("ctl cluster list"), /^no clusters\n$/);
  match(await run("ctl machine list"), /^no machines/);
  // Started as `batutactl`, the command line has no first word.
  match(await run("get talosversions -o yaml"), new RegExp(`version: ${TALOS_VERSION}`));
});
