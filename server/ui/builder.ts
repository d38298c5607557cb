// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Has the interface built for a server that runs from its sources, when a browser first asks for it.
 *
 * By then the server may start no program any more. So a shell is started before it gives that up,
 * which runs one fixed command for each line that it reads, and ends with the server's end of the pipe.
 *
 * @module
 */

import { fileURLToPath } from "node:url";
import { CodedError } from "../../base/errors.ts";
import { filesIn, findOwnFiles, sourceOf, type UiFiles, type UiSource } from "./files.ts";

const END = "\nend of build\n";
const LOOP = `while read -r _; do "$@" </dev/null 2>&1; printf '${END}'; done`;

/** What finds caches and registries. The rest of the environment may hold the key of the state. */
const PASSED_ON = /^(?:PATH|HOME|TMPDIR|(?:XDG|DENO|NPM_CONFIG|SSL_CERT)_.*|\w+_PROXY)$/i;

/** A failure is remembered for so long: strangers must not keep a build running. */
const RETRY_AFTER_MS = 15_000;

/** The files for this form of the program, or those of a folder. It needs the permission to run. */
export function openUiSource(folder?: string): UiSource {
  if (folder !== undefined) return filesIn(folder);
  const path = (name: string) => fileURLToPath(new URL(`../../${name}`, import.meta.url));
  return findOwnFiles() ?? sourceOf(
    startBuilder([
      ...[Deno.execPath(), "run", "--quiet", `--config=${path("deno.json")}`, "--no-prompt"],
      ...["--allow-read", "--allow-write", "--allow-env", "--allow-run"],
      ...[path("scripts/build_ui.ts"), "--print"],
    ]).build,
  );
}

/** Holds a command ready that prints the files as one line of JSON. */
export function startBuilder(
  command: readonly string[],
  retryAfterMs = RETRY_AFTER_MS,
): AsyncDisposable & { build(): Promise<UiFiles> } {
  const passed = Object.entries(Deno.env.toObject()).filter(([name]) => PASSED_ON.test(name));
  let child: Deno.ChildProcess | undefined;
  let failure = "";
  let failedMs = -Infinity;
  try {
    child = new Deno.Command("/bin/sh", {
      args: ["-c", LOOP, "batuta-ui", ...command],
      clearEnv: true,
      env: { ...Object.fromEntries(passed), NO_COLOR: "1", DENO_NO_UPDATE_CHECK: "1" },
      stdin: "piped",
      stdout: "piped",
      stderr: "null",
    }).spawn();
    child.unref();
  } catch (error) {
    failure = String(error);
  }
  const close = async (): Promise<void> => {
    const ending = child;
    child = undefined;
    ending?.ref();
    await Promise.allSettled([ending?.stdin.close(), ending?.stdout.cancel(), ending?.status]);
  };
  return {
    [Symbol.asyncDispose]: close,
    async build() {
      if (child !== undefined && performance.now() - failedMs >= retryAfterMs) {
        const output = await runOnce(child);
        const json = output.split("\n").find((line) => line.startsWith('{"'));
        if (json !== undefined) return await close().then(() => JSON.parse(json));
        [failure, failedMs] = [output.trim().slice(0, 2000), performance.now()];
      }
      throw new CodedError("unavailable", `Cannot build the web interface: ${failure}`);
    },
  };
}

async function runOnce(child: Deno.ChildProcess): Promise<string> {
  const writer = child.stdin.getWriter();
  const decoder = new TextDecoder();
  let output = "";
  child.ref();
  try {
    await writer.write(Uint8Array.of(10));
    for await (const bytes of child.stdout.values({ preventCancel: true })) {
      output += decoder.decode(bytes, { stream: true });
      if (output.endsWith(END)) return output.slice(0, -END.length);
    }
  } catch {
    // The pipe is broken, which is told below.
  } finally {
    writer.releaseLock();
    child.unref();
  }
  return "its builder has been ended; start the server again";
}
