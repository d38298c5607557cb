// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The bundles inside an executable: one script for each role and worker, and the web interface.
 *
 * They are stored as an archive: the contents, an index as JSON, and the size of the index. It is
 * read from its end, so it can follow the runtime in the same file.
 *
 * @module
 */

/** The global property in which a thread of an executable holds its {@linkcode Bundles}. */
export const BUNDLES = "batutaBundles";

/** The bundle that runs every role and worker that has no bundle of its own. */
export const WHOLE_PROGRAM = "program";

export interface Bundles {
  /** Replaces `import.meta`, which a script does not have. */
  readonly meta: { readonly url: string; readonly main: true };
  /** Returns a copy of a bundle, which the caller may transfer. */
  read(name: string): Uint8Array<ArrayBuffer> | undefined;
}

/** The size of each bundle in bytes, in the order of the archive. */
type Index = readonly (readonly [name: string, size: number])[];

/** An open file on disk, or one that `deno compile` has embedded. */
export type ArchiveFile = Pick<Deno.FsFile, "seekSync" | "readSync">;

const SIZE_DIGITS = 8;

/** Returns the bundles of this thread, or `undefined` when running from source. */
export function findBundles(): Bundles | undefined {
  return Reflect.get(globalThis, BUNDLES);
}

/** Returns the parts of an archive, in order. */
export function archiveOf(bundles: Readonly<Record<string, string>>): Uint8Array[] {
  const encoder = new TextEncoder();
  const parts = Object.values(bundles).map((text) => encoder.encode(text));
  const sizes: Index = Object.keys(bundles).map((name, at) => [name, parts[at]?.length ?? 0]);
  const index = encoder.encode(JSON.stringify(sizes));
  return [...parts, index, encoder.encode(String(index.length).padStart(SIZE_DIGITS, "0"))];
}

/**
 * Reads the archive at the end of an open file. The file must stay open. `start` is the offset at
 * which the archive begins.
 */
export function openArchive(file: ArchiveFile): { start: number; read: Bundles["read"] } {
  // An embedded file inverts the sign of an offset from its end, so only 0 works in both kinds.
  const end = file.seekSync(0, Deno.SeekMode.End);
  const readAt = (fromEnd: number, size: number): Uint8Array<ArrayBuffer> => {
    if (fromEnd > end) throw new Error("the file is truncated");
    const bytes = new Uint8Array(size);
    file.seekSync(end - fromEnd, Deno.SeekMode.Start);
    for (let at = 0; at < size;) {
      const count = file.readSync(bytes.subarray(at));
      if (!count) throw new Error("the file is truncated");
      at += count;
    }
    return bytes;
  };
  const decoder = new TextDecoder();
  const digits = decoder.decode(readAt(SIZE_DIGITS, SIZE_DIGITS));
  if (!/^\d+$/.test(digits)) throw new Error("the file does not end with the index of its bundles");
  let fromEnd = SIZE_DIGITS + Number(digits);
  const index: Index = JSON.parse(decoder.decode(readAt(fromEnd, Number(digits))));
  const places = new Map(
    index.toReversed().map(([name, size]) => [name, [fromEnd += size, size] as const]),
  );
  return {
    start: end - fromEnd,
    read(name) {
      const place = places.get(name);
      return place && readAt(...place);
    },
  };
}

/**
 * Runs a bundle in this thread, and frees `code`. Workers get this function as source text, so it
 * must refer to nothing else in this module.
 *
 * Unlike `import()`, the runtime's loader of CommonJS needs no file, and keeps a single copy of the
 * source. Unlike `eval`, it caches the compiled code, with one entry for each name.
 */
export function runBundle(name: string, code: Uint8Array<ArrayBuffer>): Promise<void> {
  const source = new TextDecoder().decode(code);
  code.buffer.transfer(0);
  const { core } = Reflect.get(Deno, Reflect.get(Deno, "internal"));
  const [running, failure] = core.evalContext(source, `file:///batuta/${name}.js`);
  return failure ? Promise.reject(failure.thrown) : running;
}
