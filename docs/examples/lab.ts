// SPDX-License-Identifier: MPL-2.0
//
// This Source Code Form is subject to the terms of the Mozilla Public
// License, v. 2.0. If a copy of the MPL was not distributed with this
// file, You can obtain one at https://mozilla.org/MPL/2.0/.

/** Starts a lab for a test. Copy this file beside your tests; it needs only Deno. @module */

import { createInterface } from "node:readline";
import { Readable } from "node:stream";

/** A running lab. Disposing of it stops the lab and discards its state. */
export interface Lab extends AsyncDisposable {
  /** The URL of the server's API. */
  readonly endpoint: string;
  /** Runs `batuta ctl` against the lab and returns its output. Throws if the command fails. */
  ctl(...args: string[]): Promise<string>;
}

/**
 * Starts `batuta lab` on free ports, and waits until its cluster runs, or with `--no-cluster` until
 * its machines have joined.
 */
export async function startLab(
  options: readonly string[] = [],
  [program, ...prefix]: readonly [string, ...string[]] = ["batuta"],
): Promise<Lab> {
  const isolated = ["--api-bind=127.0.0.1:0", "--no-download", "--no-kubernetes"];
  const lab = new Deno.Command(program, {
    args: [...prefix, "lab", ...isolated, ...options],
    stdin: "null",
    stdout: "piped",
  }).spawn();
  const output = Readable.from(lab.stdout);
  const lines: string[] = [];
  const reader = createInterface({ input: output });
  const ended = new Promise<void>((resolve) => reader.once("close", resolve));
  const started = new Promise<boolean>((resolve) => {
    reader.on("line", (line) => {
      lines.push(line);
      if (line.startsWith("Ctrl-C ends the lab")) resolve(true);
    });
    ended.then(() => resolve(false));
  });
  const deadline = setTimeout(() => lab.kill(), 300_000);
  const isUp = await started;
  clearTimeout(deadline);
  if (!isUp) {
    const { code } = await lab.status;
    throw new Error(`The lab did not start (exit code ${code}):\n${lines.join("\n")}`);
  }
  const endpoint = /server of the lab: (\S+),/.exec(lines.join("\n"))?.[1] ?? "";
  return {
    endpoint,
    async ctl(...args) {
      const { success, stdout, stderr } = await new Deno.Command(program, {
        args: [...prefix, "ctl", "--endpoint", endpoint, ...args],
        env: { NO_COLOR: "1" },
        signal: AbortSignal.timeout(600_000),
      }).output();
      const [text = "", errors] = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes));
      if (!success) throw new Error(`batuta ctl ${args.join(" ")} failed:\n${text}${errors}`);
      return text;
    },
    async [Symbol.asyncDispose]() {
      if (!output.readableEnded) lab.kill();
      await Promise.all([lab.status, ended]);
    },
  };
}
