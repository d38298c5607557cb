// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, notStrictEqual } from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { expandTarget } from "./run_tests.ts";

Deno.test("expandTarget() finds the tests of a folder, and leaves all else as it is", () => {
  const files = ["rpc/a.ts", "rpc/a_test.ts", "rpc/b/c_test.ts", "rpcs/d_test.ts"];
  for (const target of ["rpc", "rpc/", "./rpc"]) {
    deepStrictEqual(expandTarget(target, files), ["rpc/a_test.ts", "rpc/b/c_test.ts"]);
  }
  for (const target of ["rpc/a_test.ts", "./rpc/a_test.ts"]) {
    deepStrictEqual(expandTarget(target, files), ["rpc/a_test.ts"]);
  }
  deepStrictEqual(expandTarget("/elsewhere/e_test.ts", files), ["/elsewhere/e_test.ts"]);
});

/** Runs the script on one test module and returns its exit code and last line. */
async function runOn(module: string): Promise<{ code: number; lastLine: string }> {
  const folder = await Deno.makeTempDir();
  try {
    await Deno.writeTextFile(`${folder}/seeded_test.ts`, module);
    const { code, stdout } = await new Deno.Command(Deno.execPath(), {
      args: [
        "run",
        "-A",
        fileURLToPath(new URL("run_tests.ts", import.meta.url)),
        `${folder}/seeded_test.ts`,
      ],
      stderr: "null",
    }).output();
    return { code, lastLine: new TextDecoder().decode(stdout).trimEnd().split("\n").at(-1) ?? "" };
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

Deno.test("run_tests.ts ends with the plain line and 0 when all tests pass", async () => {
  const { code, lastLine } = await runOn(
    'Deno.test("a", () => {});Deno.test.ignore("b", () => {});',
  );
  deepStrictEqual({ code, lastLine }, { code: 0, lastLine: "1 passed, 0 failed" });
});

const BROKEN: Readonly<Record<string, string>> = {
  "a failing test": 'Deno.test("a", () => { throw new Error("x"); });',
  "a module that does not load": 'throw new Error("x");',
  "a module without tests": "export {};",
  "a leaked timer": 'Deno.test("a", () => { setTimeout(() => {}, 60_000); });',
};

for (const [what, module] of Object.entries(BROKEN)) {
  Deno.test(`run_tests.ts fails on ${what}`, async () => {
    const { code, lastLine } = await runOn(module);
    notStrictEqual(code, 0);
    match(lastLine, /^0 passed, 1 failed$/);
  });
}

Deno.test("run_tests.ts prints its totals if an interrupt cuts a report short", async () => {
  const { code, lastLine } = await runOn(`
    Deno.test("a", async () => {
      Deno.writeTextFileSync(Deno.env.get("TMPDIR") + "/report.xml", "<testsuites><testcase na");
      Deno.kill(Deno.ppid, "SIGTERM");
      await new Promise((resolve) => setTimeout(resolve, 600_000));
    });`);
  notStrictEqual(code, 0);
  match(lastLine, /^0 passed, 1 failed$/);
});

const REFUSED: Readonly<Record<string, RegExp>> = {
  "--shard=full-1": /A shard must judge its skipped tests/,
  "--shard=full-1 --filter=a": /A shard selects its own tests: leave out --filter=a/,
  "BATUTA_SEED=7 --search": /--search draws its own seed/,
};

for (const [line, message] of Object.entries(REFUSED)) {
  Deno.test(`run_tests.ts refuses ${line}`, async () => {
    const command = [
      "run",
      "-A",
      fileURLToPath(new URL("run_tests.ts", import.meta.url)),
      "--list",
    ];
    const words = line.split(" ");
    const { code, stderr } = await new Deno.Command("env", {
      args: [
        ...[
          "-u",
          "BATUTA_SEED",
          "-u",
          "BATUTA_SEEDS",
          "-u",
          "BATUTA_CHANGES",
          "-u",
          "BATUTA_STEPS",
        ],
        ...words.filter((word) => !word.startsWith("-")),
        ...[Deno.execPath(), ...command, ...words.filter((word) => word.startsWith("-"))],
      ],
    }).output();
    notStrictEqual(code, 0);
    match(new TextDecoder().decode(stderr), message);
  });
}
