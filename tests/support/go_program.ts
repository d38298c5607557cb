// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds the Go programs of the tests, and runs those that exchange lines of JSON. @module */

import { createHash } from "node:crypto";
import { existsSync, readdirSync } from "node:fs";
import { homedir } from "node:os";
import { basename, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { formatError } from "../../lib/base/errors.ts";

/** The timeout of a build with a cold cache, module downloads included. */
const BUILD_TIMEOUT_MS = 900_000;

const CACHE = join(Deno.env.get("XDG_CACHE_HOME") ?? join(homedir(), ".cache"), "batuta/go");

/** The path of a built program, or the reason why it could not be built. */
export type GoBuild =
  | { readonly program: string; readonly reason?: never }
  | { readonly program?: never; readonly reason: string };

/**
 * Returns the program that `build` writes to a path, and builds it only if the cache has none for
 * these inputs. All tests and checkouts share the cache, because even a link takes seconds.
 */
async function cached(
  name: string,
  inputs: readonly string[],
  build: (out: string) => Deno.CommandOptions,
): Promise<string> {
  const hash = createHash("sha256").update(JSON.stringify(inputs)).digest("hex").slice(0, 16);
  const folder = join(CACHE, `${name}-${hash}`);
  const program = join(folder, name);
  await Deno.mkdir(join(folder, "unfinished"), { recursive: true });
  using lock = await Deno.create(join(folder, "lock"));
  await lock.lock(true);
  if (existsSync(program)) return program;
  const out = join(folder, "unfinished", name);
  const signal = AbortSignal.timeout(BUILD_TIMEOUT_MS);
  const { success, stderr } = await new Deno.Command("go", { ...build(out), signal }).output();
  if (!success) throw new Error(`Cannot build ${name}: ${new TextDecoder().decode(stderr).trim()}`);
  await Deno.rename(out, program);
  return program;
}

/** The Go sources and module files of the module that contains a folder. */
function sourcesOf(folder: string): string[] {
  if (!existsSync(join(folder, "go.mod"))) return sourcesOf(join(folder, ".."));
  return readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter((file) => /\.(?:go|mod|sum)$/.test(file)).sort()
    .flatMap((file) => [file, Deno.readTextFileSync(join(folder, file))]);
}

function compile(folder: URL, name: string, command: readonly string[]): Promise<string> {
  const cwd = fileURLToPath(folder);
  return cached(name, [...command, ...sourcesOf(cwd)], (out) => ({
    args: [...command, "-buildvcs=false", "-ldflags=-s -w", "-o", out, "."],
    cwd,
  }));
}

/** Builds the Go package in `folder`, and returns the path of the program. */
export function compileGo(folder: URL, name: string, ...flags: readonly string[]): Promise<string> {
  return compile(folder, name, ["build", ...flags]);
}

/** Builds the Go tests in a folder of `go/`, and returns the path of the program that runs them. */
export function compileGoTests(name: string): Promise<string> {
  return compile(new URL(`go/${name}/`, import.meta.url), `${name}.test`, [
    "test",
    "-c",
    "-vet=off",
  ]);
}

/** Builds a published program, such as `example.com/tool@v1.2.3`, and returns its path. */
export function installGo(source: string): Promise<string> {
  return cached(basename(source).replace(/@.*/, ""), [source], (out) => ({
    args: ["install", "-buildvcs=false", "-ldflags=-s -w", source],
    env: { GOBIN: dirname(out) },
  }));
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
