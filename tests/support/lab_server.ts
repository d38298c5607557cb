// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs a lab as a separate process, for test clients written in other languages. @module */

import { once } from "node:events";
import { findKubernetesPrograms } from "../../lab/kubernetes/real/programs.ts";
import { missingPackages } from "../../lab/node/programs.ts";
import { endChild } from "./child_process.ts";
import { BATUTA } from "./program.ts";
import { TextLineStream } from "./line_stream.ts";
import { DICTIONARY_PATH } from "../../lib/lang/zstd/testing.ts";

const ROOT = new URL("../..", import.meta.url).pathname;

/** A running lab. */
export interface LabServer extends AsyncDisposable {
  /** `http://127.0.0.1:port` of the API. */
  readonly endpoint: string;
  /** Returns the first line that the lab prints with this text; rejects after the deadline. */
  waitFor(text: string, deadlineMs: number): Promise<string>;
  /** What the server has written to its log. */
  log(): string;
}

/** Starts a lab on a port that is free. */
export async function startLab(args: readonly string[]): Promise<LabServer> {
  // A real Kubernetes starts slowly, so tests must request it explicitly.
  const defaults = ["--no-download", "--api-bind", "127.0.0.1:0"];
  if (!args.includes("--real-nodes")) defaults.push("--no-kubernetes");
  const child = new Deno.Command(BATUTA[0], {
    args: [...BATUTA.slice(1), "lab", ...defaults, ...args],
    cwd: ROOT,
    env: { NO_COLOR: "1", BATUTA_LAB_DICTIONARY: DICTIONARY_PATH },
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const lines: string[] = [];
  const errors: string[] = [];
  const logging = (async () => {
    for await (const part of child.stderr.pipeThrough(new TextDecoderStream())) errors.push(part);
  })();
  let wake = Promise.withResolvers<void>();
  const reading = (async () => {
    const text = child.stdout.pipeThrough(new TextDecoderStream());
    for await (const line of text.pipeThrough(new TextLineStream())) {
      lines.push(line);
      wake.resolve();
      wake = Promise.withResolvers();
    }
  })();
  const find = async (text: string, deadlineMs: number): Promise<string> => {
    const deadline = AbortSignal.timeout(deadlineMs);
    let isOver = false;
    const over = Promise.race([once(deadline, "abort"), Promise.all([reading, logging])])
      .then(() => isOver = true);
    while (true) {
      const line = lines.find((candidate) => candidate.includes(text));
      if (line !== undefined) return line;
      if (isOver) break;
      await Promise.race([wake.promise, over]);
    }
    throw new Error(`The lab did not say "${text}":\n${[...lines, ...errors].join("\n")}`);
  };
  const close = async (): Promise<void> => {
    await endChild(child);
    await Promise.all([reading, logging]);
  };
  try {
    const line = await find("server of the lab", 240_000);
    const endpoint = /https?:\/\/[\w.]+:\d+/.exec(line)?.[0] ?? "";
    return {
      endpoint,
      waitFor: find,
      log: () => errors.join(""),
      [Symbol.asyncDispose]: close,
    };
  } catch (error) {
    await close();
    throw error;
  }
}

/** Whether this host can run a lab with `--real-nodes`. */
export function canRunRealNodes(): boolean {
  return Deno.uid() === 0 && missingPackages().length === 0 &&
    findKubernetesPrograms() !== undefined && hasProgram("unshare", "--user", "--net", "true");
}

/** Whether a program can be run here. */
export function hasProgram(name: string, ...args: string[]): boolean {
  try {
    return new Deno.Command(name, { args, stdout: "null", stderr: "null" }).outputSync().success;
  } catch {
    return false;
  }
}
