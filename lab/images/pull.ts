// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Pulls images for a machine without Internet access: the index, the manifest and every blob, from
 * the mirrors of its configuration.
 *
 * Only mirrors that `reachabilityOf` allows are contacted. Pulled images are forgotten
 * at a reboot, although Talos keeps them.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { CodedError, codeOf, formatError } from "../../lib/base/errors.ts";
import {
  asText,
  asTree,
  asTrees,
  parseTree,
  type Tree,
} from "../../adapters/kubernetes/objects.ts";
import { classifyHost } from "../../lib/lang/config/address.ts";
import { MANIFEST_TYPES } from "../../adapters/registry/manifest.ts";
import {
  type ImageReference,
  parseReference,
  splitHost,
} from "../../adapters/registry/reference.ts";
import { type HttpConnection, openHttpConnection } from "../../lib/rpc/http1/client.ts";
import type { ByteStream } from "../../lib/rpc/stream/stream.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { wrapTlsClient } from "../../lib/rpc/stream/tls.ts";
import type { Boot } from "../boot/boot.ts";
import { deadHostError, hostOf, isTunnelHost, reachabilityOf } from "../network/reach.ts";
import { type RegistryEndpoint, registryEndpoints } from "./registry_endpoints.ts";

const TIMEOUT_MS = 60_000;
/** Talos retries a pull with growing pauses, for this long, unless the image does not exist. */
const [RETRY_MS, GIVE_UP_MS] = [5_000, 1_200_000];
const ARCHITECTURE = "amd64";

/**
 * Pulls an image, and returns its labels.
 *
 * @throws CodedError `notFound` or `unavailable`, with the failure of the first endpoint.
 */
export async function pullImage(machine: Boot, image: string): Promise<Tree> {
  const { core: { clock, pace }, signal } = machine;
  for (let waitedMs = 0, pauseMs = RETRY_MS;; waitedMs += pauseMs, pauseMs *= 2) {
    try {
      return await pullOnce(machine, image);
    } catch (error) {
      if (codeOf(error) !== "unavailable" || waitedMs + pauseMs > GIVE_UP_MS) throw error;
      await clock.sleep(pauseMs / pace.speed, signal);
    }
  }
}

/** The error of a pull from a machine that contacts no registry, if all endpoints are dead. */
export function deadRegistryError(machine: Boot, image: string): string | undefined {
  const errors = endpointsOf(machine, image).map(({ url }) => deadHostError(machine, hostOf(url)));
  return dialError(image, errors);
}

/** Like {@linkcode deadRegistryError}, and connects to mirrors on loopback, whose port may be closed. */
export async function closedRegistryError(
  machine: Boot,
  image: string,
): Promise<string | undefined> {
  const errors = endpointsOf(machine, image).map(({ url }) => {
    const hostname = hostOf(url);
    if (classifyHost(hostname) !== "loopback") return deadHostError(machine, hostname);
    return dialTcp({ hostname, port: portOf(url), signal: machine.signal })
      .then((stream) => void stream.close(), () => "connect: connection refused");
  });
  return dialError(image, await Promise.all(errors));
}

function endpointsOf(machine: Boot, image: string): RegistryEndpoint[] {
  const host = splitHost(image.replace(/@.*/, "").replace(/:[^:/]*$/, ""))?.host ?? "docker.io";
  return registryEndpoints(machine.config?.documents ?? [], host);
}

function dialError(image: string, errors: readonly (string | undefined)[]): string | undefined {
  if (errors.includes(undefined)) return undefined;
  return `failed to resolve reference "${image}": dial tcp: ${errors[0] ?? "no endpoint"}`;
}

function portOf(url: URL): number {
  return Number(url.port || (url.protocol === "https:" ? 443 : 80));
}

/** One attempt of {@linkcode pullImage}. */
export async function pullOnce(machine: Boot, image: string): Promise<Tree> {
  const reference = parseReference(image);
  const failures: unknown[] = [];
  for (const endpoint of registryEndpoints(machine.config?.documents ?? [], reference.host)) {
    try {
      return await pullFrom(machine, endpoint, reference);
    } catch (error) {
      machine.signal.throwIfAborted();
      failures.push(error);
    }
  }
  const [first] = failures;
  throw new CodedError(
    codeOf(first) === "notFound" ? "notFound" : "unavailable",
    `failed to pull image "${image}": failed to resolve reference "${image}": ${
      formatError(first)
    }`,
  );
}

async function dial(
  machine: Boot,
  { url, isMirror, authorities, isInsecure }: RegistryEndpoint,
  signal: AbortSignal,
): Promise<ByteStream> {
  const hostname = hostOf(url);
  const port = portOf(url);
  const { tunnel } = machine;
  const isInTunnel = hostname === tunnel?.serverAddress;
  if (
    !isMirror || reachabilityOf(machine, hostname) !== "real" ||
    !isInTunnel && isTunnelHost(hostname)
  ) {
    throw new CodedError("unavailable", `dial tcp ${hostname}:${port}: network is unreachable`);
  }
  const stream = isInTunnel
    ? await tunnel.net.dial(hostname, port, { signal })
    : await dialTcp({ hostname, port, signal });
  if (url.protocol !== "https:") return stream;
  const trust = { insecure: isInsecure, ...authorities !== "" && { ca: authorities } };
  return await wrapTlsClient(stream, { ...trust, verifyAddress: hostname, alpn: ["http/1.1"] })
    .catch((cause) => {
      throw new CodedError("unavailable", "tls: failed to verify certificate", { cause });
    });
}

async function pullFrom(
  machine: Boot,
  endpoint: RegistryEndpoint,
  { host, name, tag, digest }: ImageReference,
): Promise<Tree> {
  const signal = AbortSignal.any([machine.signal, AbortSignal.timeout(TIMEOUT_MS)]);
  const { url } = endpoint;
  let connection: HttpConnection | undefined;
  const close = (): void => connection?.close();
  const send = async (method: string, path: string) => {
    if (connection?.isReusable !== true) {
      close();
      connection = openHttpConnection(await dial(machine, endpoint, signal), url.host);
    }
    signal.throwIfAborted();
    const query = url.host === host ? "" : `?ns=${encodeURIComponent(host)}`;
    const target = `${url.pathname.replace(/\/$/, "")}/${name}/${path}${query}`;
    const headers = { accept: MANIFEST_TYPES.join(", ") };
    const response = await connection.send({ method, target, headers });
    if (response.status === 404) throw new CodedError("notFound", "not found");
    if (response.status !== 200) {
      throw new CodedError("unavailable", `unexpected status from ${url.host}: ${response.status}`);
    }
    return response;
  };
  const get = async (kind: "manifests" | "blobs", wanted: unknown, isKept = true) => {
    const hash = createHash("sha256");
    const parts: Uint8Array[] = [];
    for await (const part of (await send("GET", `${kind}/${asText(wanted)}`)).body) {
      hash.update(part);
      if (isKept) parts.push(part);
    }
    if (`sha256:${hash.digest("hex")}` === wanted) return Buffer.concat(parts).toString();
    throw new CodedError("dataLoss", `unexpected commit digest, expected ${wanted}`);
  };
  signal.addEventListener("abort", close);
  try {
    const head = await send("HEAD", `manifests/${digest ?? tag}`);
    await Array.fromAsync(head.body);
    let manifest = parseTree(
      await get("manifests", digest ?? head.headers.get("docker-content-digest")),
    );
    if (manifest.manifests !== undefined) {
      manifest = parseTree(await get("manifests", platformDigest(manifest)));
    }
    const config = parseTree(await get("blobs", asTree(manifest.config).digest));
    for (const layer of asTrees(manifest.layers)) await get("blobs", layer.digest, false);
    return asTree(asTree(config.config).Labels);
  } finally {
    signal.removeEventListener("abort", close);
    close();
  }
}

function platformDigest(index: Tree): unknown {
  const own = asTrees(index.manifests).find(({ platform }) =>
    asTree(platform).architecture === ARCHITECTURE
  );
  if (own !== undefined) return own.digest;
  throw new CodedError("notFound", "no match for platform in manifest: not found");
}
