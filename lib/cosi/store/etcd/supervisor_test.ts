// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import type { Clock } from "../../../base/clock.ts";
import { formatError } from "../../../base/errors.ts";
import { createLogger } from "../../../base/log.ts";
import { writeProgram } from "../../../base/write_program.ts";
import { draft, KIND } from "../../state/conformance.ts";
import { openState } from "../../state/core.ts";
import { createEtcdClient } from "./client.ts";
import { openEtcdStore } from "./store.ts";
import { levelOfLine, startDelayMs, superviseEtcd } from "./supervisor.ts";

const ignore = (await new Deno.Command("sh", { args: ["-c", "command -v etcd"], stdout: "null" })
  .output()).code !== 0;

/** An etcd wrapper that writes its PID to a file, and fails to start if a marker file exists. */
const PROGRAM = `#!/bin/sh
if [ -e "$0.broken" ]; then echo "no luck" >&2; exit 3; fi
echo $$ > "$0.pid"
exec etcd "$@"
`;

async function withProgram(
  run: (paths: { binary: string; dataDirectory: string }) => Promise<void>,
): Promise<void> {
  const directory = await Deno.makeTempDir();
  try {
    const binary = `${directory}/program`;
    writeProgram(binary, PROGRAM);
    await run({ binary, dataDirectory: `${directory}/data` });
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

function kill(binary: string): void {
  Deno.kill(Number(Deno.readTextFileSync(`${binary}.pid`)), "SIGKILL");
}

Deno.test("startDelayMs() waits longer each time and gives up", () => {
  const delays = [1, 2, 3, 4, 5, 6].map((attempt) => startDelayMs(attempt, () => 0));
  deepStrictEqual(delays, [0, 500, 1_000, 2_000, 4_000, undefined]);
});

Deno.test("levelOfLine() treats output that is not a JSON log as a warning", () => {
  strictEqual(levelOfLine('{"level":"info","msg":"x"}'), "debug");
  strictEqual(levelOfLine('{"level":"warn","msg":"x"}'), "warn");
  strictEqual(levelOfLine('{"level":"fatal","msg":"x"}'), "error");
  strictEqual(levelOfLine("panic: runtime error"), "warn");
});

Deno.test({
  name: "superviseEtcd() restarts etcd, and the state stays usable",
  ignore,
  fn: () =>
    withProgram(async (paths) => {
      const lines: string[] = [];
      const failed: unknown[] = [];
      const etcd = await superviseEtcd({
        ...paths,
        log: createLogger({ write: (line) => lines.push(line) }),
        onFailure: (error) => failed.push(error),
      });
      const open = async () =>
        await openState({
          store: await openEtcdStore({
            endpoints: [etcd.endpoint],
            identity: "one",
            isAlone: true,
            leaseTtlSeconds: 600,
            onLost: (error) => failed.push(error),
          }),
        });
      const state = await open();
      for (const id of ["a", "b"]) {
        kill(paths.binary);
        await state.create(draft(id));
      }
      // With `isAlone`, a store does not wait for the previous lease to expire.
      const second = await open();
      strictEqual((await second.list(KIND)).length, 2);
      await second.close();
      await state.close();
      await etcd.close();
      deepStrictEqual(failed, []);
      ok(lines.some((line) => /Killed","msg":"etcd exited"/.test(line)), lines.join(""));
      const client = createEtcdClient({ endpoints: [etcd.endpoint] });
      strictEqual(await client.range({ key: Uint8Array.of(0) }).catch(() => "gone"), "gone");
      client.close();
    }),
});

Deno.test({
  name: "superviseEtcd() gives up when etcd no longer starts, and reports its output",
  ignore,
  fn: () =>
    withProgram(async (paths) => {
      const failed = Promise.withResolvers<unknown>();
      const waits: number[] = [];
      const clock: Clock = {
        nowMs: () => 0,
        sleep: (ms) => Promise.resolve(void waits.push(ms)),
      };
      const lines: string[] = [];
      const etcd = await superviseEtcd({
        ...paths,
        clock,
        log: createLogger({ write: (line) => lines.push(line) }),
        onFailure: failed.resolve,
      });
      await Deno.writeTextFile(`${paths.binary}.broken`, "");
      kill(paths.binary);
      match(formatError(await failed.promise), /Cannot keep etcd running: 5 restarts in a row/);
      strictEqual(waits.length, 5);
      strictEqual(
        lines.filter((line) => /"reason":"no luck","msg":"etcd output"/.test(line)).length,
        5,
      );
      await etcd.close();
    }),
});
