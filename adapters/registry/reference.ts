// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses and normalizes references of container images, as containerd does. @module */

import { CodedError } from "../../lib/base/errors.ts";

/** A repository in a registry. */
export interface Repository {
  /** The registry, with its port if it has one. */
  readonly host: string;
  /** The path of the repository, such as `siderolabs/kubelet`. */
  readonly name: string;
}

/** A normalized image reference. It has a tag, a digest or both. */
export interface ImageReference extends Repository {
  readonly tag: string | undefined;
  readonly digest: string | undefined;
}

/** The only supported kind of digest. */
export const DIGEST = /^sha256:[0-9a-f]{64}$/;
export const TAG = /^\w[\w.-]{0,127}$/;

const HOST = /^(?:[a-z0-9][a-z0-9.-]*|\[[0-9a-f:]+\])(?::\d{1,5})?$/;
const NAME_PART = /^[a-z0-9]+(?:(?:\.|__?|-+)[a-z0-9]+)*$/;
const MAX_NAME_LENGTH = 255;

export function isRepositoryName(name: string): boolean {
  return name.length <= MAX_NAME_LENGTH && name.split("/").every((part) => NAME_PART.test(part));
}

/** Splits off the registry's host; `undefined` if the first component is not a host. */
export function splitHost(path: string): Repository | undefined {
  const slash = path.indexOf("/");
  const host = path.slice(0, Math.max(slash, 0)).toLowerCase();
  if (!/[.:]|^localhost$/.test(host)) return undefined;
  return { host: host === "index.docker.io" ? "docker.io" : host, name: path.slice(slash + 1) };
}

/**
 * Parses a reference. The default registry is `docker.io`, and the default tag is `latest`.
 *
 * @throws CodedError `invalidArgument`.
 */
export function parseReference(text: string): ImageReference {
  const [tagged = "", digest, ...extra] = text.trim().split("@");
  const colon = tagged.lastIndexOf(":");
  const hasTag = colon > tagged.lastIndexOf("/");
  const path = hasTag ? tagged.slice(0, colon) : tagged;
  const tag = hasTag ? tagged.slice(colon + 1) : digest === undefined ? "latest" : undefined;
  const { host, name } = splitHost(path) ?? { host: "docker.io", name: path };
  if (
    extra.length > 0 || !HOST.test(host) || !isRepositoryName(name) ||
    tag !== undefined && !TAG.test(tag) || digest !== undefined && !DIGEST.test(digest)
  ) {
    throw new CodedError(
      "invalidArgument",
      `${JSON.stringify(text)} is not an image reference such as registry.k8s.io/pause:3.10`,
    );
  }
  const isOfficial = host === "docker.io" && !name.includes("/");
  return { host, name: isOfficial ? `library/${name}` : name, tag, digest };
}

export function formatReference({ host, name, tag, digest }: ImageReference): string {
  return `${host}/${name}${tag === undefined ? "" : `:${tag}`}${
    digest === undefined ? "" : `@${digest}`
  }`;
}

/** The default URL of a registry. As in other clients, a loopback registry has no TLS. */
export function registryUrl(host: string): string {
  if (host === "docker.io") return "https://registry-1.docker.io";
  return `${
    /^(?:localhost|127(?:\.\d+){3}|\[::1\])(?::|$)/.test(host) ? "http" : "https"
  }://${host}`;
}
