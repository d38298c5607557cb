// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, rejects, strictEqual } from "node:assert/strict";
import { beginTestRun } from "./test_leftovers.ts";

const isLinux = Deno.build.os === "linux";

Deno.test({
  name: `beginTestRun() ends processes and removes files of its run${isLinux ? "" : " (skipped)"}`,
  ignore: !isLinux,
  fn: async () => {
    const lines: string[] = [];
    // In the middle of its start a process shows no environment: it tells when that is over.
    const wait = async (env: Readonly<Record<string, string>>): Promise<Deno.ChildProcess> => {
      const args = ["-c", "echo > $TMPDIR/left; exec >&-; read never"];
      const child = new Deno.Command("sh", { args, env, stdin: "piped", stdout: "piped" }).spawn();
      await child.stdout.pipeTo(new WritableStream());
      return child;
    };
    const folders: string[] = [];
    const others = await beginTestRun(() => {});
    const other = await wait(others.env);
    let left: Deno.ChildProcess;
    {
      await using run = await beginTestRun((line) => lines.push(line));
      folders.push(run.env.TMPDIR ?? "");
      left = await wait(run.env);
    }
    strictEqual((await left.status).signal, "SIGKILL");
    strictEqual(lines.length, 1);
    match(lines[0] ?? "", /process \d+, /);
    for (const folder of folders) await rejects(Deno.stat(folder), Deno.errors.NotFound);
    // Another run is none of its business.
    other.kill("SIGTERM");
    strictEqual((await other.status).signal, "SIGTERM");
    await Promise.all([left.stdin.close(), other.stdin.close()]);
    await others[Symbol.asyncDispose]();
  },
});
