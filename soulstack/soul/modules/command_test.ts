// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, rejects, strictEqual } from "node:assert/strict";
import { Verdict } from "../../../proto/gen/soul/keeper_pb.ts";
import { describeExit } from "../host/host.ts";
import { runProgram } from "../host/programs.ts";
import { converge, expect, openFolder, refuse, task } from "../testing.ts";

Deno.test("core.exec passes arguments and stdin unchanged, and does not leak the agent's environment", async () => {
  using host = openFolder();
  const [words, input, variables, ended] = await expect(host, "changed changed changed changed", [
    task("exec.run", { cmd: "printf", args: ["%s|", "$(id) *", 5, ""] }),
    task("exec.run", { cmd: "cat", stdin: "x".repeat(300_000) }),
    task("exec.run", { cmd: "env", env: { PORT: 80, HOME: "/" } }),
    task("cmd.shell", { cmd: "echo no >&2; exit 3", stdin: "x".repeat(300_000) }),
  ]);
  strictEqual(words?.registerData?.stdout, "$(id) *|5||");
  strictEqual(input?.registerData?.stdout, "x".repeat(65_536));
  match(String(input?.warnings), /64 KiB/);
  deepStrictEqual(String(variables?.registerData?.stdout).match(/^\w+/gm)?.sort(), [
    "HOME",
    "LC_ALL",
    "PATH",
    "PORT",
  ]);
  deepStrictEqual([ended?.registerData?.exit_code, ended?.registerData?.stderr], [3, "no\n"]);
  await refuse(host, task("exec.run", { cmd: "ls -l" }), /arguments in "args"/, "unknown");
});

Deno.test("creates, unless and onlyif each make a command run only once", async () => {
  using host = openFolder();
  const cwd = host.at("");
  await converge(
    host,
    task("exec.run", { cmd: "touch", args: ["a"], cwd, creates: host.at("a") }),
    "unknown",
  );
  await converge(host, task("cmd.shell", { cmd: "touch b", cwd, unless: "test -e b" }), "unknown");
  await converge(host, task("cmd.shell", { cmd: "rm b", cwd, onlyif: "test -e b" }), "unknown");
  await expect(
    host,
    "ok",
    [task("cmd.shell", { cmd: "touch c", cwd, creates: host.at("a") }, {
      changedVerdict: Verdict.ALWAYS,
    })],
    true,
  );
});

Deno.test("a background process outlives its task and can still write its output", async () => {
  using host = openFolder();
  await host.sh("mkfifo go done");
  const writer = "read line <go; head -c 300000 /dev/zero && echo late >&2; echo $? >done";
  const [event] = await expect(host, "changed", [
    task("cmd.shell", { cmd: `echo early; nohup sh -c '${writer}' &`, cwd: host.at("") }),
  ]);
  strictEqual(event?.registerData?.stdout, "early\n");
  strictEqual(await host.sh("echo >go; timeout 120 cat done"), "0");
  // The readers of its output end with it.
  await host.sh(`timeout 120 sh -c 'while pgrep -x -P ${Deno.pid} cat; do sleep 0.1; done'`);
});

Deno.test("the true end of a long output is reported", async () => {
  using host = openFolder();
  const [lines, line, killed] = await expect(host, "changed changed changed", [
    task("cmd.shell", { cmd: "seq 100000 >&2; echo table is locked >&2; exit 7" }),
    task("cmd.shell", { cmd: "head -c 100000 /dev/zero | tr '\\0' x; echo end; exit 7" }),
    task("cmd.shell", { cmd: "kill -9 $$" }),
  ]);
  match(String(lines?.registerData?.stderr_tail), /^\d{5}\n[^]*\n100000\ntable is locked\n$/);
  match(String(line?.registerData?.stdout_tail), /^x+end\n$/);
  strictEqual(killed?.registerData?.exit_code, 137);
  const exit = await runProgram(["sh", "-c", "seq 100000; exit 1"], { outputBytes: 100 });
  match(describeExit("sh", exit), /\n100000$/);
  const both = await runProgram(["sh", "-c", "echo old option >&2; echo step failed; exit 1"]);
  match(describeExit("sh", both), /stdout: step failed\nstderr: old option$/);
});

Deno.test("a program that is stopped keeps the end of both streams", async () => {
  using host = openFolder();
  const stop = new AbortController();
  await host.sh("mkfifo began");
  const script = "echo out; echo waiting >&2; echo >began; sleep 1000";
  const running = runProgram(["sh", "-c", script], { cwd: host.at(""), signal: stop.signal });
  await host.sh("cat began");
  stop.abort();
  await rejects(running, { tails: { stdout: "out\n", stderr: "waiting\n" } });
});

Deno.test("with dry_run_guards, a dry run runs the guards but not the command", async () => {
  using host = openFolder();
  const params = { cmd: "touch a", cwd: host.at(""), unless: "test -e a", dry_run_guards: true };
  const guarded = task("cmd.shell", params);
  await expect(host, "changed unknown", [guarded, guarded], true);
  await expect(host, "changed ok", [guarded, guarded]);
  await expect(host, "ok ok", [guarded, guarded], true);
});

Deno.test("a read-only command runs in a dry run, and its failure counts unless a change precedes it", async () => {
  using host = openFolder();
  const read = task("exec.run", { cmd: "cat", args: [host.at("v")], read_only: true });
  const write = task("file.present", { path: host.at("v"), content: "10.11" });
  const [missing] = await expect(host, "ok", [read], true);
  strictEqual(missing?.registerData?.exit_code, 1);
  await expect(host, "changed unknown", [write, read], true);
  await expect(host, "changed ok", [write, read]);
  const [, found] = await expect(
    host,
    "unknown ok",
    [task("cmd.shell", { cmd: "id" }), read],
    true,
  );
  strictEqual(found?.registerData?.stdout, "10.11");
});
