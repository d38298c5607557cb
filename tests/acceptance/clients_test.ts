// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { createClient } from "./clients.ts";

const LINK = "https://batuta.example.org:8443/auth/?confirm=abc";

Deno.test("the login link of a client is shown once, while the client waits for it", async () => {
  const folder = await Deno.makeTempDir();
  const [shown, { log }] = [[] as string[], console];
  console.log = (line: string): void => {
    shown.push(line);
    Deno.mkdirSync(`${folder}/confirmed`);
  };
  try {
    const script = `echo "Attempting to open URL: ${LINK}" >&2
      until [ -e "$0/confirmed" ]; do sleep 0.1; done
      echo "Please visit this page to authenticate: ${LINK}" >&2; echo members`;
    const client = createClient(
      "talosctl",
      ["sh", "-c", script],
      () => AbortSignal.timeout(60_000),
    );
    strictEqual(await client([folder]), "members\n");
    deepStrictEqual(shown, [`talosctl waits for a login. Open ${LINK}`]);
  } finally {
    console.log = log;
    await Deno.remove(folder, { recursive: true });
  }
});
