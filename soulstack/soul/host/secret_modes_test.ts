// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, strictEqual } from "node:assert/strict";
import type { JsonObject } from "@bufbuild/protobuf";
import { converge, expect, openFolder, task } from "../testing.ts";
import { findOnDisk } from "./disk.ts";

const SECRET = { noDiff: true };

/** Each module that writes its parameters into the file `f.list` of a folder. */
const WRITERS: Readonly<Record<string, (folder: string, mode?: string) => JsonObject>> = {
  "file.present": (at, mode) => ({ path: `${at}/f.list`, content: "key", ...mode && { mode } }),
  "line.present": (at, mode) => ({
    path: `${at}/f.list`,
    line: "key",
    create: true,
    ...mode && { mode },
  }),
  "block.present": (at, mode) => ({
    path: `${at}/f.list`,
    block: "key",
    create: true,
    ...mode && { mode },
  }),
  "directory.present": (at, mode) => ({
    path: at,
    files: { "f.list": btoa("key") },
    ...mode && { file_mode: mode },
  }),
  "repo.present": (at, mode) => ({
    name: "f",
    dest: `${at}/f.list`,
    uri: "https://me:key@example.org",
    suite: "a",
    ...mode && { mode },
  }),
};

for (const [state, paramsOf] of Object.entries(WRITERS)) {
  Deno.test(`core.${state} leaves no secret readable, unless the task names a mode`, async () => {
    using host = openFolder("apt");
    await host.sh(
      "mkdir new named old group; touch old/f.list group/f.list; chmod 640 group/f.list",
    );
    const write = (name: string, mode?: string) =>
      converge(host, task(state, paramsOf(host.at(name), mode), SECRET));
    const modeOf = (name: string) => findOnDisk(host.at(`${name}/f.list`))?.mode;
    for (const event of [await write("new"), await write("named", "0644"), await write("group")]) {
      deepStrictEqual(event.warnings, []);
    }
    const { changes, warnings } = await write("old");
    match(changes.join(), /f\.list: content, mode 0644 to 0600$/);
    match(warnings.join(), /only the user \d+ can read it: if a service/);
    deepStrictEqual(["new", "named", "group", "old"].map(modeOf), [0o600, 0o644, 0o640, 0o600]);
    // A file that an earlier release or a person has left readable is drift.
    match((await write("named")).changes.join(), /f\.list: mode 0644 to 0600$/);
  });
}

Deno.test(
  "a group that a file was given can still read its secret",
  { ignore: Deno.uid() !== 0 },
  async () => {
    using host = openFolder();
    await host.sh("touch f; chgrp 7 f");
    await converge(host, task("line.present", { path: host.at("f"), line: "key" }, SECRET));
    strictEqual(await host.sh("stat -c %a f"), "640");
  },
);

Deno.test("the copy of a private file narrows an existing file, unless the task names a mode", async () => {
  using host = openFolder();
  await host.sh("echo key >key; echo text >text; chmod 600 key; touch old named public");
  const copy = (src: string, path: string, more = {}) =>
    converge(host, task("file.present", { src: host.at(src), path: host.at(path), ...more }));
  match((await copy("key", "old")).warnings.join(), /only the user \d+ can read it/);
  await copy("key", "named", { mode: "0644" });
  await copy("text", "public");
  deepStrictEqual(
    ["old", "named", "public"].map((name) => findOnDisk(host.at(name))?.mode),
    [0o600, 0o644, 0o644],
  );
});

Deno.test("a task that adds nothing to a file leaves its mode", async () => {
  using host = openFolder();
  await host.sh("echo key >f");
  await expect(host, "ok changed", [
    task("file.present", { path: host.at("f") }, SECRET),
    task("line.absent", { path: host.at("f"), line: "key" }, SECRET),
  ]);
  strictEqual(findOnDisk(host.at("f"))?.mode, 0o644);
});

Deno.test("the dry run of a task with no_log announces a narrower mode, without the path", async () => {
  using host = openFolder();
  await host.sh("touch hush");
  const [event] = await expect(host, "changed", [
    task("line.present", { path: host.at("hush"), line: "key" }, { noLog: true }),
  ], true);
  match(event?.warnings.join() ?? "", /other users can no longer read/);
  doesNotMatch(JSON.stringify([event?.warnings, event?.changes]), /hush/);
});

Deno.test("a secret does not make a file private that every user needs", async () => {
  using host = openFolder();
  const [event] = await expect(host, "failed", [
    task("line.present", { path: "/etc/passwd", line: "key" }, SECRET),
  ], true);
  strictEqual(event?.error?.code, "line.secret_readable");
});
