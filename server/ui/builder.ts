// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Builds the web UI for a server that runs from source, unless its npm package has the built files.
 *
 * The build starts with the server, before the permission to run programs is revoked, and finishes
 * in the background. The result is cached in `dist/` until a source file changes.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { childEnvironment } from "../../lib/base/child_environment.ts";
import { CodedError, formatError } from "../../lib/base/errors.ts";
import { writeAtomicallySync } from "../../lib/base/atomic_write.ts";
import { filesIn, findOwnFiles, sourceOf, type UiFiles, type UiSource } from "./files.ts";
import { UI_SOURCES } from "./sources.ts";

/** Variables that locate caches, registries and CAs. The others may contain the state key. */
const INHERITED_VARIABLES =
  /^(?:PATH|HOME|TMPDIR|NODE_EXTRA_CA_CERTS|(?:XDG|DENO|NPM_CONFIG|SSL_CERT)_.*|\w+_PROXY)$/i;

const MAX_ERROR_CHARACTERS = 2000;

/** The built files in the npm package, as JSON. */
export const PACKAGED_UI = "dist/ui.json";

/** A command that prints the files as one line of JSON, and the cache of its result. */
export interface UiBuild {
  readonly command: readonly [program: string, ...args: string[]];
  /** Files and folders; a change in any of them invalidates the cache. */
  readonly sources: readonly string[];
  readonly cacheFile: string;
}

/** Returns the files of `folder`, those inside the executable or the package, or a build from source. */
export function openUiSource(folder?: string): UiSource {
  if (folder !== undefined) return filesIn(folder);
  const path = (name: string): string => fileURLToPath(new URL(`../../${name}`, import.meta.url));
  return findOwnFiles() ?? findPackagedFiles(path(PACKAGED_UI)) ?? startBuild({
    command: [
      Deno.execPath(),
      ...["run", "--quiet", `--config=${path("deno.json")}`, "--no-prompt"],
      ...["--allow-read", "--allow-write", "--allow-env", "--allow-run"],
      ...[path("scripts/build_ui.ts"), "--print"],
    ],
    sources: UI_SOURCES.map(path),
    cacheFile: path("dist/ui-cache"),
  });
}

function findPackagedFiles(file: string): UiSource | undefined {
  // In a checkout, the file can only be left over from an interrupted packaging.
  if (!import.meta.url.includes("/node_modules/") || !existsSync(file)) return undefined;
  const json = Deno.readTextFileSync(file);
  return sourceOf(() => JSON.parse(json));
}

/** Starts the build unless the cache is current. Requests wait for the build and report its failure. */
export function startBuild({ command, sources, cacheFile }: UiBuild): UiSource {
  const fingerprint = fingerprintOf(sources);
  const json = readCache(cacheFile, fingerprint) ?? runBuild(command).then((output) => {
    writeCache(cacheFile, `${fingerprint}${output}`);
    return output;
  });
  // The failure is reported to each request, not as an unhandled rejection.
  Promise.resolve(json).catch(() => {});
  return sourceOf(async (): Promise<UiFiles> => JSON.parse(await json));
}

/** Hashes the names, sizes and modification times of all files. */
function fingerprintOf(sources: readonly string[]): string {
  const hash = createHash("sha256");
  const add = (path: string): void => {
    const { isDirectory, size, mtime } = Deno.statSync(path);
    if (!isDirectory) return void hash.update(`${path}\0${size}\0${mtime?.getTime()}\0`);
    const names = [...Deno.readDirSync(path)].map(({ name }) => name);
    for (const name of names.sort()) if (!name.endsWith("_test.ts")) add(join(path, name));
  };
  for (const path of sources) {
    try {
      add(path);
    } catch (error) {
      // Packages leave some files out, and editors remove temporary ones.
      if (!(error instanceof Deno.errors.NotFound)) throw error;
    }
  }
  return hash.digest("hex");
}

function readCache(file: string, fingerprint: string): string | undefined {
  try {
    const text = Deno.readTextFileSync(file);
    return text.startsWith(fingerprint) ? text.slice(fingerprint.length) : undefined;
  } catch {
    return undefined;
  }
}

function writeCache(file: string, text: string): void {
  try {
    Deno.mkdirSync(dirname(file), { recursive: true });
    writeAtomicallySync([[file, text]], 0o666);
  } catch {
    // A read-only installation builds at every start.
  }
}

async function runBuild([program, ...args]: UiBuild["command"]): Promise<string> {
  let details: string;
  try {
    const child = new Deno.Command(program, {
      args,
      clearEnv: true,
      env: { ...childEnvironment(INHERITED_VARIABLES), NO_COLOR: "1", DENO_NO_UPDATE_CHECK: "1" },
      // The build stops when this pipe closes, so it does not outlive a killed server.
      stdin: "piped",
      stdout: "piped",
      stderr: "piped",
    }).spawn();
    const { success, stdout, stderr } = await child.output().finally(() => child.stdin.close());
    if (success) return new TextDecoder().decode(stdout);
    details = new TextDecoder().decode(stderr).trim().slice(0, MAX_ERROR_CHARACTERS);
  } catch (error) {
    details = formatError(error);
  }
  throw new CodedError(
    "unavailable",
    `Cannot build the web interface: ${details}. Fix the cause and restart the server`,
  );
}
