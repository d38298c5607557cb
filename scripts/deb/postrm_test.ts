// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match } from "node:assert/strict";
import { readdirSync } from "node:fs";
import { dirname } from "node:path";

Deno.test("a purge keeps every backup and key, and moves the state out of the way", async () => {
  const root = Deno.makeTempDirSync();
  using cleanup = new DisposableStack();
  cleanup.defer(() => Deno.removeSync(root, { recursive: true }));
  const kept = [
    "etc/batuta/recovery.key",
    "etc/batuta/state-key",
    "var/lib/batuta/backups/u/a.snapshot",
    "var/lib/batuta/other-folder/u/a.snapshot",
    "var/lib/batuta/state.sqlite.format-8-revision-1/state.sqlite",
  ];
  const data = ["state.sqlite", "state.sqlite-wal", "machines.sqlite", "cache/a"];
  for (
    const file of [
      ...kept,
      "etc/batuta/batuta.yaml",
      ...data.map((name) => `var/lib/batuta/${name}`),
    ]
  ) {
    Deno.mkdirSync(dirname(`${root}/${file}`), { recursive: true });
    Deno.writeTextFileSync(`${root}/${file}`, "");
  }
  const script = Deno.readTextFileSync(new URL("postrm", import.meta.url))
    .replace(/\/(?:var\/lib|etc|run)\//g, `${root}$&`).replace("deluser", "false");
  const { stdout } = await new Deno.Command("sh", { args: ["-c", script, "postrm", "purge"] })
    .output();
  match(new TextDecoder().decode(stdout), /Kept backups and keys in .*\/etc\/batuta;/);
  const left = readdirSync(root, { recursive: true, encoding: "utf8" })
    .filter((file) => Deno.statSync(`${root}/${file}`).isFile);
  const moved = ["batuta.yaml", "state.sqlite", "state.sqlite-wal"];
  deepStrictEqual(
    left.map((file) => file.replace(/purged-\w+/, "purged")).sort(),
    [...kept, ...moved.map((name) => `var/lib/batuta/purged/${name}`)].sort(),
  );
});
