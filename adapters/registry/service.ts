// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The pull API of the OCI distribution specification, and the image factory's paths of boot files.
 *
 * A container runtime that uses a mirror names the original registry in the parameter `ns`. Other
 * clients put it before the repository's name, or omit it if the name is unambiguous.
 *
 * @module
 */

import { CodedError, codeOf, formatError, ifExists } from "../../lib/base/errors.ts";
import type { Logger } from "../../lib/base/log.ts";
import type { PullThroughCache } from "./cache.ts";
import type { Catalogue, StoredFile } from "./catalogue.ts";
import type { Handler, Reply } from "./http.ts";
import { MANIFEST_TYPES } from "./manifest.ts";
import { DIGEST, isRepositoryName, type Repository, splitHost, TAG } from "./reference.ts";

export interface RegistryOptions {
  readonly store: { readonly catalogue: Catalogue };
  readonly cache: PullThroughCache | undefined;
  readonly log: Logger;
  /** Counts a request for a manifest or a blob. */
  readonly count: (result: "bundle" | "cache" | "missing" | "error") => void;
}

const BINARY = "application/octet-stream";
const API_VERSION = { "docker-distribution-api-version": "registry/2.0" };
const ROUTE = /^\/v2\/(.+)\/(manifests|blobs|tags)\/([^/]+)$/;

function json(status: number, value: unknown): Reply {
  const headers = { ...API_VERSION, "content-type": "application/json" };
  return { status, headers, body: new TextEncoder().encode(JSON.stringify(value)) };
}

function failure(status: number, code: string, message: string): Reply {
  return json(status, { errors: [{ code, message }] });
}

function content(digest: string, mediaType: string, body: Reply["body"]): Reply {
  const headers = {
    ...API_VERSION,
    "content-type": mediaType,
    "docker-content-digest": digest,
    etag: `"${digest}"`,
    "x-content-type-options": "nosniff",
  };
  return { status: 200, headers, body };
}

async function storedContent({ path, digest, size }: StoredFile, mediaType: string) {
  const file = await ifExists(Deno.open(path));
  if (file !== undefined) return content(digest, mediaType, { file, size });
  throw new CodedError("dataLoss", `The file of ${digest} is missing: import its bundle again`);
}

/** Creates the handler of the registry's ports. */
export function registryHandler(options: RegistryOptions): Handler {
  return async (method, target) => {
    try {
      return await route(options, method, target);
    } catch (error) {
      options.count("error");
      options.log.warn("registry request failed", { id: target.slice(0, 400), error });
      const code = codeOf(error);
      if (code === undefined) return failure(500, "UNKNOWN", "see the server's log");
      return code === "resourceExhausted"
        ? failure(503, "UNAVAILABLE", formatError(error))
        : failure(502, "UNAVAILABLE", formatError(error));
    }
  };
}

async function route(options: RegistryOptions, method: string, target: string): Promise<Reply> {
  if (method !== "GET" && method !== "HEAD") {
    return failure(405, "UNSUPPORTED", 'this registry is read-only: use "batuta bundle import"');
  }
  const { catalogue } = options.store;
  const { pathname = "", searchParams } = URL.parse(`http://registry${target}`) ?? {};
  if (pathname === "/v2/" || pathname === "/v2") return json(200, {});
  if (pathname === "/v2/_catalog") {
    return json(200, { repositories: [...catalogue.repositories.keys()].sort() });
  }
  const file = catalogue.files.get(pathname);
  if (file !== undefined) return await storedContent(file, BINARY);
  const [, name, kind, id = ""] = ROUTE.exec(pathname.replace(/%3A/gi, ":")) ?? [];
  if (name === undefined) return failure(404, "NOT_FOUND", "no such path");
  const repository = repositoryOf(catalogue, name, searchParams?.get("ns") ?? "");
  if (!isRepositoryName(repository.name)) {
    return failure(400, "NAME_INVALID", "invalid repository name");
  }
  const fullName = [repository.host, repository.name].filter(Boolean).join("/");
  if (kind === "tags") {
    const tags = id === "list" ? catalogue.repositories.get(fullName) : undefined;
    return tags === undefined
      ? failure(404, "NAME_UNKNOWN", `no imported bundle has the repository ${fullName}`)
      : json(200, { name, tags: [...tags.keys()].sort() });
  }
  const isManifest = kind === "manifests";
  if (!DIGEST.test(id) && !(isManifest && TAG.test(id))) {
    return failure(400, "DIGEST_INVALID", "invalid tag or digest");
  }
  const stored = catalogue.contents.get(catalogue.repositories.get(fullName)?.get(id) ?? id);
  if (stored !== undefined && (!isManifest || MANIFEST_TYPES.includes(stored.mediaType))) {
    const reply = await storedContent(stored, isManifest ? stored.mediaType : BINARY);
    options.count("bundle");
    return reply;
  }
  const cached = await pullThrough(options.cache, repository, { method, isManifest, id });
  options.count(cached === undefined ? "missing" : "cache");
  if (cached !== undefined) return cached;
  const image = `${fullName}${DIGEST.test(id) ? "@" : ":"}${id}`;
  if (isManifest) options.log.info("registry has no such image", { id: image.slice(0, 400) });
  const code = isManifest ? "MANIFEST_UNKNOWN" : "BLOB_UNKNOWN";
  return failure(404, code, `no imported bundle has ${image}`);
}

/** The repository that a request means. Its host is empty if that is unknown. */
function repositoryOf({ repositories }: Catalogue, name: string, ns: string): Repository {
  if (ns !== "") return { host: ns.toLowerCase(), name };
  const prefixed = splitHost(name);
  if (prefixed !== undefined) return prefixed;
  const [only, ...others] = repositories.keys().flatMap((each) => {
    const repository = splitHost(each);
    return repository?.name === name ? [repository] : [];
  });
  return only !== undefined && others.length === 0 ? only : { host: "", name };
}

async function pullThrough(
  cache: PullThroughCache | undefined,
  repository: Repository,
  { method, isManifest, id }: { method: string; isManifest: boolean; id: string },
): Promise<Reply | undefined> {
  if (cache === undefined || !cache.hasOrigin(repository.host)) return undefined;
  try {
    if (isManifest) {
      const { descriptor, bytes } = await cache.manifest(repository, id);
      return content(descriptor.digest, descriptor.mediaType, bytes);
    }
    const body = method === "HEAD" ? cache.blobSize(repository, id) : cache.blob(repository, id);
    return content(id, BINARY, await body);
  } catch (error) {
    // Registries answer 401 or 403 for repositories that do not exist.
    if (codeOf(error) === "notFound" || codeOf(error) === "permissionDenied") return undefined;
    throw error;
  }
}
