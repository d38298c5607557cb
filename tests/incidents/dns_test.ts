// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { makeHome } from "../support/sign_in_server.ts";
import { hasProgram } from "../support/run_program.ts";
import { strictEqual } from "node:assert/strict";

const ignore = Deno.uid() !== 0 || !hasProgram("unshare");
const NEEDS = ignore ? " (needs root and unshare)" : "";

/** In its own mount namespace, the scenario resolves names from its own file, and asks no DNS server. */
const ENTER =
  `mount --bind "$0/hosts" /etc/hosts; mount --bind "$0/nsswitch.conf" /etc/nsswitch.conf
exec "$@" "$0/hosts"`;

Deno.test(
  `a lost DNS record explains why a machine does not return${NEEDS}`,
  { ignore },
  async () => {
    await using cleanup = new AsyncDisposableStack();
    const folder = await makeHome(cleanup);
    Deno.writeTextFileSync(`${folder}/hosts`, "");
    Deno.writeTextFileSync(`${folder}/nsswitch.conf`, "hosts: files\n");
    const scenario = [Deno.execPath(), "run", "-A", `${import.meta.dirname}/dns_scenario.ts`];
    const { code } = await new Deno.Command("unshare", {
      args: ["--mount", "sh", "-ec", ENTER, folder, ...scenario],
      stdin: "null",
    }).spawn().status;
    strictEqual(code, 0);
  },
);
