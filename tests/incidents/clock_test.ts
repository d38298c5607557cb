// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** libfaketime moves the wall clock of the server process alone. @module */

import { match } from "node:assert/strict";
import { existsSync } from "node:fs";
import { makeHome } from "../support/sign_in_server.ts";
import { expectOneCause, expectRecovery, startRack } from "./rack.ts";

const LIBRARY = Deno.env.get("LIBFAKETIME") ??
  `/usr/lib/${Deno.build.arch}-linux-gnu/faketime/libfaketimeMT.so.1`;
const ignore = !existsSync(LIBRARY);
const NEEDS = ignore ? " (needs libfaketime)" : "";

for (const [offset, skew] of [["-3d", "3 days behind"], ["+2h", "2 hours ahead"]] as const) {
  Deno.test(`a server whose clock is ${skew} says so first${NEEDS}`, { ignore }, async () => {
    await using cleanup = new AsyncDisposableStack();
    const file = `${await makeHome(cleanup)}/offset`;
    const setClock = (text: string): void => {
      Deno.writeTextFileSync(`${file}.new`, `${text}\n`);
      Deno.renameSync(`${file}.new`, file);
    };
    setClock("+0");
    const rack = await startRack(cleanup, {
      env: {
        LD_PRELOAD: LIBRARY,
        FAKETIME_TIMESTAMP_FILE: file,
        FAKETIME_CACHE_DURATION: "1",
        FAKETIME_DONT_FAKE_MONOTONIC: "1",
      },
    });
    // The host comes back from a reboot with a wrong clock.
    await rack.server.end("SIGTERM");
    setClock(offset);
    await rack.server.start();
    const { causes: [cause] } = await expectOneCause(rack, "ServerClockSkew", "KubernetesAPIDown", [
      "edge",
      "prod",
    ]);
    match(cause?.reason ?? "", new RegExp(`^the server's clock is ${skew}`));
    match(cause?.remedies[0]?.description ?? "", /^Correct the clock/);
    setClock("+0");
    await expectRecovery(rack);
  });
}
