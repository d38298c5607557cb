// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the kernel, initramfs and command line for a network boot: in the imported bundles, or else
 * at the image factory. iPXE often lacks HTTPS, so the factory's files are downloaded and kept.
 *
 * @module
 */

import { join } from "node:path";
import { CodedError } from "../../../lib/base/errors.ts";
import { DRAFT_SUFFIX, writeAtomically } from "../../../lib/base/atomic_write.ts";
import type { Catalogue } from "../../../adapters/registry/catalogue.ts";
import { writeAll } from "../../../lib/rpc/stream/write_all.ts";

/** The kinds of boot files. */
export const BOOT_FILES = ["kernel", "initramfs", "cmdline"] as const;

export type BootFile = typeof BOOT_FILES[number];

/** Returns the local path of a file. */
export type FindBootFile = (kind: BootFile, architecture: string) => Promise<string>;

/** How to get files from the image factory. */
export interface FactoryFiles {
  readonly directory: string;
  /** The ID of the schematic to boot. */
  schematic(): Promise<string>;
  /** Requests a file by its upstream name. */
  request(schematic: string, name: string, signal: AbortSignal): Promise<Response>;
}

export interface BootFileOptions {
  readonly version: string;
  /** The schematic that the configuration names. */
  readonly schematic: string | undefined;
  readonly bundles: { readonly catalogue: Pick<Catalogue, "bootFiles"> } | undefined;
  /** Absent on a server that calls no factory. */
  readonly factory: FactoryFiles | undefined;
  readonly signal: AbortSignal;
}

/** The size limit of each kind of file. */
export const MAX_BYTES: Readonly<Record<BootFile, number>> = {
  kernel: 256 << 20,
  initramfs: 2 ** 31,
  cmdline: 8 << 10,
};

/** The factory builds an image at its first request. */
const DOWNLOAD_MS = 30 * 60_000;
/** A failure is repeated for this time, so that booting machines do not flood the factory. */
const FAILURE_MS = 10_000;

function upstreamName(kind: BootFile, architecture: string): string {
  return { kernel: "kernel-@", initramfs: "initramfs-@.xz", cmdline: "cmdline-metal-@" }[kind]
    .replace("@", architecture);
}

/** Creates the finder. `settled` resolves when no download is running. */
export function createBootFiles(
  options: BootFileOptions,
): { readonly find: FindBootFile; settled(): Promise<unknown> } {
  const { version, schematic, bundles, factory } = options;
  const downloads = new Map<string, { readonly path: Promise<string>; untilMs: number }>();
  const find: FindBootFile = (kind, architecture) => {
    const bundled = bundles?.catalogue.bootFiles(version, architecture, schematic);
    if (bundled !== undefined) return Promise.resolve(bundled[kind].path);
    if (factory === undefined) {
      const wanted = `Talos ${version} on ${architecture}`;
      const which = schematic === undefined ? wanted : `${wanted} with netboot.schematic`;
      return Promise.reject(
        new CodedError("notFound", `No imported bundle has the boot files of ${which}`),
      );
    }
    const name = upstreamName(kind, architecture);
    const known = downloads.get(name);
    if (known !== undefined && performance.now() < known.untilMs) return known.path;
    const entry = { path: download(options, factory, name, MAX_BYTES[kind]), untilMs: Infinity };
    entry.path.catch(() => entry.untilMs = performance.now() + FAILURE_MS);
    downloads.set(name, entry);
    return entry.path;
  };
  return { find, settled: () => Promise.allSettled(downloads.values().map(({ path }) => path)) };
}

async function download(
  { version, signal }: BootFileOptions,
  factory: FactoryFiles,
  name: string,
  maxBytes: number,
): Promise<string> {
  const { directory } = factory;
  // Callers see the message, and the ID of a schematic gives access to its join token.
  const schematic = await factory.schematic().catch((cause) => {
    const message = "Cannot get the schematic to boot: see the log of the server";
    throw new CodedError("unavailable", message, { cause });
  });
  const prefix = `${schematic}_${version}_`;
  const path = join(directory, prefix + name);
  await Deno.mkdir(directory, { recursive: true, mode: 0o700 });
  for (const file of await Array.fromAsync(Deno.readDir(directory))) {
    if (file.name === prefix + name) return path;
    const isDraft = file.name.includes(`_${name}.`) && file.name.endsWith(DRAFT_SUFFIX);
    const isOlder = /^[0-9a-f]{64}_/.test(file.name) && (isDraft || file.name.endsWith(`_${name}`));
    if (isOlder) await Deno.remove(join(directory, file.name));
  }
  try {
    const limited = AbortSignal.any([signal, AbortSignal.timeout(DOWNLOAD_MS)]);
    await writeAtomically(
      path,
      async (file) => await save(await factory.request(schematic, name, limited), file, maxBytes),
    );
  } catch (cause) {
    const message = `Cannot download ${name} of Talos ${version} from the image factory`;
    throw new CodedError("unavailable", message, { cause });
  }
  return path;
}

async function save(response: Response, file: Deno.FsFile, maxBytes: number): Promise<void> {
  if (!response.ok) {
    await response.body?.cancel();
    throw new Error(`status ${response.status}`);
  }
  let total = 0;
  for await (const bytes of response.body ?? []) {
    total += bytes.length;
    if (total > maxBytes) throw new Error(`the file has more than ${maxBytes} bytes`);
    await writeAll(file, bytes);
  }
}
