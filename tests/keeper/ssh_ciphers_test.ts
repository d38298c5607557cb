// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match } from "node:assert/strict";
import { openPrograms } from "../../soulstack/keeper/programs/programs.ts";
import { openFolder } from "../../soulstack/soul/testing.ts";
import { Ciphers } from "../../soulstack/ssh/ciphers.ts";
import { sshArguments } from "../../soulstack/ssh/destination.ts";
import { hasProgram, runProgram } from "../support/run_program.ts";

Deno.test("AES-GCM is preferred only for hosts without configured ciphers (needs ssh)", {
  ignore: !hasProgram("ssh"),
}, async () => {
  using folder = openFolder();
  await using cleanup = new AsyncDisposableStack();
  const programs = cleanup.adopt(await openPrograms(), (programs) => programs.close());
  const ciphers = new Ciphers((args) => programs.start("ssh", args));
  const config = folder.at("config");
  Deno.writeTextFileSync(
    config,
    "Host ordered\nCiphers chacha20-poly1305@openssh.com,aes256-gcm@openssh.com\n" +
      "Host fewer\nCiphers -aes128-ctr\n",
  );
  const flagsFor = (host: string, file = config) =>
    ciphers.flagsFor(sshArguments({ host }, ["-F", file]), new AbortController().signal);
  const offered = async (flags: string[]) => {
    const settings = await runProgram("ssh", ["-G", "-F", config, ...flags, "plain"]);
    return /^ciphers (.*)/m.exec(settings)?.[1]?.split(",") ?? [];
  };

  const reordered = await offered(await flagsFor("plain"));
  match(reordered.join(), /^aes256-gcm@openssh.com,/);
  deepStrictEqual(reordered.toSorted(), (await offered([])).toSorted());
  deepStrictEqual(await flagsFor("ordered"), []);
  deepStrictEqual(await flagsFor("fewer"), []);
  deepStrictEqual(await flagsFor("plain", folder.at("missing")), []);
});
