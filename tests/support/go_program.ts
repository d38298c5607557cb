// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds the Go programs of the tests, and runs those that exchange lines of JSON. @module */

import { basename } from "node:path";
import { fileURLToPath } from "node:url";
import { formatError } from "../../base/errors.ts";

/** The timeout of a build with a cold cache, module downloads included. */
const BUILD_TIMEOUT_MS = 900_000;

/** The path of a built program, or the reason why it could not be built. */
export type GoBuild =
  | { readonly program: string; readonly reason?: never }
  | { readonly program?: never; readonly reason: string };

/**
 * Builds the Go package in `folder`, and returns the path of the program. Tests share the program,
 * because linking takes seconds and Go skips the link when its output is up to date.
 */
export async function compileGo(
  folder: URL,
  name: string,
  ...flags: readonly string[]
): Promise<string> {
  const cwd = fileURLToPath(folder);
  await Deno.mkdir(`${cwd}.build`, { recursive: true });
  using lock = await Deno.create(`${cwd}.build/lock`);
  await lock.lock(true);
  const program = `${cwd}.build/${name}`;
  const { success, stderr } = await new Deno.Command("go", {
    args: ["build", "-buildvcs=false", "-ldflags=-s -w", ...flags, "-o", program, "."],
    cwd,
    signal: AbortSignal.timeout(BUILD_TIMEOUT_MS),
  }).output();
  if (!success) throw new Error(`Cannot build ${name}: ${new TextDecoder().decode(stderr).trim()}`);
  return program;
}

/** Builds the program in a folder of `go/`, and links `out` to it. */
export async function buildGo(name: string, out: string): Promise<void> {
  await Deno.symlink(await compileGo(new URL(`go/${name}/`, import.meta.url), basename(name)), out);
}

/** Builds the program in a folder of `go/`, or says briefly why it cannot be built. */
export async function buildGoProgram(name: string): Promise<GoBuild> {
  try {
    return { program: await compileGo(new URL(`go/${name}/`, import.meta.url), basename(name)) };
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return { reason: "Go is not installed" };
    const line = formatError(error).split("\n").at(-1) ?? "";
    return { reason: `the Go program cannot be built: ${line.slice(0, 120)}` };
  }
}

/** Sends all requests to one run of a program, and returns its replies. */
export async function askGoProgram<Answer>(
  program: string,
  questions: readonly unknown[],
): Promise<Answer[]> {
  const child = new Deno.Command(program, { stdin: "piped", stdout: "piped" }).spawn();
  const input = questions.map((question) => JSON.stringify(question) + "\n").join("");
  const writing = writeAll(child.stdin, input);
  const [{ success, stdout }] = await Promise.all([child.output(), writing]);
  if (!success) throw new Error(`${program} failed`);
  return new TextDecoder().decode(stdout).trim().split("\n").map((line) => JSON.parse(line));
}

async function writeAll(stream: WritableStream<Uint8Array>, text: string): Promise<void> {
  const writer = stream.getWriter();
  await writer.write(new TextEncoder().encode(text));
  await writer.close();
}
