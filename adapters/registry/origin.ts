// SPDX-License-Identifier: AGPL-3.0-or-later

/** A client for pulling from OCI registries, with their bearer and basic authentication. @module */

import { LRUCache } from "lru-cache";
import { z } from "zod";
import { readAtMost } from "../../lib/base/bytes.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { fetchStream } from "../../lib/base/http_client.ts";
import type { Secret } from "../../lib/base/redact.ts";
import {
  describeManifest,
  type Descriptor,
  MANIFEST_TYPES,
  MAX_MANIFEST_BYTES,
  parseJson,
} from "./manifest.ts";
import { DIGEST, type Repository } from "./reference.ts";

type HeaderMap = Readonly<Record<string, string>>;

/** Where a registry is reached. */
export interface Endpoint {
  /** The URL before `/v2`, without a trailing slash. */
  readonly url: string;
  /** A mirror is told the original registry in the parameter `ns`. */
  readonly isMirror?: boolean;
  /** `user:password` in base64. */
  readonly credentials?: Secret | undefined;
}

/** A manifest or index, with its verified digest. */
export interface FetchedManifest {
  readonly descriptor: Descriptor;
  readonly bytes: Uint8Array;
}

/** Pulls from registries. Methods throw as {@linkcode requireSuccess} does. */
export interface Origins {
  manifest(at: Repository, tagOrDigest: string, signal: AbortSignal): Promise<FetchedManifest>;
  /** Asks with HEAD, which Docker Hub does not meter; `undefined` if the registry does not tell. */
  digestOfTag(at: Repository, tag: string, signal: AbortSignal): Promise<string | undefined>;
  /** Lists all pages. */
  tags(at: Repository, signal: AbortSignal): Promise<string[]>;
  blobSize(at: Repository, digest: string, signal: AbortSignal): Promise<number>;
  /** Requests a blob. The caller checks the status and the digest. */
  blob(at: Repository, digest: string, headers: HeaderMap, signal: AbortSignal): Promise<Response>;
}

const MAX_REDIRECTS = 5;
const MAX_TOKENS = 1000;
/** Long, because an image factory builds an installer when its manifest is first requested. */
const MANIFEST_TIMEOUT_MS = 600_000;
const MAX_TAG_PAGES = 100;
const MAX_TAGS = 100_000;
/** Google's registries add the details of every manifest to a list of tags. */
const MAX_TAG_PAGE_BYTES = 16 << 20;
/** How registries refuse a HEAD request although they answer GET, as ECR Public does for blobs. */
const HEAD_REFUSALS = [400, 401, 403, 405, 501];
const TAGS = z.object({ tags: z.array(z.string()).nullish() });
const TOKEN = z.object({ token: z.string(), access_token: z.string() }).partial();

/** A URL without its query, which may contain a signature. */
function shown(url: string | URL): string {
  const { origin, pathname } = new URL(url);
  return `${origin}${pathname}`;
}

/** Resolves a URL that a server named, and refuses to leave TLS. */
function nextUrl(named: string, from: URL): URL {
  const url = URL.parse(named, from);
  if (url !== null && ["https:", from.protocol].includes(url.protocol)) return url;
  const message = `${shown(from)} refers to a URL that is invalid or does not use HTTPS`;
  throw new CodedError("failedPrecondition", message);
}

/**
 * Sends a request and follows redirects. Credentials go only to the first origin.
 *
 * @throws CodedError `unavailable` if a server cannot be reached.
 */
export async function request(
  first: string,
  { method = "GET", headers: { authorization, ...headers } = {}, signal }: {
    readonly method?: string;
    readonly headers?: HeaderMap;
    readonly signal: AbortSignal;
  },
): Promise<Response> {
  let url = new URL(first);
  for (let count = 0; count <= MAX_REDIRECTS; count++) {
    const own = authorization !== undefined && url.origin === new URL(first).origin;
    let response: Response;
    try {
      response = await fetchStream(url, {
        method,
        headers: { ...headers, "accept-encoding": "identity", ...own && { authorization } },
        signal,
      });
    } catch (error) {
      const { cause, message } = error as Error;
      const reason = (cause instanceof Error ? cause.message : message).replace(/\?[^\s)]*/g, "");
      throw new CodedError("unavailable", `Cannot reach ${url.origin}: ${reason}`);
    }
    const location = response.headers.get("location");
    if (location === null || ![301, 302, 303, 307, 308].includes(response.status)) return response;
    await response.body?.cancel();
    url = nextUrl(location, url);
  }
  throw new CodedError("failedPrecondition", `${shown(first)} redirects too often`);
}

/**
 * Returns a successful response.
 *
 * @throws CodedError `notFound`, `permissionDenied`, `unavailable` if a retry may help, or
 * `failedPrecondition`.
 */
export async function requireSuccess(response: Response): Promise<Response> {
  const { ok, status, url } = response;
  if (ok) return response;
  await response.body?.cancel();
  const message = `${shown(url)} answered with HTTP status ${status}`;
  if (status === 404) throw new CodedError("notFound", `${message} (not found)`);
  if (status === 401 || status === 403) {
    throw new CodedError("permissionDenied", `${message} (it is private, or does not exist)`);
  }
  const isTemporary = status === 408 || status === 429 || status >= 500;
  throw new CodedError(isTemporary ? "unavailable" : "failedPrecondition", message);
}

/** Reads a small response body. A broken connection is `unavailable`. */
export async function readSmallBody(
  response: Response,
  maxBytes = MAX_MANIFEST_BYTES,
): Promise<Uint8Array<ArrayBuffer>> {
  const { body, url } = await requireSuccess(response);
  try {
    return await readAtMost(body, maxBytes, `The response of ${shown(url)}`);
  } catch (cause) {
    if (cause instanceof CodedError) throw cause;
    throw new CodedError("unavailable", `Cannot read the response of ${shown(url)}`, { cause });
  }
}

/** Answers a `WWW-Authenticate` challenge with the value of an `Authorization` header. */
async function authorize(
  challenge: string,
  { url, credentials }: Endpoint,
  { name }: Repository,
  signal: AbortSignal,
): Promise<string | undefined> {
  const basic = credentials && `Basic ${credentials.reveal()}`;
  if (!/^bearer\s/i.test(challenge)) return basic;
  const parameter = (key: string) =>
    new RegExp(`[\\s,]${key}="?([^",]*)`, "i").exec(challenge)?.[1];
  const realm = nextUrl(parameter("realm") ?? "", new URL(url));
  const service = parameter("service");
  if (service !== undefined) realm.searchParams.set("service", service);
  realm.searchParams.set("scope", parameter("scope") ?? `repository:${name}:pull`);
  const headers = basic === undefined ? {} : { authorization: basic };
  const bytes = await readSmallBody(await request(realm.href, { headers, signal }));
  const { token, access_token } = parseJson(TOKEN, bytes, `The token from ${shown(realm)}`);
  return `Bearer ${token ?? access_token ?? ""}`;
}

/** Takes only the query of a `Link` header, so that a page cannot lead to another server. */
async function listTags(fetchPage: (query: string) => Promise<Response>): Promise<string[]> {
  let [tags, query] = [[] as string[], "?n=1000"];
  for (let page = 0; page < MAX_TAG_PAGES; page++) {
    const response = await fetchPage(query);
    const bytes = await readSmallBody(response, MAX_TAG_PAGE_BYTES);
    tags = tags.concat(parseJson(TAGS, bytes, `The tags of ${shown(response.url)}`).tags ?? []);
    if (tags.length > MAX_TAGS) break;
    const next = (response.headers.get("link") ?? "").split(",").find((each) =>
      /rel="?next/i.test(each)
    );
    if (next === undefined) return tags;
    query = /\?[^>#]*/.exec(next)?.[0] ?? "";
  }
  const limit = `${MAX_TAG_PAGES} pages or ${MAX_TAGS} tags`;
  throw new CodedError("resourceExhausted", `The list of tags has more than ${limit}`);
}

/** Creates a client. `endpointOf` gives the endpoint of a registry's host. */
export function connectOrigins(endpointOf: (host: string) => Endpoint): Origins {
  const tokens = new LRUCache<string, string>({ max: MAX_TOKENS });
  const send = async (
    at: Repository,
    path: string,
    { headers = {}, ...init }: Parameters<typeof request>[1],
  ): Promise<Response> => {
    const endpoint = endpointOf(at.host);
    const target = new URL(`${endpoint.url}/v2/${at.name}/${path}`);
    if (endpoint.isMirror) target.searchParams.set("ns", at.host);
    const url = target.href;
    const key = `${at.host}/${at.name}`;
    const sendWith = (authorization: string | undefined) =>
      request(url, { ...init, headers: { ...headers, ...authorization && { authorization } } });
    const response = await sendWith(tokens.get(key));
    // The challenge of a redirect's target must not receive this registry's credentials.
    if (response.status !== 401 || new URL(response.url).origin !== new URL(url).origin) {
      return response;
    }
    await response.body?.cancel();
    const challenge = response.headers.get("www-authenticate") ?? "";
    const authorization = await authorize(challenge, endpoint, at, init.signal);
    if (authorization === undefined) return response;
    tokens.set(key, authorization);
    return await sendWith(authorization);
  };
  return {
    manifest: async (at, wanted, signal) => {
      const response = await send(at, `manifests/${wanted}`, {
        headers: { accept: MANIFEST_TYPES.join(", ") },
        signal: AbortSignal.any([signal, AbortSignal.timeout(MANIFEST_TIMEOUT_MS)]),
      });
      const bytes = await readSmallBody(response);
      const descriptor = describeManifest(bytes);
      const expected = DIGEST.test(wanted) ? wanted : response.headers.get("docker-content-digest");
      if (expected === null || expected === descriptor.digest) return { descriptor, bytes };
      const message = `${at.host} sent a manifest with the digest ${descriptor.digest}`;
      throw new CodedError("dataLoss", `${message} instead of ${expected}`);
    },
    digestOfTag: async (at, tag, signal) => {
      const headers = { accept: MANIFEST_TYPES.join(", ") };
      const response = await send(at, `manifests/${tag}`, { method: "HEAD", headers, signal });
      if (HEAD_REFUSALS.includes(response.status)) return undefined;
      return (await requireSuccess(response)).headers.get("docker-content-digest") ?? undefined;
    },
    tags: (at, signal) => listTags((query) => send(at, `tags/list${query}`, { signal })),
    blobSize: async (at, digest, signal) => {
      let response = await send(at, `blobs/${digest}`, { method: "HEAD", signal });
      if (HEAD_REFUSALS.includes(response.status)) {
        response = await send(at, `blobs/${digest}`, { signal });
      }
      await (await requireSuccess(response)).body?.cancel();
      const length = response.headers.get("content-length") ?? "";
      if (/^\d{1,15}$/.test(length)) return Number(length);
      throw new CodedError("unavailable", `${at.host} did not tell the size of ${digest}`);
    },
    blob: (at, digest, headers, signal) => send(at, `blobs/${digest}`, { headers, signal }),
  };
}
