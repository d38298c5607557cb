// SPDX-License-Identifier: AGPL-3.0-or-later

/** The drill of `dns_test.ts`. Its argument is the file that it sees as /etc/hosts. @module */

import { match, ok } from "node:assert/strict";
import { expectOneCause, expectRecovery, powerCycle, startRack } from "./rack.ts";

const NAME = "batuta.test";

async function runDrill(hosts: string): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const publish = (names: string): void =>
    Deno.writeTextFileSync(hosts, `127.0.0.1 localhost ${names}\n`);
  const byName = (text: string): string => text.replace("grpc://127.0.0.1", `grpc://${NAME}`);
  publish(NAME);
  ok(Deno.readTextFileSync("/etc/hosts").includes(NAME), "the scenario has its own /etc/hosts");
  const rack = await startRack(cleanup, {
    prepare: async (directory) => {
      const path = `${directory}/batuta.yaml`;
      await Deno.writeTextFile(path, byName(Deno.readTextFileSync(path)));
    },
    machine: ({ kernelArgs }) => ({ kernelArgs: byName(kernelArgs) }),
  });
  publish("");
  await powerCycle(rack.worker);
  // The restart must not make the server forget that the name has existed.
  await rack.server.end("SIGTERM");
  await rack.server.start();
  const { causes: [cause] } = await expectOneCause(
    rack,
    "ServerNameNotResolved",
    "MachineDisconnected",
    ["prod"],
  );
  match(cause?.reason ?? "", /batuta\.test no longer resolves/);
  match(cause?.remedies[0]?.description ?? "", /^Restore the DNS record/);
  publish(NAME);
  await expectRecovery(rack);
}

if (import.meta.main) await runDrill(Deno.args[0] ?? "");
