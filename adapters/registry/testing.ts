// SPDX-License-Identifier: AGPL-3.0-or-later

/** A registry for tests, with bearer tokens, redirected blobs and injectable faults. @module */

import { join } from "node:path";
import { writeArchive } from "./archive.ts";
import { collectImage } from "./collect.ts";
import { BUNDLE_FORMAT, type Description } from "./description.ts";
import type { Transfer } from "./download.ts";
import { type Descriptor, digestOf, OCI_INDEX } from "./manifest.ts";
import { connectOrigins } from "./origin.ts";
import { parseReference } from "./reference.ts";

/** Retries without pauses. */
export const HURRIED: Transfer = {
  clock: { sleep: () => Promise.resolve() },
  signal: new AbortController().signal,
};

type Bytes = Uint8Array<ArrayBuffer>;

/** A running registry, and the separate host that stores its blobs. */
export interface TestOrigin extends AsyncDisposable {
  readonly url: string;
  /** The requests to the storage host, as `METHOD DIGEST RANGE`. */
  readonly downloads: string[];
  /** Whether the storage host has ever received credentials. */
  readonly hasLeaked: boolean;
  /** The methods of the authorized requests for manifests. */
  readonly manifestRequests: string[];
  isDown: boolean;
  /** Answers HEAD for a blob with 401, as ECR Public does. */
  refusesHead: boolean;
  /** Changes the body of a blob's download. */
  tamper: (bytes: Bytes, digest: string) => Bytes | ReadableStream<Uint8Array>;
  /** Adds an image with one layer for each architecture, and returns the digest of its index. */
  push(nameAndTag: string, layers: Readonly<Record<string, Bytes>>): string;
}

/** A directory that is removed at the end of its scope. */
export function temporaryDirectory(): Disposable & { readonly path: string } {
  const path = Deno.makeTempDirSync();
  return { path, [Symbol.dispose]: () => Deno.removeSync(path, { recursive: true }) };
}

function listen(handler: (request: Request, url: URL) => Response) {
  const server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, (request) => {
    const response = handler(request, new URL(request.url));
    response.headers.set("connection", "close");
    return response;
  });
  return { server, url: `http://127.0.0.1:${server.addr.port}` };
}

function addImage(contents: Map<string, Bytes>, layers: Readonly<Record<string, Bytes>>): string {
  const keep = (mediaType: string, value: object): Descriptor => {
    const bytes = value instanceof Uint8Array
      ? value as Bytes
      : new TextEncoder().encode(JSON.stringify({ schemaVersion: 2, mediaType, ...value }));
    contents.set(digestOf(bytes), bytes);
    return { mediaType, digest: digestOf(bytes), size: bytes.length };
  };
  const manifests = Object.entries(layers).map(([architecture, layer]) => ({
    ...keep("application/vnd.oci.image.manifest.v1+json", {
      config: keep("application/vnd.oci.image.config.v1+json", { architecture, os: "linux" }),
      layers: [keep("application/vnd.oci.image.layer.v1.tar", layer)],
    }),
    platform: { architecture, os: "linux" },
  }));
  return keep(OCI_INDEX, { manifests }).digest;
}

/** Starts a registry. With `credentials`, it gives tokens only for them. */
export function startOrigin(credentials?: string): TestOrigin {
  const contents = new Map<string, Bytes>();
  const tags = new Map<string, string>();
  const status = (status: number, headers = {}) => new Response(null, { status, headers });
  const storage = listen(({ method, headers }, { pathname }) => {
    const digest = pathname.slice(1);
    const range = headers.get("range") ?? "";
    origin.downloads.push(`${method} ${digest} ${range}`.trim());
    origin.hasLeaked ||= headers.has("authorization");
    const all = contents.get(digest);
    if (all === undefined) return status(404);
    if (method === "HEAD") return new Response(all);
    const start = Number(/\d+/.exec(range)?.[0] ?? 0);
    const partial = { "content-range": `bytes ${start}-${all.length - 1}/${all.length}` };
    const body = origin.tamper(all.slice(start), digest);
    return new Response(body, range === "" ? {} : { status: 206, headers: partial });
  });
  const api = listen(({ method, headers }, { pathname, searchParams, origin: own }) => {
    const authorization = headers.get("authorization");
    if (origin.isDown) return status(503);
    if (pathname === "/token") {
      const isKnown = credentials === undefined || authorization === `Basic ${credentials}`;
      return isKnown ? Response.json({ token: searchParams.get("scope") }) : status(401);
    }
    const [, name, kind, id = ""] = /^\/v2\/(.+)\/(manifests|blobs|tags)\/(.+)$/.exec(pathname) ??
      [];
    if (authorization !== `Bearer repository:${name}:pull`) {
      return status(401, { "www-authenticate": `Bearer realm="${own}/token",service="test"` });
    }
    if (kind === "tags") {
      const rest = [...tags.keys()].flatMap((key) => key.split(`${name}:`)[1] ?? []).sort()
        .filter((tag) => tag > (searchParams.get("last") ?? ""));
      const link = `</v2/${name}/tags/list?last=${rest[1]}&n=2>; rel="next"`;
      return Response.json(
        { tags: rest.slice(0, 2) },
        rest.length > 2 ? { headers: { link } } : {},
      );
    }
    if (kind === "blobs" && method === "HEAD" && origin.refusesHead) return status(401);
    if (kind === "blobs") return status(307, { location: `${storage.url}/${id}?signature=secret` });
    const bytes = contents.get(tags.get(`${name}:${id}`) ?? id);
    origin.manifestRequests.push(method);
    if (bytes === undefined) return status(404);
    return new Response(bytes, { headers: { "docker-content-digest": digestOf(bytes) } });
  });
  const origin = {
    url: api.url,
    downloads: [] as string[],
    hasLeaked: false,
    manifestRequests: [] as string[],
    isDown: false,
    refusesHead: false,
    tamper: ((bytes) => bytes) as TestOrigin["tamper"],
    push: (nameAndTag: string, layers: Readonly<Record<string, Bytes>>) => {
      const digest = addImage(contents, layers);
      tags.set(nameAndTag, digest);
      return digest;
    },
    [Symbol.asyncDispose]: async () => {
      await api.server.shutdown();
      await storage.server.shutdown();
    },
  };
  return origin;
}

/** Writes `DIRECTORY/NAME.tar` with images of a registry. `change` edits its description. */
export async function bundleImages(
  url: string,
  { directory, name, images, change = (description) => description }: {
    readonly directory: string;
    readonly name: string;
    readonly images: readonly string[];
    readonly change?: (description: Description) => Description;
  },
): Promise<string> {
  const root = join(directory, "downloads");
  const collection = { ...HURRIED, root, origins: connectOrigins(() => ({ url })) };
  const collected = [];
  for (const image of images) {
    collected.push(await collectImage(collection, parseReference(image), ["amd64"]));
  }
  const path = join(directory, `${name}.tar`);
  const createdAt = new Date().toISOString();
  const empty = { talos: [], kubernetes: [], schematics: [] };
  const description = change({
    format: BUNDLE_FORMAT,
    name,
    createdAt,
    images: collected,
    ...empty,
  });
  await writeArchive(path, description, root);
  return path;
}
