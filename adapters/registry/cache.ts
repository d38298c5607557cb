// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A pull-through cache for listed registries.
 *
 * A blob is downloaded once for all clients, which receive it while it arrives. They get its last
 * byte only after its digest has been verified.
 *
 * @module
 */

import { join } from "node:path";
import type { Clock } from "../../lib/base/clock.ts";
import { CodedError, codeOf, ifExists } from "../../lib/base/errors.ts";
import type { Logger } from "../../lib/base/log.ts";
import { blobDirectory, blobPath, listNames, writeBlob } from "./blobs.ts";
import { type CacheSpace, openCacheSpace } from "./cache_space.ts";
import { download } from "./download.ts";
import type { FileBody } from "./http.ts";
import { describeManifest, digestOf, MAX_MANIFEST_BYTES } from "./manifest.ts";
import { connectOrigins, type FetchedManifest, type Origins } from "./origin.ts";
import { DIGEST, type Repository } from "./reference.ts";
import { unlessDiskRefuses } from "../../lib/base/disk.ts";

export interface CacheOptions {
  readonly directory: string;
  /** The URLs of the registries by host. No other registry is contacted. */
  readonly origins: ReadonlyMap<string, string>;
  readonly maxBytes: number;
  readonly clock: Pick<Clock, "sleep">;
  readonly log: Logger;
  /** Aborts the requests to origins. */
  readonly signal: AbortSignal;
}

/** A running download. */
interface Arrival {
  readonly partial: string;
  size: number;
  received: number;
  outcome: "running" | "verified" | "failed";
  /** Resolves at the next change of `received` or `outcome`. */
  changed: PromiseWithResolvers<void>;
}

const MAX_REQUESTS = 256;
/** How long a request waits for the origin before a cached tag is used; below containerd's limit. */
const ORIGIN_TIMEOUT_MS = 10_000;

/** Opens the cache, and deletes the partial downloads of an earlier process. */
export async function openPullThroughCache(options: CacheOptions): Promise<PullThroughCache> {
  const { directory, maxBytes } = options;
  const [partial, kept] = [join(directory, "partial"), [
    blobDirectory(directory),
    join(directory, "tags"),
  ]];
  // The directories stay, because a full disk could not create them again.
  for (const path of [...kept, partial]) await Deno.mkdir(path, { recursive: true });
  for (const name of await listNames(partial)) {
    await Deno.remove(join(partial, name), { recursive: true }).catch(unlessDiskRefuses);
  }
  return new PullThroughCache(options, await openCacheSpace(kept, maxBytes));
}

/** Methods throw `notFound` or `permissionDenied` if the origin does not have the content. */
export class PullThroughCache {
  readonly #options: CacheOptions;
  readonly #space: CacheSpace;
  readonly #origins: Origins;
  readonly #manifests = new Map<string, Promise<FetchedManifest>>();
  readonly #downloads = new Map<string, { arrival: Arrival; done: Promise<void> }>();

  constructor(options: CacheOptions, space: CacheSpace) {
    this.#options = options;
    this.#space = space;
    this.#origins = connectOrigins((host) => ({ url: options.origins.get(host) ?? "" }));
  }

  get usedBytes(): number {
    return this.#space.usedBytes;
  }

  giveWay(bytes: number): Promise<void> {
    return this.#space.giveWay(bytes);
  }

  hasOrigin(host: string): boolean {
    return this.#options.origins.has(host);
  }

  /** A tag is looked up at the origin; its cached manifest is used if the origin is unavailable. */
  async manifest(at: Repository, wanted: string): Promise<FetchedManifest> {
    const key = `${at.host}/${at.name}:${wanted}`;
    const tagPath = join(this.#options.directory, "tags", digestOf(key).slice("sha256:".length));
    const isDigest = DIGEST.test(wanted);
    const cached = await this.#readManifest(isDigest ? wanted : await this.#readTag(tagPath));
    if (isDigest && cached !== undefined) return cached;
    let fetching = this.#manifests.get(key);
    if (fetching === undefined) {
      this.#admit();
      const signal = cached === undefined ? this.#options.signal : this.#shortSignal();
      fetching = this.#fetchManifest(at, wanted, { tagPath, signal, cached })
        .finally(() => this.#manifests.delete(key));
      this.#manifests.set(key, fetching);
    }
    try {
      return await fetching;
    } catch (error) {
      if (cached !== undefined && codeOf(error) === "unavailable") return cached;
      throw error;
    }
  }

  async blobSize(at: Repository, digest: string): Promise<number> {
    return this.#space.use(blobPath(this.#options.directory, digest)) ??
      await this.#origins.blobSize(at, digest, this.#shortSignal());
  }

  async blob(at: Repository, digest: string): Promise<FileBody> {
    const path = blobPath(this.#options.directory, digest);
    const size = this.#space.use(path);
    const file = size === undefined ? undefined : await ifExists(Deno.open(path));
    if (size !== undefined && file !== undefined) return { file, size };
    const { arrival, done } = this.#downloads.get(digest) ?? this.#startDownload(at, digest);
    while (arrival.outcome === "running" && arrival.received === 0) await arrival.changed.promise;
    const growing = await ifExists(Deno.open(arrival.partial));
    if (growing !== undefined) {
      return { file: growing, size: arrival.size, waitBeyond: (at) => waitBeyond(arrival, at) };
    }
    await done;
    return { file: await Deno.open(path), size: arrival.size };
  }

  /** Waits for the requests to origins, which end when the signal aborts. */
  async settle(): Promise<void> {
    const downloads = this.#downloads.values().map(({ done }) => done);
    await Promise.allSettled([...this.#manifests.values(), ...downloads]);
  }

  #shortSignal(): AbortSignal {
    return AbortSignal.any([this.#options.signal, AbortSignal.timeout(ORIGIN_TIMEOUT_MS)]);
  }

  #admit(): void {
    if (this.#manifests.size + this.#downloads.size < MAX_REQUESTS) return;
    const message = `The cache is already waiting for ${MAX_REQUESTS} downloads: try again later`;
    throw new CodedError("resourceExhausted", message);
  }

  async #readTag(path: string): Promise<string> {
    return this.#space.use(path) === undefined ? "" : await ifExists(Deno.readTextFile(path)) ?? "";
  }

  async #readManifest(digest: string): Promise<FetchedManifest | undefined> {
    if (!DIGEST.test(digest)) return undefined;
    const path = blobPath(this.#options.directory, digest);
    if ((this.#space.use(path) ?? Infinity) > MAX_MANIFEST_BYTES) return undefined;
    const bytes = await ifExists(Deno.readFile(path));
    return bytes && { descriptor: describeManifest(bytes), bytes };
  }

  async #fetchManifest(
    at: Repository,
    wanted: string,
    { tagPath, signal, cached }: {
      tagPath: string;
      signal: AbortSignal;
      cached: FetchedManifest | undefined;
    },
  ): Promise<FetchedManifest> {
    const { directory } = this.#options;
    const isCurrent = cached !== undefined &&
      await this.#origins.digestOfTag(at, wanted, signal) === cached.descriptor.digest;
    if (isCurrent) return cached;
    const fetched = await this.#origins.manifest(at, wanted, signal);
    const { descriptor, bytes } = fetched;
    const { digest, size } = descriptor;
    if (digest === cached?.descriptor.digest) return fetched;
    const write = () => writeBlob(directory, descriptor, [bytes]);
    await this.#space.add(blobPath(directory, digest), size, write);
    if (wanted !== digest) {
      await this.#space.add(tagPath, digest.length, () => Deno.writeTextFile(tagPath, digest));
    }
    return fetched;
  }

  #startDownload(at: Repository, digest: string) {
    this.#admit();
    const { directory: root, clock, signal, log } = this.#options;
    const arrival: Arrival = {
      partial: join(root, "partial", crypto.randomUUID()),
      size: 0,
      received: 0,
      outcome: "running",
      changed: Promise.withResolvers(),
    };
    const update = (change: Partial<Arrival>): void => {
      arrival.changed.resolve();
      Object.assign(arrival, change, { changed: Promise.withResolvers() });
    };
    const run = async (): Promise<void> => {
      try {
        const size = arrival.size = await this.#origins.blobSize(at, digest, this.#shortSignal());
        await this.#space.add(blobPath(root, digest), size, () =>
          download({
            ...{ root, clock, signal, partial: arrival.partial, expected: { digest, size } },
            request: (headers, signal) => this.#origins.blob(at, digest, headers, signal),
            onProgress: (received) => update({ received }),
          }));
        update({ outcome: "verified" });
      } catch (error) {
        await Deno.remove(arrival.partial).catch(() => {/* The next start deletes it. */});
        update({ outcome: "failed" });
        throw error;
      } finally {
        this.#downloads.delete(digest);
      }
    };
    const started = { arrival, done: run() };
    started.done.catch((error) => {
      // Before the first byte, the requests report the error themselves.
      if (arrival.received === 0 || signal.aborted) return;
      log.warn("registry cache download failed", { id: `${at.host}/${at.name}@${digest}`, error });
    });
    this.#downloads.set(digest, started);
    return started;
  }
}

async function waitBeyond(arrival: Arrival, offset: number): Promise<number> {
  for (;; await arrival.changed.promise) {
    if (arrival.outcome === "verified") return arrival.size;
    if (arrival.outcome === "failed") throw new CodedError("unavailable", "The download failed");
    const available = Math.min(arrival.received, arrival.size - 1);
    if (available > offset) return available;
  }
}
