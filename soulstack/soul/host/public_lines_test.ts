// SPDX-License-Identifier: AGPL-3.0-or-later

import { doesNotMatch, match } from "node:assert/strict";
import type { JsonObject } from "@bufbuild/protobuf";
import { converge, expect, openFolder, task } from "../testing.ts";

type Folder = ReturnType<typeof openFolder>;

const SECRET = { noDiff: true };

async function diffOf(host: Folder, state: string, params: JsonObject = {}): Promise<string> {
  const [event] = await expect(
    host,
    "changed",
    [task(state, { path: host.at("f"), ...params })],
    true,
  );
  return event?.diff ?? "";
}

/** Each way leaves the secret `hush` in the world-readable file `f`. */
const LEAVES_SECRET: Readonly<Record<string, (host: Folder) => Promise<unknown>>> = {
  "an earlier release": (host) => host.sh("rm f; printf 'port=1\\nDB=hush' >f"),
  "a task that names a mode": (host) =>
    converge(
      host,
      task("line.present", { path: host.at("f"), line: "DB=hush", mode: "0644" }, SECRET),
    ),
  "a command": (host) =>
    expect(host, "changed", [task("cmd.shell", { cmd: `echo DB=hush >>${host.at("f")}` }, SECRET)]),
};

for (const [who, leave] of Object.entries(LEAVES_SECRET)) {
  Deno.test(`no diff shows a secret that ${who} has written`, async () => {
    using host = openFolder();
    const path = host.at("f");
    if (who === "an earlier release") await host.sh("touch f");
    else await converge(host, task("file.present", { path, content: "port=1\n" }));
    await leave(host);
    // Tasks without secrets that keep the line do not make it public.
    await expect(host, "ok ok", [
      task("file.present", { path }),
      task("line.present", { path, line: "port=1" }),
    ]);
    doesNotMatch((await converge(host, task("line.present", { path, line: "more" }))).diff, /hush/);
    for (
      const diff of [
        await diffOf(host, "file.present", { content: "port=2\n" }),
        await diffOf(host, "file.present", { path: host.at("copy"), src: path }),
        await diffOf(host, "line.absent", { regexp: "=" }),
        await diffOf(host, "file.absent"),
      ]
    ) {
      match(diff, /^[-+]port=1\n[-+]\(not shown: 1 line /m);
      doesNotMatch(diff, /hush/);
    }
  });
}

Deno.test("a diff shows what a person has changed in a file without secrets, but no password", async () => {
  using host = openFolder();
  const content = "port=1\n";
  // The first run after an upgrade finds the file as its task describes it.
  await host.sh("echo port=1 >f");
  await expect(host, "ok", [task("file.present", { path: host.at("f"), content })]);
  const diffAfter = (text: string, state = "file.present", params: JsonObject = { content }) => {
    Deno.writeTextFileSync(host.at("f"), text);
    return diffOf(host, state, params);
  };
  match(await diffAfter("port=9\n"), /\n-port=9\n\+port=1\n$/);
  doesNotMatch(await diffAfter('DB_PASSWORD = hush\n"apiKey": "hush"\nrequirepass hush\n'), /hush/);
  doesNotMatch(await diffAfter("hush\nport=1\nhush\n", "line.absent", { line: "port=1" }), /hush/);
  match(
    await diffAfter("-----BEGIN EC PRIVATE KEY-----\nhush\n"),
    /not shown: it has a private key/,
  );
  doesNotMatch(await diffAfter("PasswordAuthentication yes\nproxy_pass http://app;\n"), /REDACTED/);
});
